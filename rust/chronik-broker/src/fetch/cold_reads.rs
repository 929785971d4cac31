//! Reads of a partition for clients. What is not in memory is fetched from the disk elsewhere, while the shard serves
//! others, and then the read is done again.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::disk::read_non_blocking;
use chronik_replica::Host;
use chronik_wire::types::PartitionKey;

use crate::counters::{BrokerCounters, count};
use crate::hosts::{Hosts, ShardGone};
use crate::limits;
use crate::runtime::Runtime;

/// Reads the logs of this node's replicas.
pub(crate) struct LogReader {
    counters: Arc<BrokerCounters>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
}

impl LogReader {
    pub(crate) fn new(counters: Arc<BrokerCounters>, hosts: Hosts, runtime: Rc<dyn Runtime>) -> LogReader {
        LogReader { counters, hosts, runtime }
    }

    /// Runs `read`, which changes nothing, against the host of `key`: as often as it takes until all that it needs is
    /// in memory, each time with twice as much read ahead.
    pub(crate) async fn read<R, F>(&self, key: PartitionKey, read: F) -> Result<R, ShardGone>
    where
        R: Send + 'static,
        F: FnOnce(&mut Host) -> R + Clone + Send + 'static,
    {
        for attempt in 0..limits::COLD_READ_TRIES_MAX {
            let task = read.clone();
            let (result, miss) = self.hosts.with(key, move |host| read_non_blocking(|| task(host))).await?;
            let Some(cold_range) = miss else { return Ok(result) };
            count(&self.counters.cold_reads);
            let read_ahead_bytes = limits::COLD_READ_BYTES << attempt;
            self.runtime.run_blocking(Box::new(move || cold_range.prefetch(read_ahead_bytes))).await;
        }
        // The memory is taken away as fast as it is filled: better slow than never.
        self.hosts.with(key, read).await
    }
}
