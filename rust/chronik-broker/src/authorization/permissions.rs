//! What one client may do at one moment.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::groups::TopicFilter;
use chronik_metadata::MetaImage;
use chronik_security::{AclDecision, AclRequester, Acls, CLUSTER_NAME, Operation, ResourceType};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicName;

use super::access_control::AccessControl;
use super::table::required_permissions;
use crate::authentication::AuthenticationState;
use crate::connection::Connection;
use crate::metadata::topics::find_topic;

/// The rights of the client of a request. Clones are the same rights.
#[derive(Clone)]
pub(crate) struct Permissions(Option<Rc<Limited>>);

/// The rights of a client that may not do everything.
struct Limited {
    api: ApiKey,
    access: Arc<AccessControl>,
    image: Arc<MetaImage>,
    acls: Arc<Acls>,
    auth: Arc<AuthenticationState>,
    host: IpAddr,
}

/// What no topic is called.
const NO_TOPIC: &str = "/";

/// Allowed, or the error that says what is not.
pub(crate) type Allowed = Result<(), ErrorCode>;

impl Permissions {
    /// The rights of whoever speaks on a connection. Other nodes may do everything, unless they say whom they ask for.
    pub(crate) fn of(access: &Arc<AccessControl>, connection: &Connection, api: ApiKey) -> Permissions {
        access.warn_of_legacy_name(&connection.auth);
        if Permissions::are_full_on(access, connection) {
            return Permissions(None);
        }
        let image = access.metadata.image();
        Permissions(Some(Rc::new(Limited {
            api,
            acls: access.authorizer.acls(&image.acls),
            access: Arc::clone(access),
            image,
            auth: Arc::clone(&connection.auth),
            host: connection.peer.ip().to_canonical(),
        })))
    }

    /// Whether whoever speaks on a connection may do everything, whatever entries there are.
    pub(crate) fn are_full_on(access: &AccessControl, connection: &Connection) -> bool {
        connection.is_trusted || connection.auth.names().any(|name| access.authorizer.is_free(name))
    }

    /// Whether there is nothing that the client may not do.
    pub(crate) fn are_full(&self) -> bool {
        self.0.is_none()
    }

    /// Whether something is allowed; a refusal is nobody's fault and is not logged.
    pub(crate) fn include(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.0.as_ref().is_none_or(|limited| limited.evaluate(operation, kind, name).is_ok())
    }

    /// Something that the client wants done. A denial is logged.
    pub(crate) fn demand(&self, operation: Operation, kind: ResourceType, name: &str) -> Allowed {
        let Some(limited) = &self.0 else { return Ok(()) };
        limited.evaluate(operation, kind, name).map_err(|rule| {
            limited.access.audit.denied(limited.acl_requester(), (operation, kind, name), rule);
            authorization_error_code(kind)
        })
    }

    /// What the request does to a resource that it names.
    pub(crate) fn resource(&self, kind: ResourceType, name: &str) -> Allowed {
        let Some(limited) = &self.0 else { return Ok(()) };
        // What the table does not foresee is refused.
        let needed = required_permissions(limited.api)
            .iter()
            .find(|(_, of)| *of == kind)
            .ok_or(authorization_error_code(kind))?;
        self.demand(needed.0, kind, name)
    }

    /// What it does to the cluster.
    pub(crate) fn cluster(&self) -> Allowed {
        self.resource(ResourceType::Cluster, CLUSTER_NAME)
    }

    /// What it does to a group.
    pub(crate) fn group(&self, name: &str) -> Allowed {
        self.resource(ResourceType::Group, name)
    }

    /// What it does in the name of a transactional id.
    pub(crate) fn transactional_id(&self, name: &str) -> Allowed {
        self.resource(ResourceType::TransactionalId, name)
    }

    /// What it does to a topic.
    pub(crate) fn topic(&self, name: &str) -> Allowed {
        self.resource(ResourceType::Topic, name)
    }

    /// The same for a topic as a request names it. An id that this node does not know is
    /// answered as such: the topic may be newer than what it knows, and one that the client has no right to.
    pub(crate) fn topic_named(&self, topic: &TopicName) -> Allowed {
        let Some(limited) = &self.0 else { return Ok(()) };
        match topic {
            TopicName::Name(name) => self.topic(name),
            TopicName::Id(_) => {
                let image = limited.access.metadata.image();
                let found = find_topic(&image, topic).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
                self.topic(&found.name)
            }
        }
    }

    /// Whether the client may know of a topic.
    pub(crate) fn can_describe_topic(&self, name: &str) -> bool {
        self.include(Operation::Describe, ResourceType::Topic, name)
    }

    /// The same for whenever it is asked, by the entries of that time.
    pub(crate) fn topic_filter(&self) -> TopicFilter {
        let Some(limited) = &self.0 else { return TopicFilter::default() };
        let (access, auth, host) = (Arc::clone(&limited.access), Arc::clone(&limited.auth), limited.host);
        TopicFilter::new(move |name| {
            let (acls, requester) =
                (access.authorizer.acls(&access.metadata.image().acls), auth.acl_requester(host));
            access.authorizer.allows(acls.authorize(
                requester,
                Operation::Describe,
                ResourceType::Topic,
                name,
            ))
        })
    }

    /// The same for a topic as an answer names it.
    pub(crate) fn can_describe_topic_name_or_id(&self, topic: &TopicName) -> bool {
        let Some(limited) = &self.0 else { return true };
        match topic {
            TopicName::Name(name) => self.can_describe_topic(name),
            TopicName::Id(_) => find_topic(&limited.access.metadata.image(), topic)
                .is_some_and(|topic| self.can_describe_topic(&topic.name)),
        }
    }

    /// Like `can_describe_topic`, where a denial fails the request and is therefore logged.
    pub(crate) fn describe_topic(&self, name: &str) -> Allowed {
        self.demand(Operation::Describe, ResourceType::Topic, name)
    }

    /// Whether the client has a right to the cluster that stands for rights to its parts.
    pub(crate) fn include_cluster(&self, operation: Operation) -> bool {
        self.include(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// The creation of a topic: allowed for the cluster or for its name.
    pub(crate) fn create_topic(&self, name: &str) -> Allowed {
        if self.include_cluster(Operation::Create) {
            return Ok(());
        }
        self.demand(Operation::Create, ResourceType::Topic, name)
    }

    /// The deletion of a topic. Who may only describe it is told if it is not there.
    pub(crate) fn delete_topic(&self, name: &str) -> Allowed {
        let is_missing = self.0.as_ref().is_some_and(|limited| limited.image.topic(name).is_none());
        let to_error_code = |code| {
            if is_missing && self.can_describe_topic(name) {
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            } else {
                code
            }
        };
        self.topic(name).map_err(to_error_code)
    }

    /// The use of a producer id without a transaction: allowed for the cluster, or to whoever may write somewhere.
    pub(crate) fn idempotent_write(&self) -> Allowed {
        let Some(limited) = &self.0 else { return Ok(()) };
        let somewhere =
            limited.acls.allows_somewhere(limited.acl_requester(), Operation::Write, ResourceType::Topic);
        // Where topics without entries are free, so is one that nobody has heard of.
        if somewhere == Some(true)
            || limited.evaluate(Operation::Write, ResourceType::Topic, NO_TOPIC).is_ok()
        {
            return Ok(());
        }
        self.cluster()
    }
}

/// The error for a refusal about a resource of that type.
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

impl Limited {
    fn acl_requester(&self) -> AclRequester<'_> {
        self.auth.acl_requester(self.host)
    }

    /// Allowed, or why not.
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
