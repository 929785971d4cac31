//! Authorizes access to subjects. Kafka's ACLs have no resource type for subjects, so `T-key` and `T-value` are
//! authorized as topic `T`, and any other subject as a topic with its own name, in whichever context it is. A whole
//! context is authorized as the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_coordinator::registry::{RegistryError, RegistryState, Version, code, names};
use chronik_security::{CLUSTER_NAME, Operation, ResourceType};
use chronik_wire::api::ApiKey;

use crate::api::permissions::Permissions;
use crate::state::connection::Connection;
use crate::state::internal_rpc::message::ForwardedClient;
use crate::state::node_state::NodeState;

/// The permissions of one client on the registry.
pub struct SubjectAccess {
    permissions: Permissions,
    principal: String,
}

impl SubjectAccess {
    /// The caller must have confirmed the node's ACLs with `Broker::confirm_access`, if they apply to the client.
    pub fn for_client(node: &NodeState, client: &ForwardedClient) -> SubjectAccess {
        let connection = Connection::for_forwarded_request(Some(client.clone()));
        let permissions = Permissions::for_connection(&node.access, &connection, ApiKey::Metadata);
        SubjectAccess { permissions, principal: client.principal.clone() }
    }

    /// The access of the process that runs the node, which ACLs do not restrict.
    pub fn in_process(node: &NodeState) -> SubjectAccess {
        let permissions =
            Permissions::for_connection(&node.access, &Connection::in_process(), ApiKey::Metadata);
        SubjectAccess { permissions, principal: String::new() }
    }

    /// Whether the client may read a subject. A denial is not logged.
    pub fn may_read(&self, subject: &str) -> bool {
        let (kind, name) = resource_of(subject);
        self.permissions.allows(Operation::Describe, kind, name)
    }

    /// Whether the client may read a version: it may read its subject, or a version that refers to it, because a
    /// deserializer needs the references of the schemas that it reads.
    pub fn may_read_version(&self, state: &RegistryState, version: &Version) -> bool {
        self.reaches_readable(state, version, &mut BTreeSet::new())
    }

    /// Returns the first version that the client may read. It visits each referring version only once.
    pub fn first_readable<'s>(
        &self,
        state: &'s RegistryState,
        versions: impl IntoIterator<Item = &'s Arc<Version>>,
    ) -> Option<&'s Arc<Version>> {
        let mut seen = BTreeSet::new();
        versions.into_iter().find(|version| self.reaches_readable(state, version, &mut seen))
    }

    fn reaches_readable<'s>(
        &self,
        state: &'s RegistryState,
        version: &'s Version,
        seen: &mut BTreeSet<(&'s str, i32)>,
    ) -> bool {
        let mut pending = vec![version];
        while let Some(version) = pending.pop() {
            if self.may_read(&version.subject) {
                return true;
            }
            let unseen =
                state.referrers(version).filter(|&other| seen.insert((&other.subject, other.number)));
            pending.extend(unseen.map(|other| &**other));
        }
        false
    }

    /// Whether the client may change the configuration of the whole registry. A denial is not logged.
    pub fn may_alter_cluster_configs(&self) -> bool {
        self.permissions.allows_on_cluster(Operation::AlterConfigs)
    }

    /// Authorizes an operation on a subject or context, and logs a denial.
    ///
    /// # Errors
    /// 40301.
    pub fn authorize(&self, operation: Operation, scope: &str) -> Result<(), RegistryError> {
        let (kind, name) = resource_of(scope);
        self.authorize_resource(operation, (kind, name), scope)
    }

    /// Authorizes an operation on a topic, and logs a denial.
    ///
    /// # Errors
    /// 40301.
    pub fn authorize_topic(&self, operation: Operation, topic: &str) -> Result<(), RegistryError> {
        self.authorize_resource(operation, (ResourceType::Topic, topic), topic)
    }

    /// Whether the client may describe a topic. A denial is not logged.
    pub fn may_describe_topic(&self, topic: &str) -> bool {
        self.permissions.can_describe_topic(topic)
    }

    fn authorize_resource(
        &self,
        operation: Operation,
        (kind, name): (ResourceType, &str),
        subject: &str,
    ) -> Result<(), RegistryError> {
        self.permissions.authorize(operation, kind, name).map_err(|_| {
            let confluent_name = match operation {
                Operation::Write => "Write",
                Operation::Delete => "Delete",
                Operation::AlterConfigs => "WriteCompatibility",
                _ => "Read",
            };
            let (message, resource) = match kind {
                ResourceType::Topic => (
                    format!(
                        "User is denied operation {confluent_name} on Subject: {}",
                        names::excerpt(subject)
                    ),
                    format!("topic '{}'", names::excerpt(name)),
                ),
                _ => ("User is denied operation on this server.".to_owned(), "the cluster".to_owned()),
            };
            RegistryError::new(code::FORBIDDEN, message).with_advice(format!(
                "Add an ACL that allows {} the operation {operation:?} on {resource}.",
                self.principal
            ))
        })
    }
}

fn resource_of(scope: &str) -> (ResourceType, &str) {
    names::topic_of(scope).map_or((ResourceType::Cluster, CLUSTER_NAME), |topic| (ResourceType::Topic, topic))
}
