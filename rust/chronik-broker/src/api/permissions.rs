//! The permissions of one client for one request.
//!
//! The `authorize` methods log a denial and return its error code. The `allows` and `can_describe` methods
//! only return a boolean, for checks whose failure is not an error, such as filtering a listing.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use chronik_coordinator::groups::TopicFilter;
use chronik_metadata::MetaImage;
use chronik_security::{AclDecision, AclIndex, AclRequester, CLUSTER_NAME, Operation, ResourceType};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;

use crate::api::required_permissions::required_permissions;
use crate::shard::metadata::topics::find_topic;
use crate::state::authentication::state::AuthenticationState;
use crate::state::authorization::access_control::AccessControl;
use crate::state::connection::Connection;

/// The permissions of the client that sent a request; `None` inside means that it is unrestricted. Cloning is
/// cheap.
#[derive(Clone)]
pub(crate) struct Permissions(Option<Rc<RestrictedClient>>);

/// A client that is subject to ACLs, with the API it called and the ACLs that were current when its request
/// arrived.
struct RestrictedClient {
    api: ApiKey,
    access: Arc<AccessControl>,
    image: Arc<MetaImage>,
    acls: Arc<AclIndex>,
    auth: Arc<AuthenticationState>,
    host: IpAddr,
}

/// A name that no topic can have.
const ILLEGAL_TOPIC_NAME: &str = "/";

/// `Ok` if access is allowed, or else the error code for the response.
pub(crate) type AuthorizationResult = Result<(), ErrorCode>;

impl Permissions {
    /// Returns the permissions of a connection's client for a request of `api`. Requests from other nodes are
    /// unrestricted, unless they are forwarded with the principal of a client.
    pub(crate) fn for_connection(
        access: &Arc<AccessControl>,
        connection: &Connection,
        api: ApiKey,
    ) -> Permissions {
        if Permissions::is_connection_unrestricted(access, connection) {
            return Permissions(None);
        }
        let image = access.metadata.image();
        Permissions(Some(Rc::new(RestrictedClient {
            api,
            acls: access.authorizer.effective_acls(&image),
            access: Arc::clone(access),
            image,
            auth: Arc::clone(&connection.auth),
            host: connection.peer.ip().to_canonical(),
        })))
    }

    /// Whether a connection bypasses ACLs: its requests come from the process that runs the node or were
    /// already authorized by another node, authorization is disabled, or its client is a super user.
    pub(crate) fn is_connection_unrestricted(access: &AccessControl, connection: &Connection) -> bool {
        connection.is_trusted
            || access.authorizer.is_unrestricted(connection.auth.principal(), &access.metadata)
    }

