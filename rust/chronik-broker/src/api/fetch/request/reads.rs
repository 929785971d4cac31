//! Reads the logs of a Fetch request, and shares out `max_bytes` in request order (KIP-74).
//!
//! One task per shard would not know how much the partitions on other shards use, and one task per partition would
//! cross threads for each. A task therefore reads ahead on its shard until it has its share of the remaining bytes,
//! and each result is cut to its exact limit when its partition's turn comes.
//!
//! A read continues after the records that the request already has, so waiting for `min_bytes` reads no byte twice. A large
//! read takes several such steps, between which the shard serves writes.
//!
//! Every pass shares the bytes out from the first partition on. Records from an earlier pass therefore never displace those
//! of a partition that precedes them.

use std::collections::VecDeque;

use chronik_log::ColdBytes;
use chronik_log::disk::read_non_blocking;
use chronik_replica::Host;
use chronik_wire::error_code::ErrorCode;

use super::ActiveFetch;
use crate::api::fetch::partition_state::{FetchState, PartitionFetch};
use crate::api::fetch::replica_steps::{
    FetchSpec, PartitionReadResult, ReadLimit, ReadPermit, read_partition,
};
use crate::limits;
use crate::shard::response_memory;
use crate::state::hosts::ShardGone;
use crate::state::runtime::Runtime;

/// The `Readable` partitions of one shard whose turn has not come yet.
#[derive(Default)]
struct ShardReads {
    /// The results for the first of them. An error is a range that is not in the page cache.
    ahead: VecDeque<Result<PartitionReadResult, ColdBytes>>,
    unread: VecDeque<(FetchSpec, ReadPermit)>,
}

impl ActiveFetch {
    /// Reads the `Readable` partitions, and gives the `Received` ones their share of the response.
    pub(super) async fn read_partitions(&mut self) {
        let broker = &self.context.broker;
        let mut shards: Vec<ShardReads> =
            (0..broker.hosts.shard_count()).map(|_| ShardReads::default()).collect();
        for part in &self.partitions {
            if let Some(permit) = readable(part) {
                let spec = FetchSpec::new(permit.target, &part.request, &self.options).after(&part.result);
                shards[broker.hosts.shard(permit.target.key)].unread.push_back((spec, permit));
            }
        }
        let (memory, admission) = (&broker.node.config.memory, self.admission.take());
        let may_use_reserve = admission.is_some() || self.subscription.has_consumed();
        let max_bytes = self.max_bytes.min(response_memory::allowance(memory));
        let shard_count = shards.iter().filter(|shard| !shard.unread.is_empty()).count();

        let (mut used_bytes, mut yielded_at_bytes) = (0, 0);
        for part in &mut self.partitions {
            let limit = ReadLimit::new(&part.request, max_bytes, used_bytes, may_use_reserve);
            if let Some(data) = part.received() {
                let received_bytes = data.records.len();
                part.result = limit.within(memory).cut(data.clone());
                part.lacks_memory = received_bytes > 0 && used_bytes + part.record_bytes() == 0;
                part.memory =
                    response_memory::charge(memory, if part.lacks_memory { 0 } else { received_bytes });
                if part.lacks_memory {
                    // This drops the received records.
                    part.finish(part.result.clone());
                }
            }
            let Some(permit) = readable(part) else {
                part.cut_to(limit);
                used_bytes += part.record_bytes();
                continue;
            };
            let key = permit.target.key;
            let shard = &mut shards[broker.hosts.shard(key)];
            if shard.ahead.is_empty() {
                let unread = std::mem::take(&mut shard.unread);
                let share = max_bytes.saturating_sub(used_bytes) / shard_count;
                if used_bytes - yielded_at_bytes >= limits::FETCH_BYTES_PER_TURN {
                    yielded_at_bytes = used_bytes;
                    yield_between_steps(&*broker.runtime).await;
                }
                let read = move |host: &mut Host| {
                    read_ahead(
                        host,
                        unread,
                        (max_bytes, used_bytes),
                        share.min(limits::FETCH_BYTES_PER_TURN),
                        may_use_reserve,
                    )
                };
                *shard = broker.hosts.run_on_host(key, read).await.unwrap_or_default();
            }
            let mut ahead = shard.ahead.pop_front();
            while readable(part).is_some() {
                let result = match ahead.take() {
                    Some(Ok(result)) => Ok(result),
                    missing => {
                        match missing.and_then(Result::err) {
                            Some(cold_range) => {
                                broker.logs.prefetch(cold_range, limits::COLD_READ_BYTES).await
                            }
                            None => yield_between_steps(&*broker.runtime).await,
                        }
                        let spec =
                            FetchSpec::new(permit.target, &part.request, &self.options).after(&part.result);
                        broker.logs.read(key, move |host| read_partition(host, &spec, permit, limit)).await
                    }
                };
                match result {
                    Ok(result) => {
                        let earlier = std::mem::take(&mut part.result);
                        part.on_read(permit, result.complete(earlier, limit, memory));
                    }
                    Err(ShardGone) => part.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                }
            }
            used_bytes += part.record_bytes();
        }
    }
}

/// Lets other threads, and then the shard's other tasks, run. A write needs both: its sync runs on a disk thread.
async fn yield_between_steps(runtime: &dyn Runtime) {
    runtime.yield_cpu();
    tokio::task::yield_now().await;
}

fn readable(part: &PartitionFetch) -> Option<ReadPermit> {
    if let FetchState::Readable(permit) = part.state() { Some(*permit) } else { None }
}

/// Reads partitions in order until they have more than `share` bytes. Each may use all remaining bytes, because the
/// ones before it may end up with fewer than they have here, and a result can be cut but not extended.
fn read_ahead(
    host: &mut Host,
    mut unread: VecDeque<(FetchSpec, ReadPermit)>,
    (max_bytes, used_bytes): (usize, usize),
    share: usize,
    may_use_reserve: bool,
) -> ShardReads {
    let (mut ahead, mut read_bytes) = (VecDeque::new(), 0);
    while read_bytes <= share
        && let Some((spec, permit)) = unread.pop_front()
    {
        let limit = ReadLimit::new(spec.request(), max_bytes, used_bytes, may_use_reserve);
        let (result, miss) = read_non_blocking(|| read_partition(host, &spec, permit, limit));
        // A cold partition has a backlog, which probably fills its limit.
        read_bytes += if miss.is_some() { limit.max_bytes } else { result.record_bytes() };
        ahead.push_back(miss.map_or(Ok(result), Err));
    }
    ShardReads { ahead, unread }
}
