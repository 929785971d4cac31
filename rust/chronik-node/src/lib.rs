//! The I/O layer: sockets, threads, files, clocks; one node, and a cluster of nodes in one process.
//!
//! Everything below this crate is a pure machine. Here bytes and time come in and go out: connections feed requests to
//! the broker, one turn per shard drives the replicas, peer messages travel through queues or over TCP, a disk thread
//! waits for `fsync`. Faults of links and nodes live here too, so that both transports and all callers share them.
//!
//! There are two ways to run nodes, and neither imports the other:
//!
//! - [`Cluster`] (`embedded`): N nodes in this process, for tests and the Python package.
//! - [`NodeServer`] (`server`): one node per process, for `chronik-server`.
//!
//! Both start a node through `launch`, which places it on its `shard`s, connects its `peers` and opens its `listeners`.
//! Below those are `security_review`, `client_security`, `tls`, `network`, `system` and `telemetry`.

mod client_security;
mod embedded;
mod error;
pub mod kafka_client;
mod launch;
pub mod limits;
mod listeners;
mod network;
mod peers;
mod security_review;
mod server;
mod shard;
mod system;
mod telemetry;
#[cfg(feature = "testing")]
pub mod testing;
mod tls;

/// How clients are asked who they are.
pub use chronik_broker::security;
pub use chronik_broker::{Chance, InterceptedRequest, Interception};
/// The configuration catalogue, for programs that check a configuration before they start anything.
pub use chronik_metadata::config_catalogue;
pub use chronik_wire::types::{NodeId, PartitionIndex};

pub use self::client_security::{CertificateFlaw, PemKeyPair};
pub use self::embedded::{
    AclEntry, Cluster, ClusterError, ClusterOptions, InterceptionSpec, NewNode, NoResponse, NodeInfo,
    PartitionLeader, PendingResponse, Snapshot, Transport, Unsynced,
};
pub use self::error::NodeError;
pub use self::network::address::{self, HostPort};
pub use self::network::kafka_listeners::{KafkaListener, advertised_without_listeners, kafka_listeners};
pub use self::security_review::{PortSecurity, SecuritySummary, check_security, review_security};
pub use self::server::{LevelClient, NodeOptions, NodeRelease, NodeServer, RemovalClient};
pub use self::shard::profile::{Profile, ProfileError};
pub use self::system::data_dir::Durability;
pub use self::system::fork;
pub use self::telemetry::logs::{LogLine, NodeLogLayer, log_lines_dropped, subscribe_logs, unsubscribe_logs};
pub use self::tls::redacted_path;

/// Everything that is shipped is built on this crate.
const _: () =
    assert!(!chronik_mutants::AVAILABLE, "mutants are only for the simulator; build without that feature");
