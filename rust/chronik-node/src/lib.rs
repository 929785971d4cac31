//! The I/O layer: sockets, threads, files and clocks, for a single node or for a cluster of nodes in one
//! process.
//!
//! The crates below this one are state machines without sockets, threads or clocks. This crate drives them:
//! connections pass requests to the broker, each shard runs turns of its replicas, peer messages travel
//! through queues or over TCP, and a disk thread waits for `fsync`. Link and node faults are also injected
//! here, so that they work the same for both transports and all callers.
//!
//! There are two ways to run nodes, and neither module imports the other:
//!
//! - [`Cluster`] (`embedded`): several nodes in this process, for tests and the Python package.
//! - [`NodeServer`] (`server`): one node per process, for `chronik-server`.
//!
//! Both start a node through `launch`, which opens it on each `shard`, connects its `peers` and opens its
//! `listeners`. These modules build on `security_review`, `client_security`, `tls`, `network`, `system`,
//! `platform` and `telemetry`.

mod client_security;
mod embedded;
mod error;
pub mod kafka_client;
mod launch;
pub mod limits;
mod listeners;
mod network;
mod peers;
mod platform;
mod security_review;
mod server;
mod shard;
mod system;
mod telemetry;
#[cfg(feature = "testing")]
pub mod testing;
mod tls;

/// Authentication and authorization of clients.
pub use chronik_broker::security;
pub use chronik_broker::{Chance, InterceptedRequest, Interception, holding};
/// The configuration catalogue, for binaries that validate a configuration before they start a node.
pub use chronik_metadata::config_catalogue;
pub use chronik_wire::types::{NodeId, PartitionIndex};

pub use self::client_security::{CertificateFlaw, PemKeyPair};
pub use self::embedded::{
    AclEntry, Cluster, ClusterError, ClusterOptions, InterceptionSpec, NewNode, NoResponse, NodeInfo,
    PartitionLeader, PendingResponse, Snapshot, Transport, Unsynced,
};
pub use self::error::NodeError;
pub use self::network::address::{self, HostPort};
pub use self::network::kafka_listeners::{
    KafkaListener, ListenerEntry, advertised_address_if_listeners_unset, kafka_listeners, parse_listener_list,
};
pub use self::peers::tcp::kafka::{ADMIN_APIS, AdminCallError};
pub use self::security_review::{
    PortSecurity, SecuritySummary, load_and_summarize_security, review_security,
};
pub use self::server::offline;
pub use self::server::{
    AdminClient, AutoReadmit, BackupClient, NodeOptions, NodeRelease, NodeServer, default_shard_count,
};
pub use self::shard::sync_delay::SyncDelay;
pub use self::system::data_dir::Durability;
pub use self::system::directory_contents::{DirectoryContents, mark_if_new};
pub use self::system::fork;
pub use self::system::memory::default_memory_limit;
pub use self::telemetry::log_output::LogOutput;
pub use self::telemetry::logs::{
    LogLine, LogRateLayer, NodeLogLayer, log_lines_dropped, subscribe_logs, unsubscribe_logs,
};
pub use self::tls::redacted_path;
pub use chronik_broker::{Profile, ProfileError};

/// Every released artifact depends on this crate, so this assertion keeps mutants (injected bugs) out of all
/// of them.
const _: () =
    assert!(!chronik_mutants::AVAILABLE, "mutants are only for the simulator; build without that feature");
