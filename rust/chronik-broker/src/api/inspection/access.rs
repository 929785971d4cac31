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
/// Returns the principal as `User:name`, and whether its credential is stored in the metadata.
///
/// # Errors
/// The credentials are invalid, or the mechanism requires several messages.
pub fn authenticate(
    node: &NodeState,
    settings: &Arc<SaslSettings>,
    (mechanism, token): (Mechanism, &[u8]),
    wall_ms: i64,
) -> Result<(String, bool), AuthenticationError> {
    let credentials = node.credentials.for_listener(Some(settings), wall_ms);
    let mut exchange = SaslExchange::new(mechanism, String::new());
    match exchange.step(token, &credentials)? {
        SaslStep::Done { user, .. } => {
            Ok((format!("{USER}{user}"), exchange.stored_credential(&user, &credentials).is_some()))
        }
        SaslStep::ErrorChallenge(_, error) => Err(error),
        SaslStep::Challenge(_) => Err(AuthenticationError::Malformed(
            "Authentication failed: the mechanism requires several messages",
        )),
    }
}

/// Decides which resources one client may see, by its Describe permissions.
#[derive(Clone)]
pub struct Visibility(Permissions);

impl Visibility {
    /// The caller must have confirmed the node's ACLs with `Broker::confirm_access`, if they apply to the client.
    pub fn for_client(node: &NodeState, client: &ForwardedClient) -> Visibility {
        let connection = Connection::for_forwarded_request(Some(client.clone()));
        Visibility(Permissions::for_connection(&node.access, &connection, ApiKey::Metadata))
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