    /// Whether the client bypasses ACLs.
    pub(crate) fn is_unrestricted(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the metadata whose ACLs apply to the request, or an empty reference if the client bypasses them.
    pub(crate) fn acl_image(&self) -> Weak<MetaImage> {
        self.0.as_ref().map_or_else(Weak::new, |client| Arc::downgrade(&client.image))
    }

    /// Whether the ACLs have not changed between two requests of a client.
    pub(crate) fn has_same_acls(&self, other: &Permissions) -> bool {
        self.0.as_ref().zip(other.0.as_ref()).is_none_or(|(one, other)| Arc::ptr_eq(&one.acls, &other.acls))
    }

    /// Whether an operation on a resource is allowed. A denial is not logged.
    pub(crate) fn allows(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.0.as_ref().is_none_or(|client| client.evaluate(operation, kind, name).is_ok())
    }

    /// Authorizes an operation on a resource, and logs a denial.
    pub(crate) fn authorize(
        &self,
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> AuthorizationResult {
        let Some(client) = &self.0 else { return Ok(()) };
        client.evaluate(operation, kind, name).map_err(|rule| {
            client.access.audit.log_denial(client.acl_requester(), (operation, kind, name), rule);
            authorization_error_code(kind)
        })
    }

    /// Authorizes the operation that the request's API requires on this type of resource.
    pub(crate) fn authorize_resource(&self, kind: ResourceType, name: &str) -> AuthorizationResult {
        let Some(client) = &self.0 else { return Ok(()) };
        // A resource type that the table does not list for this API is denied.
        let required = required_permissions(client.api)
            .iter()
            .find(|(_, resource_type)| *resource_type == kind)
            .ok_or(authorization_error_code(kind))?;
        self.authorize(required.0, kind, name)
    }

    /// Authorizes the operation that the request's API requires on the cluster.
    pub(crate) fn authorize_cluster(&self) -> AuthorizationResult {
        self.authorize_resource(ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Authorizes the operation that the request's API requires on a group.
    pub(crate) fn authorize_group(&self, name: &str) -> AuthorizationResult {
        self.authorize_resource(ResourceType::Group, name)
    }

    /// Authorizes the operation that the request's API requires on a transactional id.
    pub(crate) fn authorize_transactional_id(&self, name: &str) -> AuthorizationResult {
        self.authorize_resource(ResourceType::TransactionalId, name)
    }

    /// Authorizes the operation that the request's API requires on a topic.
    pub(crate) fn authorize_topic(&self, name: &str) -> AuthorizationResult {
        self.authorize_resource(ResourceType::Topic, name)
    }

    /// Like `authorize_topic`, for a topic given by name or by id. For a restricted client, an id that this
    /// node does not know fails with UNKNOWN_TOPIC_ID, because it may belong to a new topic that the client
    /// may not access.
    pub(crate) fn authorize_topic_name_or_id(&self, topic: &TopicNameOrId) -> AuthorizationResult {
        let Some(client) = &self.0 else { return Ok(()) };
        match topic {
            TopicNameOrId::Name(name) => self.authorize_topic(name),
            TopicNameOrId::Id(_) => {
                let image = client.access.metadata.image();
                let found = find_topic(&image, topic).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
                self.authorize_topic(&found.name)
            }
        }
    }

    /// Whether the client has the Describe permission on a topic, and may therefore learn that it exists.
    pub(crate) fn can_describe_topic(&self, name: &str) -> bool {
        self.allows(Operation::Describe, ResourceType::Topic, name)
    }

    /// Returns a filter that accepts the topics that the client may describe. Each call of the filter uses
    /// the ACLs that are current at that time.
    pub(crate) fn describable_topic_filter(&self) -> TopicFilter {
        let Some(client) = &self.0 else { return TopicFilter::default() };
        let (access, auth, host) = (Arc::clone(&client.access), Arc::clone(&client.auth), client.host);
        TopicFilter::new(move |name| {
            let (acls, requester) =
                (access.authorizer.effective_acls(&access.metadata.image()), auth.acl_requester(host));
            access.authorizer.allows(acls.authorize(
                requester,
                Operation::Describe,
                ResourceType::Topic,
                name,
            ))
        })
    }

    /// Like `can_describe_topic`, for a topic given by name or by id. A restricted client may not describe an
    /// unknown id.
    pub(crate) fn can_describe_topic_name_or_id(&self, topic: &TopicNameOrId) -> bool {
        let Some(client) = &self.0 else { return true };
        match topic {
            TopicNameOrId::Name(name) => self.can_describe_topic(name),
            TopicNameOrId::Id(_) => find_topic(&client.access.metadata.image(), topic)
                .is_some_and(|topic| self.can_describe_topic(&topic.name)),
        }
    }

    /// Authorizes Describe on a topic. Unlike `can_describe_topic`, it logs a denial and returns its error
    /// code.
    pub(crate) fn authorize_describe_topic(&self, name: &str) -> AuthorizationResult {
        self.authorize(Operation::Describe, ResourceType::Topic, name)
    }

    /// Whether an operation on the cluster is allowed. Several APIs accept this in place of permissions on
    /// individual resources.
    pub(crate) fn allows_on_cluster(&self, operation: Operation) -> bool {
        self.allows(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Authorizes the creation of a topic, which requires Create on the cluster or on the topic.
    pub(crate) fn authorize_create_topic(&self, name: &str) -> AuthorizationResult {
        if self.allows_on_cluster(Operation::Create) {
            return Ok(());
        }
        self.authorize(Operation::Create, ResourceType::Topic, name)
    }

    /// Authorizes the deletion of a topic. A client that may describe but not delete the topic gets
    /// UNKNOWN_TOPIC_OR_PARTITION if the topic does not exist.
    pub(crate) fn authorize_delete_topic(&self, name: &str) -> AuthorizationResult {
        let is_missing = self.0.as_ref().is_some_and(|client| client.image.topic(name).is_none());
        let to_error_code = |code| {
            if is_missing && self.can_describe_topic(name) {
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            } else {
                code
            }
        };
        self.authorize_topic(name).map_err(to_error_code)
    }

    /// Authorizes a producer id without a transactional id, which requires Write on any topic or
    /// IdempotentWrite on the cluster.
    pub(crate) fn authorize_idempotent_write(&self) -> AuthorizationResult {
        let Some(client) = &self.0 else { return Ok(()) };
        let can_write_any_topic =
            client.acls.allows_any_resource(client.acl_requester(), Operation::Write, ResourceType::Topic);
        // With `allow.everyone.if.no.acl.found`, the client may also write to any topic that has no ACLs. The
        // second check detects that case by evaluating a name that no topic can have.
        if can_write_any_topic == Some(true)
            || client.evaluate(Operation::Write, ResourceType::Topic, ILLEGAL_TOPIC_NAME).is_ok()
        {
            return Ok(());
        }
        self.authorize_cluster()
    }
}

/// Returns the error code for a denied operation on this type of resource.
fn authorization_error_code(kind: ResourceType) -> ErrorCode {
    match kind {
        ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ResourceType::Cluster => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ResourceType::DelegationToken | ResourceType::User => {
            ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED
        }
    }
}

impl RestrictedClient {
    fn acl_requester(&self) -> AclRequester<'_> {
        self.auth.acl_requester(self.host)
    }

    /// Evaluates the ACLs. If access is denied, the error is the decision that explains why.
    fn evaluate<'a>(
        &'a self,
        operation: Operation,
        kind: ResourceType,
        name: &'a str,
    ) -> Result<(), AclDecision<'a>> {
        let decision = self.acls.authorize(self.acl_requester(), operation, kind, name);
        if self.access.authorizer.allows(decision) { Ok(()) } else { Err(decision) }
    }
}
