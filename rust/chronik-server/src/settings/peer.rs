//! A configured member of the cluster: its ID and its addresses.

use chronik_node::address::HostPort;

use crate::layers::Source;
use crate::values::LOOPBACK;

const RAFT_PORT_DEFAULT: u16 = 5001;

/// One member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The node ID, which is at least 0.
    pub id: i32,
    /// The Kafka address. `None` if the peers come only from `CHRONIK_RAFT_PEERS` or from Kafka's voters.
    pub kafka: Option<HostPort>,
    /// The address at which other nodes reach this member's Raft listener.
    pub raft: HostPort,
    /// Where this member is configured.
    pub source: Source,
}

/// Returns the Raft address of a node that has neither a peer entry nor a configured Raft address.
pub(super) fn default_raft_address() -> HostPort {
    HostPort { host: LOOPBACK.to_owned(), port: RAFT_PORT_DEFAULT }
}
