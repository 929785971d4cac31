//! Runs scrub jobs at the configured rate.

use chronik_log::{LogError, ScrubJob};

use crate::limits;
use crate::shard::blocking;
use crate::shard::context::ShardContext;

/// Runs a job on another thread until it ends. The pause after a step does not deduct the duration of the step, so
/// the rate falls when the disk is busy. The progress of the pass advances at most to `done_max`.
pub(super) async fn run_job(
    context: &ShardContext,
    bytes_per_second: Option<u64>,
    mut job: ScrubJob,
    done_max: u64,
) -> Option<(ScrubJob, Result<(), LogError>)> {
    let ShardContext { node, runtime, .. } = context;
    loop {
        let step;
        (step, job) = blocking::run(&**runtime, move || (job.step(limits::SCRUB_STEP_BYTES), job)).await?;
        let read_bytes = step.as_ref().map_or(limits::SCRUB_STEP_BYTES, |step| step.read_bytes);
        if let Some(bytes_per_second) = bytes_per_second {
            let charged_bytes = read_bytes.max(limits::SCRUB_CHARGED_BYTES_MIN);
            runtime.sleep_until(runtime.now_ms() + (charged_bytes * 1_000).div_ceil(bytes_per_second)).await;
        }
        let step = match step {
            Ok(step) => step,
            Err(error) => return Some((job, Err(error))),
        };
        node.scrub.update(|status| {
            status.read_bytes += read_bytes;
            let done = &mut status.pass_bytes.0;
            *done = done_max.min(*done + step.log_bytes).max(*done);
        });
        if step.is_complete {
            return Some((job, Ok(())));
        }
    }
}
