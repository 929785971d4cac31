//! Reads partition logs for clients without blocking the shard on disk I/O.
//!
//! A read first runs in non-blocking mode. If it needs data that is not in the page cache (a cold read), that
//! data is prefetched on another thread while the shard serves other requests, and the read is then retried.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::ColdBytes;
use chronik_log::disk::read_non_blocking;
use chronik_replica::{DiskMonitor, Host};
use chronik_wire::types::PartitionKey;

use crate::limits;
use crate::state::counters::{BrokerCounters, increment};
use crate::state::hosts::{Hosts, ShardGone};
use crate::state::node_state::NodeState;
use crate::state::runtime::Runtime;

/// Reads the logs of this node's replicas, and prefetches uncached data outside the shard.
pub(crate) struct LogReader {
    counters: Arc<BrokerCounters>,
    disk: Arc<DiskMonitor>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
}

impl LogReader {
    pub(crate) fn new(node: &NodeState, hosts: Hosts, runtime: Rc<dyn Runtime>) -> LogReader {
        LogReader { counters: Arc::clone(&node.counters), disk: Arc::clone(&node.disk), hosts, runtime }
    }

    /// Runs `read` on the host of `key`. If it needs uncached data, prefetches that data and retries,
    /// doubling the read-ahead each time. After `COLD_READ_TRIES_MAX` attempts, the read blocks the shard.
    /// `read` must have no side effects, because it can run several times.
    pub(crate) async fn read<R, F>(&self, key: PartitionKey, read: F) -> Result<R, ShardGone>
    where
        R: Send + 'static,
        F: FnOnce(&mut Host) -> R + Clone + Send + 'static,
    {
        for attempt in 0..limits::COLD_READ_TRIES_MAX {
            let task = read.clone();
            let (result, miss) =
                self.hosts.run_on_host(key, move |host| read_non_blocking(|| task(host))).await?;
            let Some(cold_range) = miss else { return Ok(result) };
            self.prefetch(cold_range, limits::COLD_READ_BYTES << attempt).await;
        }
        // Every attempt missed the cache, for example because the prefetched pages were evicted. Fall back to
        // a blocking read, so that the request completes.
        self.hosts.run_on_host(key, read).await
    }

    /// Loads the data that a non-blocking read has missed into the page cache.
    pub(crate) async fn prefetch(&self, cold_range: ColdBytes, read_ahead_bytes: usize) {
        increment(&self.counters.cold_reads);
        let disk = Arc::clone(&self.disk);
        self.runtime.run_blocking(Box::new(move || disk.prefetch(&cold_range, read_ahead_bytes))).await;
    }
}
