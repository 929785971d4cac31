//! What one client may do at one moment.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::groups::TopicFilter;
use chronik_metadata::MetaImage;
use chronik_security::{AclDecision, AclIndex, AclRequester, CLUSTER_NAME, Operation, ResourceType};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;

use super::access_control::AccessControl;
use super::table::required_permissions;
use crate::authentication::AuthenticationState;
use crate::connection::Connection;
use crate::metadata::topics::find_topic;

/// The rights of the client of a request. Clones are the same rights.
#[derive(Clone)]
pub(crate) struct Permissions(Option<Rc<RestrictedClient>>);

/// The rights of a client that may not do everything.
struct RestrictedClient {
    api: ApiKey,
    access: Arc<AccessControl>,
    image: Arc<MetaImage>,
    acls: Arc<AclIndex>,
    auth: Arc<AuthenticationState>,
    host: IpAddr,
}

/// What no topic is called.
const ILLEGAL_TOPIC_NAME: &str = "/";

/// Allowed, or the error that says what is not.
pub(crate) type AuthorizationResult = Result<(), ErrorCode>;

impl Permissions {
    /// The rights of whoever speaks on a connection. Other nodes may do everything, unless they say whom they ask for.
    pub(crate) fn for_connection(
        access: &Arc<AccessControl>,
        connection: &Connection,
        api: ApiKey,
    ) -> Permissions {
        access.warn_if_legacy_name_is_configured(&connection.auth);
        if Permissions::is_connection_unrestricted(access, connection) {
            return Permissions(None);
        }
        let image = access.metadata.image();
        Permissions(Some(Rc::new(RestrictedClient {
            api,
            acls: access.authorizer.acl_index(&image.acls),
            access: Arc::clone(access),
            image,
            auth: Arc::clone(&connection.auth),
            host: connection.peer.ip().to_canonical(),
        })))
    }

    /// Whether whoever speaks on a connection may do everything, whatever entries there are.
    pub(crate) fn is_connection_unrestricted(access: &AccessControl, connection: &Connection) -> bool {
        connection.is_trusted
            || connection.auth.principals().any(|name| access.authorizer.is_unrestricted(name))
    }

    /// Whether there is nothing that the client may not do.
    pub(crate) fn is_unrestricted(&self) -> bool {
        self.0.is_none()
    }

    /// Whether something is allowed; a refusal is nobody's fault and is not logged.
    pub(crate) fn allows(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.0.as_ref().is_none_or(|client| client.evaluate(operation, kind, name).is_ok())
    }

    /// Something that the client wants done. A denial is logged.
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

    /// What the request does to a resource that it names.
    pub(crate) fn authorize_resource(&self, kind: ResourceType, name: &str) -> AuthorizationResult {
        let Some(client) = &self.0 else { return Ok(()) };
        // What the table does not foresee is refused.
        let required = required_permissions(client.api)
            .iter()
            .find(|(_, resource_type)| *resource_type == kind)
            .ok_or(authorization_error_code(kind))?;
        self.authorize(required.0, kind, name)
    }

    /// What it does to the cluster.
    pub(crate) fn authorize_cluster(&self) -> AuthorizationResult {
        self.authorize_resource(ResourceType::Cluster, CLUSTER_NAME)
    }

    /// What it does to a group.
    pub(crate) fn authorize_group(&self, name: &str) -> AuthorizationResult {
        self.authorize_resource(ResourceType::Group, name)
    }

    /// What it does in the name of a transactional id.
    pub(crate) fn authorize_transactional_id(&self, name: &str) -> AuthorizationResult {
        self.authorize_resource(ResourceType::TransactionalId, name)
    }

    /// What it does to a topic.
    pub(crate) fn authorize_topic(&self, name: &str) -> AuthorizationResult {
        self.authorize_resource(ResourceType::Topic, name)
    }

    /// The same for a topic as a request names it. An id that this node does not know is
    /// answered as such: the topic may be newer than what it knows, and one that the client has no right to.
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

    /// Whether the client may know of a topic.
    pub(crate) fn can_describe_topic(&self, name: &str) -> bool {
        self.allows(Operation::Describe, ResourceType::Topic, name)
    }

    /// The same for whenever it is asked, by the entries of that time.
    pub(crate) fn topic_filter(&self) -> TopicFilter {
        let Some(client) = &self.0 else { return TopicFilter::default() };
        let (access, auth, host) = (Arc::clone(&client.access), Arc::clone(&client.auth), client.host);
        TopicFilter::new(move |name| {
            let (acls, requester) =
                (access.authorizer.acl_index(&access.metadata.image().acls), auth.acl_requester(host));
            access.authorizer.allows(acls.authorize(
                requester,
                Operation::Describe,
                ResourceType::Topic,
                name,
            ))
        })
    }

    /// The same for a topic as an answer names it.
    pub(crate) fn can_describe_topic_name_or_id(&self, topic: &TopicNameOrId) -> bool {
        let Some(client) = &self.0 else { return true };
        match topic {
            TopicNameOrId::Name(name) => self.can_describe_topic(name),
            TopicNameOrId::Id(_) => find_topic(&client.access.metadata.image(), topic)
                .is_some_and(|topic| self.can_describe_topic(&topic.name)),
        }
    }

    /// Like `can_describe_topic`, where a denial fails the request and is therefore logged.
    pub(crate) fn authorize_describe_topic(&self, name: &str) -> AuthorizationResult {
        self.authorize(Operation::Describe, ResourceType::Topic, name)
    }

    /// Whether the client has a right to the cluster that stands for rights to its parts.
    pub(crate) fn allows_on_cluster(&self, operation: Operation) -> bool {
        self.allows(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// The creation of a topic: allowed for the cluster or for its name.
    pub(crate) fn authorize_create_topic(&self, name: &str) -> AuthorizationResult {
        if self.allows_on_cluster(Operation::Create) {
            return Ok(());
        }
        self.authorize(Operation::Create, ResourceType::Topic, name)
    }

    /// The deletion of a topic. Who may only describe it is told if it is not there.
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

    /// The use of a producer id without a transaction: allowed for the cluster, or to whoever may write somewhere.
    pub(crate) fn authorize_idempotent_write(&self) -> AuthorizationResult {
        let Some(client) = &self.0 else { return Ok(()) };
        let can_write_any_topic =
            client.acls.allows_any_resource(client.acl_requester(), Operation::Write, ResourceType::Topic);
        // Where topics without entries are free, so is one that nobody has heard of.
        if can_write_any_topic == Some(true)
            || client.evaluate(Operation::Write, ResourceType::Topic, ILLEGAL_TOPIC_NAME).is_ok()
        {
            return Ok(());
        }
        self.authorize_cluster()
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

impl RestrictedClient {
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
