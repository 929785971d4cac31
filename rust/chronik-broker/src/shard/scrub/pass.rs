//! The tasks that verify a node's files, one at a time. The periodic passes have a configured rate. A suspect file is
//! verified at full speed, because clients may be waiting for it.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use chronik_log::scrub_position::{self, ScrubPosition};
use chronik_log::{Disk, Index, LogError, PartitionLog, ScrubFile, ScrubJob, verify_identity};
use chronik_replica::SuspectFile;
use futures_util::{StreamExt, stream};

use super::findings::Findings;
use super::reader::run_job;
use super::repair::Repairer;
use super::replica::ScrubbedReplica;
use crate::limits;
use crate::shard::blocking;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::peer_requests::PeerRequests;
use crate::shard::internal_rpc::replica_queries::ReplicaQueries;

/// Starts the verification of suspect files, and the periodic passes unless they are disabled or the data is in memory.
pub(crate) fn start_scrubbing(
    context: ShardContext,
    peers: Rc<PeerRequests>,
    replica_queries: Rc<ReplicaQueries>,
) {
    let ShardContext { node, runtime, .. } = &context;
    let findings = Findings::new(peers, Repairer { context: context.clone(), replica_queries });
    let scrubber = |bytes_per_second, begin_job| Scrubber {
        context: context.clone(),
        findings: Rc::clone(&findings),
        bytes_per_second,
        begin_job,
    };
    runtime.spawn(Box::pin(scrubber(None, PartitionLog::begin_recheck).recheck_forever()));
    let settings = node.settings();
    if node.config.has_data_directory() && settings.scrub_bytes_per_second > 0 {
        node.scrub.update(|status| status.last_pass_ms = runtime.wall_ms());
        let scrubber = scrubber(Some(settings.scrub_bytes_per_second), PartitionLog::begin_scrub);
        runtime.spawn(Box::pin(scrubber.scrub_forever(settings.scrub_interval_ms)));
    }
}

/// The result of verifying a file. `None` if the file or its replica was changed or removed meanwhile.
type Verification = Option<Result<(), LogError>>;

struct Scrubber {
    context: ShardContext,
    findings: Rc<Findings>,
    bytes_per_second: Option<u64>,
    begin_job: fn(&PartitionLog, ScrubFile) -> Option<ScrubJob>,
}

impl Scrubber {
    async fn recheck_forever(self) {
        loop {
            let mut suspects = Vec::from_iter(self.context.node.scrub.take_suspects().await);
            // Of two reports of one file, the one that blocks Raft is repeated anyway.
            suspects.dedup_by_key(|suspect| (suspect.key, suspect.file));
            stream::iter(suspects)
                .for_each_concurrent(limits::SUSPECTS_VERIFYING_MAX, |suspect| self.recheck(suspect))
                .await;
        }
    }

    async fn recheck(&self, SuspectFile { key, file, blocks_raft }: SuspectFile) {
        let Some(replica) = ScrubbedReplica::find(&self.context.hosts, key).await else { return };
        if !self.findings.contains(&replica, file) {
            self.scrub_file(&replica, file, 0).await;
        }
        if blocks_raft {
            self.findings.mark_blocked(&replica);
        }
    }

    /// The first pass waits for one interval too, because a node verifies all its files after it starts. A pass that a
    /// restart has interrupted continues instead, as soon as the replicas are open.
    async fn scrub_forever(self, interval_ms: u64) {
        let ShardContext { node, runtime, .. } = &self.context;
        let mut started_ms = runtime.now_ms();
        if let Some(position) = self.on_disk(|disk| scrub_position::read(disk)).await.flatten() {
            while !node.membership.has_caught_up() || node.background_tasks.opening_progress().is_some() {
                self.pause(limits::REPAIR_POLL_MS).await;
            }
            self.scrub_node(Some(position)).await;
        }
        loop {
            runtime.sleep_until(started_ms + interval_ms).await;
            started_ms = runtime.now_ms();
            self.scrub_node(None).await;
        }
    }

