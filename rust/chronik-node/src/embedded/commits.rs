//! Waiting for the commit of writes with `acks=1`, so that a test's next step applies to them too.
//! The caller waits before a snapshot, a compaction or an advance of the clock.
//!
//! Tests: tests/api/test_leader_acks.py.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use chronik_replica::LogPosition;
use chronik_wire::types::{NodeId, PartitionKey};

use super::Cluster;
use super::error::ClusterError;
use super::quorums::poll_until;
use crate::shard::Shard;
use crate::{launch, limits};

type Acknowledgements = BTreeMap<(PartitionKey, NodeId), LogPosition>;

impl Cluster {
    /// Waits until the leaders have applied what they have acknowledged so far, or are deposed. It does not wait
    /// for partitions without a quorum or for frozen nodes. Returns false if it gives up, after
    /// [`limits::DUE_WORK_WITH_FAULTS_TIMEOUT`].
    ///
    /// # Errors
    /// A shard did not respond.
    pub fn await_acknowledged_writes(&self) -> Result<bool, ClusterError> {
        let runner = &self.runner;
        let mut awaited: Option<Acknowledgements> = None;
        let result = poll_until(runner, Instant::now() + limits::DUE_WORK_WITH_FAULTS_TIMEOUT, |quorums| {
            let keys = quorums.image.topics().flat_map(|topic| topic.keyed_partitions()).map(|(key, _)| key);
            let (keys, known) = (Arc::<[_]>::from_iter(keys), awaited.take().map(Arc::new));
            let find =
                move |shard: Rc<Shard>| launch::ready_future(find_unapplied(&shard, &keys, known.as_deref()));
            let found = runner.shards.call_all("a check for uncommitted writes", find)?.into_iter().flatten();
            let awaited = awaited.insert(found.filter(|((key, _), _)| quorums.has_quorum(*key)).collect());
            Ok(awaited.is_empty().then_some(()))
        });
        match result {
            Ok(applied) => Ok(applied.is_some()),
            Err(ClusterError::NoLiveNode) => Ok(true),
            Err(error) => Err(error),
        }
    }
}

/// Returns the acknowledged entries that the leaders on this shard have not applied. Given the result of an earlier
/// call, it returns only those entries, so that a producer that keeps writing does not prolong the wait.
fn find_unapplied(
    shard: &Shard,
    keys: &[PartitionKey],
    known: Option<&Acknowledgements>,
) -> Acknowledgements {
    let mut found = Acknowledgements::new();
    for hosted in shard.hosted_nodes().into_iter().filter(|hosted| !hosted.scope.is_frozen()) {
        let host = hosted.host.borrow();
        found.extend(keys.iter().filter_map(|key| {
            let (id, replica) = ((*key, hosted.node), host.replica(*key)?);
            let last = replica.unapplied_acknowledgement()?;
            let entry = known.map_or(Some(last), |known| known.get(&id).copied())?;
            (replica.applied_index() < entry.index).then_some((id, entry))
        }));
    }
    found
}
