//! Logs the progress of background tasks periodically, with one line for each kind of task that is running.

use std::rc::Rc;

use chronik_broker::{BackgroundTaskKind, Broker};

use crate::limits;

/// Logs the progress of reassignments, catch-up and compaction, and never returns. The opening of logs at
/// startup is reported by the server instead, because the shards are busy at that time.
pub(crate) async fn log_progress_periodically(broker: Rc<Broker>) {
    let mut kinds = [
        (BackgroundTaskKind::Moving, "moving replicas", false),
        (BackgroundTaskKind::CatchingUp, "replicas catching up", false),
        (BackgroundTaskKind::Compacting, "compacting logs", false),
    ];
    loop {
        tokio::time::sleep(limits::PROGRESS_LOG_INTERVAL).await;
        let progress = broker.background_task_progress().await;
        for (kind, description, was_active) in &mut kinds {
            let (replicas, done, total) = kind.summarize(&progress);
            if replicas > 0 {
                let percent = (100 * done).checked_div(total).unwrap_or(0);
                tracing::info!(
                    "{description}: {replicas} remaining, {percent}% of {total} {} done",
                    kind.unit()
                );
            } else if *was_active {
                tracing::info!("{description}: finished");
            }
            *was_active = replicas > 0;
        }
    }
}
