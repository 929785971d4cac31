//! Who looks, and what they may see: the users and rights of Kafka's clients.

use std::sync::Arc;

use chronik_security::{
    AuthenticationError, CLUSTER_NAME, Exchange, Mechanism, Operation, ResourceType, SaslSettings, Step, USER,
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
pub fn log_in(
    node: &NodeState,
    settings: &Arc<SaslSettings>,
    (mechanism, token): (Mechanism, &[u8]),
    wall_ms: i64,
) -> Result<String, AuthenticationError> {
    let credentials = node.credentials.for_listener(Some(settings), wall_ms);
    match Exchange::new(mechanism, String::new()).step(token, &credentials)? {
        Step::Done { user, .. } => Ok(format!("{USER}{user}")),
        Step::ErrorChallenge(_, error) => Err(error),
        Step::Challenge(_) => Err(AuthenticationError::Malformed(
            "Authentication failed: the mechanism requires several messages",
        )),
    }
}

/// The principal under which to serve the HTTP requests of a client whose certificate maps to `principal`.
pub fn certificate_principal(node: &NodeState, principal: &str) -> String {
    let auth = AuthenticationState::known(principal, true);
    node.access.warn_of_legacy_name(&auth);
    node.access.forwarded_principal(&auth).to_owned()
}

/// What one client may know of.
pub struct Visibility(Permissions);

impl Visibility {
    /// `None` while the node does not know the rights of the time of its start.
    pub fn of(node: &NodeState, client: &ForwardedClient) -> Option<Visibility> {
        let permissions =
            Permissions::of(&node.access, &Connection::between_nodes(Some(client.clone())), ApiKey::Metadata);
        (permissions.are_full() || node.membership.has_caught_up()).then_some(Visibility(permissions))
    }

    /// Whether it may describe a topic.
    pub fn of_topic(&self, name: &str) -> bool {
        self.0.include(Operation::Describe, ResourceType::Topic, name)
    }

    /// Whether it may describe the cluster.
    pub fn of_cluster(&self) -> bool {
        self.0.include(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Like `of_topic`, for a request that fails otherwise: a denial is logged.
    pub fn authorize_topic(&self, name: &str) -> bool {
        self.0.describe_topic(name).is_ok()
    }

    /// Like `of_cluster`, for a request that fails otherwise: a denial is logged.
    pub fn authorize_cluster(&self) -> bool {
        self.0.demand(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME).is_ok()
    }
}
