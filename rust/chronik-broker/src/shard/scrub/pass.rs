//! The task that verifies a node's files, one at a time and at a limited rate.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::{LogError, ScrubFile, ScrubJob, verify_identity};

use super::findings::Findings;
use super::replica::ScrubbedReplica;
use crate::limits;
use crate::shard::blocking;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::peer_requests::PeerRequests;

/// Starts scrubbing, unless it is disabled or the node's data is in memory.
pub(crate) fn start_scrubbing(context: ShardContext, peers: Rc<PeerRequests>) {
    if !context.node.config.has_data_directory() {
        return;
    }
    let settings = context.node.settings();
    if settings.scrub_bytes_per_second == 0 {
        return;
    }
    let runtime = Rc::clone(&context.runtime);
    context.node.scrub.update(|status| status.last_pass_ms = runtime.wall_ms());
    let findings = Findings::new(context.clone(), peers);
    let scrubber = Scrubber { context, findings, bytes_per_second: settings.scrub_bytes_per_second };
    runtime.spawn(Box::pin(scrubber.scrub_forever(settings.scrub_interval_ms)));
}

/// The result of verifying a file. `None` if the file or its replica was changed or removed meanwhile.
type Verification = Option<Result<(), LogError>>;

struct Scrubber {
    context: ShardContext,
    findings: Rc<Findings>,
    bytes_per_second: u64,
}

impl Scrubber {
    /// The first pass waits for one interval too, because a node verifies all its files after it starts.
    async fn scrub_forever(self, interval_ms: u64) {
        let runtime = &self.context.runtime;
        let mut started_ms = runtime.now_ms();
        loop {
            runtime.sleep_until(started_ms + interval_ms).await;
            started_ms = runtime.now_ms();
            self.scrub_node().await;
        }
    }

    async fn scrub_node(&self) {
        let ShardContext { node, hosts, runtime } = &self.context;
        let replicas = ScrubbedReplica::list(hosts).await;
        let (mut done, total) = (0, replicas.iter().map(|(_, bytes)| bytes).sum());
        self.scrub_identity().await;
        for (replica, bytes) in replicas {
            node.scrub.update(|status| status.pass_bytes = (done, total));
            done += bytes;
            // Later files are left to the next pass, or a log that grows quickly would never be finished.
            let files = replica.query(hosts, |replica| replica.log().scrub_files()).await;
            for file in files.unwrap_or_default() {
                self.scrub_file(&replica, file, done).await;
            }
        }
        node.scrub.update(|status| {
            status.passes += 1;
            status.last_pass_ms = runtime.wall_ms();
            status.pass_bytes = (0, 0);
        });
    }

    async fn scrub_identity(&self) {
        let ShardContext { node, hosts, runtime } = &self.context;
        let verify = async || {
            let disk = Arc::clone(hosts.own_host().borrow().disk());
            blocking::run(&**runtime, move || verify_identity(&disk)).await
        };
        let Some(Err(fault)) = self.confirm(verify).await else { return };
        match node.membership.with_bootstrap(|bootstrap| bootstrap.rewrite_identity()) {
            Ok(()) => self.report_repair(&fault),
            Err(error) => tracing::error!(node = node.config.node.0, %error,
                "cannot rewrite the corrupt file node/identity; the next scrub will try again"),
        }
    }

    /// Verifies a file and handles the result. The progress of the pass advances at most to `done_max`,
    /// because the log may have grown since the pass began.
    async fn scrub_file(&self, replica: &ScrubbedReplica, file: ScrubFile, done_max: u64) {
        let hosts = &self.context.hosts;
        let verify = async || {
            let job = replica.query(hosts, move |replica| replica.log().begin_scrub(file)).await??;
            let (job, result) = self.run_job(job, done_max).await?;
            let is_current =
                replica.query(hosts, move |replica| replica.log().is_scrub_current(&job)).await?;
            is_current.then_some(result)
        };
        let Some(result) = self.confirm(verify).await else { return };
        if let Err(fault) = result {
            match replica.on_host(hosts, move |host, key| (host.repair_file(key, file, &fault), fault)).await
            {
                Some((true, fault)) => self.report_repair(&fault),
                Some((false, fault)) => return self.findings.add(replica, file, &fault),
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
            if !error.is_data_loss() {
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

    /// Runs a job on another thread until it ends. The pause after a step does not deduct the duration of the
    /// step, so the rate falls when the disk is busy.
    async fn run_job(&self, mut job: ScrubJob, done_max: u64) -> Option<(ScrubJob, Result<(), LogError>)> {
        let ShardContext { node, runtime, .. } = &self.context;
        loop {
            let step;
            (step, job) =
                blocking::run(&**runtime, move || (job.step(limits::SCRUB_STEP_BYTES), job)).await?;
            let read_bytes = step.as_ref().map_or(limits::SCRUB_STEP_BYTES, |step| step.read_bytes);
            let charged_bytes = read_bytes.max(limits::SCRUB_CHARGED_BYTES_MIN);
            self.pause((charged_bytes * 1_000).div_ceil(self.bytes_per_second)).await;
            let step = match step {
                Ok(step) => step,
                Err(error) => return Some((job, Err(error))),
            };
            node.scrub.update(|status| {
                status.read_bytes += read_bytes;
                status.pass_bytes.0 = done_max.min(status.pass_bytes.0 + step.log_bytes);
            });
            if step.is_complete {
                return Some((job, Ok(())));
            }
        }
    }

    async fn pause(&self, duration_ms: u64) {
        let runtime = &self.context.runtime;
        runtime.sleep_until(runtime.now_ms() + duration_ms).await;
    }

    fn report_repair(&self, fault: &LogError) {
        let node = &self.context.node;
        node.scrub.update(|status| status.repaired_files += 1);
        tracing::warn!(
            node = node.config.node.0,
            file = fault.corrupt_file(),
            "scrubbing repaired a corrupt file; no data was lost, but check the disk"
        );
    }
}
