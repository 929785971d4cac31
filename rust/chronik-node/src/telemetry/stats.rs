//! The counters of the I/O layer, and the merging of all crates' counters into one map.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_broker::{BrokerCounters, Histogram};
use chronik_replica::ReplicaCounters;

/// An atomic counter or gauge.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn subtract(&self, count: u64) {
        self.0.fetch_sub(count, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

macro_rules! io_counters {
    ($($(#[$meta:meta])* $name:ident,)*) => {
        /// The counters of one node's I/O layer. The field names are the keys of `stats()`.
        #[derive(Debug, Default)]
        pub(crate) struct IoCounters {
            $($(#[$meta])* pub(crate) $name: Counter,)*
            /// The durations of the disk thread's sync jobs.
            pub(crate) sync_timings: Histogram,
        }

        impl IoCounters {
            fn snapshot(&self, into: &mut BTreeMap<String, u64>) {
                $(into.insert(stringify!($name).to_owned(), self.$name.get());)*
            }
        }
    };
}

io_counters! {
    /// Bytes received from clients.
    bytes_in,
    /// Bytes sent to clients.
    bytes_out,
    /// Client connections that are currently open.
    connections_open,
    /// Client connections accepted.
    connections_accepted,
    /// Client connections rejected, for example because of a connection limit.
    connections_refused,
    /// Frames rejected because of an invalid length or a protocol other than Kafka's.
    frames_refused,
    /// Messages sent to other nodes.
    peer_messages_sent,
    /// Messages received from other nodes.
    peer_messages_received,
    /// Messages to other nodes lost to a fault, a full queue or a lost connection.
    peer_messages_dropped,
    /// Messages from other nodes that were corrupt. Each has closed its connection.
    peer_messages_corrupt,
    /// Bytes sent to other nodes; zero with the in-process transport.
    peer_bytes_out,
    /// Bytes received from other nodes; zero with the in-process transport.
    peer_bytes_in,
    /// Peer connections established by this node.
    peer_connects,
    /// Turns in which the node's host had pending work.
    turns,
    /// Sync jobs completed by the disk thread.
    disk_syncs,
    /// Times this node was started.
    starts,
}

/// All counters of one node. They outlive the node's restarts, so that a test can compare values across a
/// restart.
#[derive(Debug, Clone, Default)]
pub(crate) struct NodeCounters {
    pub(crate) io: Arc<IoCounters>,
    pub(crate) broker: Arc<BrokerCounters>,
    pub(crate) replica: Arc<ReplicaCounters>,
}

impl NodeCounters {
    /// Returns the current value of every counter by name.
    pub(crate) fn snapshot(&self) -> BTreeMap<String, u64> {
        let mut all = self.replica.to_map();
        self.broker.snapshot(&mut all);
        self.io.snapshot(&mut all);
        all
    }
}
