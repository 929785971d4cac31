//! Authenticates and authorizes HTTP clients with the same users and ACLs as Kafka clients.

use std::sync::Arc;

use chronik_security::{
    AuthenticationError, CLUSTER_NAME, Mechanism, Operation, ResourceType, SaslExchange, SaslSettings,
    SaslStep, USER,
};
use chronik_wire::api::ApiKey;

use crate::api::permissions::Permissions;
use crate::state::connection::Connection;
use crate::state::internal_rpc::message::ForwardedClient;
use crate::state::node_state::NodeState;

/// Validates the single message of a PLAIN or OAUTHBEARER exchange, as a listener with these settings would.
/// Returns the principal as `User:name`.
///
/// # Errors
/// The credentials are invalid, or the mechanism requires several messages.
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

/// Decides which resources one client may see, by its Describe permissions.
pub struct Visibility(Permissions);

impl Visibility {
    /// Returns `None` if the client is subject to ACLs and the node has not caught up with the metadata since
    /// it started.
    pub fn for_client(node: &NodeState, client: &ForwardedClient) -> Option<Visibility> {
        let permissions = Permissions::for_connection(
            &node.access,
            &Connection::for_forwarded_request(Some(client.clone())),
            ApiKey::Metadata,
        );
        (permissions.is_unrestricted() || node.membership.has_caught_up()).then_some(Visibility(permissions))
    }

    /// Whether the client may describe a topic.
    pub fn may_describe_topic(&self, name: &str) -> bool {
        self.0.allows(Operation::Describe, ResourceType::Topic, name)
    }

    /// Whether the client may describe the cluster.
    pub fn may_describe_cluster(&self) -> bool {
        self.0.allows(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Like [`Visibility::may_describe_topic`], but logs a denial. Use it where a denial fails the request.
    pub fn authorize_topic(&self, name: &str) -> bool {
        self.0.authorize_describe_topic(name).is_ok()
    }

    /// Like [`Visibility::may_describe_cluster`], but logs a denial. Use it where a denial fails the request.
    pub fn authorize_cluster(&self) -> bool {
        self.0.authorize(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME).is_ok()
    }
}