    /// Verifies the files from the position `from` on.
    async fn scrub_node(&self, from: Option<ScrubPosition>) {
        let ShardContext { node, hosts, runtime } = &self.context;
        let mut replicas = ScrubbedReplica::list(hosts).await;
        replicas.sort_unstable_by(|(a, _), (b, _)| a.dir.cmp(&b.dir));
        let (mut done, total) = (0, replicas.iter().map(|(_, bytes)| bytes).sum());
        let (mut is_stored, mut next_store_ms) =
            (from.is_some(), runtime.now_ms() + limits::SCRUB_POSITION_INTERVAL_MS);
        self.scrub_identity().await;
        for (replica, bytes) in replicas {
            node.scrub.update(|status| status.pass_bytes = (done, total));
            done += bytes;
            // Later files are left to the next pass, or a log that grows quickly would never be finished.
            let files = replica.query(hosts, |replica| replica.log().scrub_files()).await;
            for file in files.unwrap_or_default() {
                let index =
                    if let ScrubFile::Segment { first_index, .. } = file { first_index } else { Index::ZERO };
                let position = Some((replica.dir.clone(), index));
                if position < from {
                    continue;
                }
                if runtime.now_ms() >= next_store_ms {
                    (is_stored, next_store_ms) =
                        (true, runtime.now_ms() + limits::SCRUB_POSITION_INTERVAL_MS);
                    self.on_disk(move |disk| scrub_position::write(disk, position.as_ref()).ok()).await;
                }
                self.scrub_file(&replica, file, done).await;
            }
        }
        if is_stored {
            self.on_disk(|disk| scrub_position::write(disk, None).ok()).await;
        }
        node.scrub.update(|status| {
            status.passes += 1;
            status.last_pass_ms = runtime.wall_ms();
            status.pass_bytes = (0, 0);
        });
    }

    async fn on_disk<R: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Disk) -> R + Send + 'static,
    ) -> Option<R> {
        let disk = Arc::clone(self.context.hosts.own_host().borrow().disk());
        blocking::run(&*self.context.runtime, move || work(&*disk)).await
    }

    async fn scrub_identity(&self) {
        let ShardContext { node, hosts, runtime } = &self.context;
        let verify = async || {
            let disk = Arc::clone(hosts.own_host().borrow().disk());
            blocking::run(&**runtime, move || verify_identity(&disk)).await
        };
        let Some(Err(fault)) = self.confirm(verify).await else { return };
        match node.membership.with_bootstrap(|bootstrap| bootstrap.rewrite_identity()) {
            Ok(()) => self.findings.report_repair(fault.corrupt_file()),
            Err(error) => tracing::error!(node = node.config.node.0, %error,
                "cannot rewrite the corrupt file node/identity; the next scrub will try again"),
        }
    }

    /// Verifies a file and handles the result. The progress of the pass advances at most to `done_max`,
    /// because the log may have grown since the pass began.
    async fn scrub_file(&self, replica: &ScrubbedReplica, file: ScrubFile, done_max: u64) {
        let (hosts, begin_job, last_job) = (&self.context.hosts, self.begin_job, Cell::new(None));
        let verify = async || {
            let job = replica.query(hosts, move |replica| begin_job(replica.log(), file)).await??;
            let (job, result) = run_job(&self.context, self.bytes_per_second, job, done_max).await?;
            let (is_current, job) =
                replica.query(hosts, move |replica| (replica.log().is_scrub_current(&job), job)).await?;
            last_job.set(Some(job));
            is_current.then_some(result)
        };
        let Some(result) = self.confirm(verify).await else { return };
        if let Err(fault) = result {
            match replica.on_host(hosts, move |host, key| (host.repair_file(key, file, &fault), fault)).await
            {
                Some((true, fault)) => self.findings.report_repair(fault.corrupt_file()),
                Some((false, fault)) => return self.findings.add(replica, file, &fault, last_job.take()),
                None => {}
            }
        }
        self.findings.remove(replica, file);
    }

    /// Repeats a failing verification, because a read can overlap a write or fail only once. Returns an error
    /// only if every attempt finds the data lost.
    async fn confirm(&self, verify: impl AsyncFn() -> Verification) -> Verification {
        let node = &self.context.node;
        let mut attempts = 0;
        loop {
            let Err(error) = verify().await? else { return Some(Ok(())) };
            if error.corrupt_file().is_none() {
                tracing::warn!(node = node.config.node.0, %error, "cannot scrub a file");
                node.scrub.update(|status| status.errors += 1);
                return None;
            }
            attempts += 1;
            if attempts == limits::SCRUB_ATTEMPTS {
                node.scrub.update(|status| status.corrupt_files += 1);
                return Some(Err(error));
            }
            self.pause(limits::SCRUB_RETRY_MS).await;
        }
    }

    async fn pause(&self, duration_ms: u64) {
        let runtime = &self.context.runtime;
        runtime.sleep_until(runtime.now_ms() + duration_ms).await;
    }
}
