//! Says in the log how far long work is: one line for each kind, for as long as it lasts.

use std::rc::Rc;

use chronik_broker::{Broker, WorkKind};

use crate::limits;

/// Tells of moves, catching up and compactions. Of logs that are being opened the server tells, whose shards are busy
/// with them.
pub(crate) async fn log_progress_periodically(broker: Rc<Broker>) {
    let mut kinds = [
        (WorkKind::Moving, "moving replicas", false),
        (WorkKind::CatchingUp, "replicas catching up", false),
        (WorkKind::Compacting, "compacting logs", false),
    ];
    loop {
        tokio::time::sleep(limits::PROGRESS_LOG_INTERVAL).await;
        let progress = broker.progress().await;
        for (kind, description, was_active) in &mut kinds {
            let (replicas, done, total) = kind.sums(&progress);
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
