//! A member of a classic group.

use bytes::Bytes;
use chronik_wire::messages::group_records::GroupMetadataMember;

use crate::coordinator::RequestId;

#[derive(Debug)]
pub(crate) struct ClassicMember {
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    /// The supported protocols with the member's metadata for each, in order of preference.
    pub(crate) protocols: Vec<(String, Bytes)>,
    pub(crate) assignment: Bytes,
    /// Whether the member is still waiting for its first generation. Its client sends no heartbeats until
    /// then.
    pub(crate) is_new: bool,
    /// The member's JoinGroup request, parked until the join phase ends.
    pub(crate) join: Option<RequestId>,
    /// The member's SyncGroup request, parked until the group leader sends the assignments.
    pub(crate) sync: Option<RequestId>,
}

impl ClassicMember {
    /// Restores a member from a record. It supports only the selected `protocol`, because the record holds no
    /// others.
    pub(crate) fn from_record(record: &GroupMetadataMember, protocol: String) -> ClassicMember {
        ClassicMember {
            instance_id: record.group_instance_id.clone(),
            client_id: record.client_id.clone(),
            client_host: record.client_host.clone(),
            rebalance_timeout_ms: record.rebalance_timeout,
            session_timeout_ms: record.session_timeout,
            protocols: vec![(protocol, record.subscription.clone())],
            assignment: record.assignment.clone(),
            is_new: false,
            join: None,
            sync: None,
        }
    }

    /// Whether the member is waiting for a JoinGroup or SyncGroup response, and therefore need not send
    /// heartbeats.
    pub(crate) fn has_parked_request(&self) -> bool {
        self.join.is_some() || self.sync.is_some()
    }

    pub(crate) fn supports_protocol(&self, protocol: &str) -> bool {
        self.protocol_names().any(|name| name == protocol)
    }

    /// Returns the names of the supported protocols, in order of preference.
    pub(crate) fn protocol_names(&self) -> impl Iterator<Item = &str> {
        self.protocols.iter().map(|(name, _)| name.as_str())
    }

    /// Returns the member's metadata for a protocol, or empty bytes if the member does not support it.
    pub(crate) fn metadata(&self, protocol: &str) -> Bytes {
        let offered = self.protocols.iter().find(|(name, _)| name == protocol);
        offered.map(|(_, metadata)| metadata.clone()).unwrap_or_default()
    }
}
