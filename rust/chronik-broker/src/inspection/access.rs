//! Who looks, and what they may see: the users and rights of Kafka's clients.

use std::sync::Arc;

use chronik_security::{
    AuthenticationError, CLUSTER_NAME, Mechanism, Operation, ResourceType, SaslExchange, SaslSettings,
    SaslStep, USER,
};
use chronik_wire::api::ApiKey;

use crate::authentication::AuthenticationState;
use crate::authorization::Permissions;
use crate::connection::Connection;
use crate::internal_rpc::message::ForwardedClient;
use crate::node_state::NodeState;

/// Checks the one token of PLAIN or OAUTHBEARER as a listener with these settings would; who it is, as `User:name`.
///
/// # Errors
/// It proves nothing.
pub fn authenticate(
    node: &NodeState,
    settings: &Arc<SaslSettings>,
    (mechanism, token): (Mechanism, &[u8]),
    wall_ms: i64,
) -> Result<String, AuthenticationError> {
    let credentials = node.credentials.for_listener(Some(settings), wall_ms);
    match SaslExchange::new(mechanism, String::new()).step(token, &credentials)? {
        SaslStep::Done { user, .. } => Ok(format!("{USER}{user}")),
        SaslStep::ErrorChallenge(_, error) => Err(error),
        SaslStep::Challenge(_) => Err(AuthenticationError::Malformed(
            "Authentication failed: the mechanism requires several messages",
        )),
    }
}

/// The principal under which to serve the HTTP requests of a client whose certificate maps to `principal`.
pub fn certificate_principal(node: &NodeState, principal: &str) -> String {
    let auth = AuthenticationState::authenticated(principal, true);
    node.access.warn_if_legacy_name_is_configured(&auth);
    node.access.forwarded_principal(&auth).to_owned()
}

/// What one client may know of.
pub struct Visibility(Permissions);

impl Visibility {
    /// `None` while the node does not know the rights of the time of its start.
    pub fn for_client(node: &NodeState, client: &ForwardedClient) -> Option<Visibility> {
        let permissions = Permissions::for_connection(
            &node.access,
            &Connection::for_forwarded_request(Some(client.clone())),
            ApiKey::Metadata,
        );
        (permissions.is_unrestricted() || node.membership.has_caught_up()).then_some(Visibility(permissions))
    }

    /// Whether it may describe a topic.
    pub fn may_describe_topic(&self, name: &str) -> bool {
        self.0.allows(Operation::Describe, ResourceType::Topic, name)
    }

    /// Whether it may describe the cluster.
    pub fn may_describe_cluster(&self) -> bool {
        self.0.allows(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Like `may_describe_topic`, for a request that fails otherwise: a denial is logged.
    pub fn authorize_topic(&self, name: &str) -> bool {
        self.0.authorize_describe_topic(name).is_ok()
    }

    /// Like `may_describe_cluster`, for a request that fails otherwise: a denial is logged.
    pub fn authorize_cluster(&self) -> bool {
        self.0.authorize(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME).is_ok()
    }
}
