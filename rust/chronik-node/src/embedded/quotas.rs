//! Client quotas, changed through a running broker by the same code that serves admin clients.
//!
//! Tests: tests/api/test_quotas.py.

use std::collections::BTreeMap;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_client_quotas::{AlterClientQuotasRequest, EntityData, EntryData, OpData};

use super::Cluster;
use super::error::ClusterError;
use super::requests::{execute_request, kafka_error};

const ALTER_VERSION: i16 = 1;

impl Cluster {
    /// Sets quotas by their Kafka names; a rate of `None` removes one. Without `client_id` and `user` they are the
    /// default quotas of every client id. Returns when every live node enforces the change.
    ///
    /// # Errors
    /// The controller rejects a name or a value, or has no quorum.
    pub fn set_quota(
        &self,
        client_id: Option<&str>,
        user: Option<&str>,
        rates: &BTreeMap<String, Option<f64>>,
    ) -> Result<(), ClusterError> {
        let component = |kind: &str, name: Option<&str>| EntityData {
            entity_type: kind.to_owned(),
            entity_name: name.map(str::to_owned),
        };
        let mut entity: Vec<EntityData> =
            user.map(|user| component("user", Some(user))).into_iter().collect();
        if client_id.is_some() || user.is_none() {
            entity.push(component("client-id", client_id));
        }
        let ops = rates.iter().map(|(name, rate)| OpData {
            key: name.clone(),
            value: rate.unwrap_or_default(),
            remove: rate.is_none(),
        });
        let entries = vec![EntryData { entity, ops: ops.collect() }];
        let change = AlterClientQuotasRequest { entries, validate_only: false };
        let response = execute_request(&self.shards, &change, ALTER_VERSION, "an AlterClientQuotas request")?;
        match response.entries.into_iter().find(|entry| entry.error_code != ErrorCode::NONE) {
            Some(entry) => {
                Err(kafka_error("setting a quota".to_owned(), entry.error_code, entry.error_message))
            }
            None => Ok(()),
        }
    }

    /// Ends the effects of a quota that has been removed: forgets what its clients have used, and closes their
    /// throttled connections. Unmuting those would not be enough, because clients also wait for the throttle time of
    /// their last response, unless they reconnect (KIP-219).
    pub fn end_throttling(&self, client_id: Option<&str>, user: Option<&str>) -> Result<(), ClusterError> {
        self.nodes.live_states().iter().for_each(|state| state.refill_quotas(user, client_id));
        self.close_connections(client_id.map(str::to_owned), Some(self.context.clock.now_ms())).map(drop)
    }
}
