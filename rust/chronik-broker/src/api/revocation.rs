//! Keeps a client from using access that has been revoked.
//!
//! Every request is checked when it starts, on the client's node and on any node that it is forwarded to. A request that can
//! wait, and then returns records or a secret, is checked again before its response. `shard/access_lease` ensures that these
//! checks use current users and ACLs.

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::api::ApiKey;
use chronik_wire::error_response::TopicNameOrId;

use crate::api::parts::BrokerParts;
use crate::api::permissions::Permissions;
use crate::api::request::Context;
use crate::state::connection::{CloseReason, Connection};

/// Whether [`check_access`] has anything to check for a connection.
pub(crate) fn is_revocable(broker: &BrokerParts, connection: &Connection) -> bool {
    let auth = &connection.auth;
    !connection.is_trusted
        && auth.is_complete()
        && broker.node.access.depends_on_metadata(auth.principal(), auth.has_stored_credential())
}

/// Waits until the node's users and ACLs are confirmed, and checks that the client's credential still exists.
pub(crate) async fn check_access(
    broker: &BrokerParts,
    connection: &Connection,
    api: ApiKey,
) -> Result<(), CloseReason> {
    let auth = &connection.auth;
    let is_confirmed = broker.access_lease.confirm().await;
    // A health check must be able to report why the node is not ready.
    let is_public =
        matches!(api, ApiKey::ApiVersions | ApiKey::DescribeCluster) && !auth.has_stored_credential();
    let is_exempt = is_public || (is_for_repair(api) && broker.node.access.may_repair(auth.principal()));
    if !is_exempt && !auth.record_confirmation(is_confirmed) {
        return Err(CloseReason::AccessUnconfirmed);
    }
    let is_revoked = auth.is_revoked(&broker.node.metadata, broker.runtime.wall_ms());
    if is_revoked && !is_injected(Mutant::RevokedSessionContinues) {
        Err(CloseReason::AccessRevoked)
    } else {
        Ok(())
    }
}

/// Whether a super user needs this API to inspect or repair a cluster without a controller. None of them returns records or
/// changes any access.
fn is_for_repair(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::ApiVersions
            | ApiKey::SaslAuthenticate
            | ApiKey::Metadata
            | ApiKey::DescribeCluster
            | ApiKey::DescribeConfigs
            | ApiKey::DescribeLogDirs
            | ApiKey::DescribeQuorum
            | ApiKey::DescribeTopicPartitions
            | ApiKey::ListPartitionReassignments
            | ApiKey::ElectLeaders
    )
}

impl Context {
    /// Checks the client again before it gets the records of `topics`, which may have been written after a revocation.
    pub(crate) async fn check_delivery(
        &self,
        api: ApiKey,
        mut topics: impl Iterator<Item = TopicNameOrId> + Clone,
    ) -> Result<(), CloseReason> {
        if !is_revocable(&self.broker, &self.connection) || topics.clone().next().is_none() {
            return Ok(());
        }
        check_access(&self.broker, &self.connection, api).await?;
        let current = Permissions::for_connection(&self.broker.node.access, &self.connection, api);
        let is_allowed = current.has_same_acls(&self.permissions)
            || topics.all(|topic| current.authorize_topic_name_or_id(&topic).is_ok());
        is_allowed.ok_or(CloseReason::AccessRevoked)
    }
}
