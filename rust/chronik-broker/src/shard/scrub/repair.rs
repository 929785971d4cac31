//! Repairs a corrupt file entry by entry, with copies from the other replicas.
//!
//! The replica keeps running and discards nothing. The repair therefore also works if every replica is corrupt, as
//! long as each entry is intact on one of them.

use std::rc::Rc;

use bytes::Bytes;
use chronik_log::{EntryAddress, ScrubJob};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::Host;
use chronik_wire::types::{NodeId, PartitionKey};

use super::reader::run_job;
use super::replica::ScrubbedReplica;
use crate::shard::blocking;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::replica_queries::ReplicaQueries;

pub(super) enum RepairOutcome {
    /// The whole file is intact.
    Repaired,
    /// No running replica has an intact copy now. The job continues from the corrupt entry.
    NoCopy(Box<ScrubJob>),
    /// The file has changed, or its corruption is not in an entry.
    Impossible,
}

pub(super) struct Repairer {
    pub(super) context: ShardContext,
    pub(super) replica_queries: Rc<ReplicaQueries>,
}

impl Repairer {
    /// Repairs the file in which `job` has failed.
    pub(super) async fn repair(&self, replica: &ScrubbedReplica, job: ScrubJob) -> RepairOutcome {
        self.try_repair(replica, job).await.unwrap_or(RepairOutcome::Impossible)
    }

    /// Each round overwrites a later part of the file than the round before, which bounds their number.
    async fn try_repair(&self, replica: &ScrubbedReplica, mut job: ScrubJob) -> Option<RepairOutcome> {
        let ShardContext { hosts, runtime, .. } = &self.context;
        let mut overwritten = None;
        loop {
            let (part, address, result);
            (part, job) = blocking::run(&**runtime, move || (job.find_corrupt_part(), job)).await?;
            let part = part.filter(|part| overwritten.as_ref() != Some(part))?;
            overwritten = Some(part.clone());
            let found = part.clone();
            (address, job) =
                replica.query(hosts, move |own| (own.log().address_of(&job, &found), job)).await?;
            let copy = match address {
                Some(address) => self.fetch_copy(replica.key, address).await,
                None => Some(Bytes::new()),
            };
            let Some(copy) = copy.filter(|_| !is_injected(Mutant::CorruptEntryNotRepaired)) else {
                return Some(RepairOutcome::NoCopy(Box::new(job)));
            };
            let overwrite =
                move |host: &mut Host, key| host.overwrite(key, &job, &part, &copy).then_some(job);
            job = replica.on_host(hosts, overwrite).await??;
            job.resume();
            (job, result) = run_job(&self.context, None, job, 0).await?;
            if result.is_ok() {
                return Some(RepairOutcome::Repaired);
            }
        }
    }

    async fn fetch_copy(&self, key: PartitionKey, address: EntryAddress) -> Option<Bytes> {
        let node = &self.context.node;
        let image = node.image();
        let has_replica = |peer: &NodeId| {
            key == PartitionKey::META
                || image.assignment(key).is_some_and(|known| known.replicas.contains(peer))
        };
        for peer in node.view.with(|view| view.live_peers()).into_iter().filter(has_replica) {
            if let Some(copy) = self.replica_queries.request_entry(peer, key, address).await {
                return Some(copy);
            }
        }
        None
    }
}
