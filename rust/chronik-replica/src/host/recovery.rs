//! Opens a replica's log as a separate job. Opening scans all segments that have no index file and can block
//! for a long time, so the job may run on any thread.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use chronik_log::{Disk, LogConfig, PartitionLog, Term};
use chronik_wire::types::PartitionKey;

use super::replicas::panic_stop_reason;
use crate::error::ReplicaError;
use crate::shared::Environment;

/// A job that opens the log of a replica that is about to be created. No other code may access the log's
/// directory until the job has finished.
#[derive(Debug)]
pub struct LogRecovery {
    key: PartitionKey,
    disk: Arc<dyn Disk>,
    dir: String,
    config: Arc<LogConfig>,
    must_exist: bool,
}

/// The result of a [`LogRecovery`], to be passed to
/// [`Host::create_replica_with_log`](super::Host::create_replica_with_log).
#[derive(Debug)]
pub struct RecoveredLog(pub(super) Result<PartitionLog, ReplicaError>);

impl RecoveredLog {
    /// Returns the stored Raft term, or `None` if the log could not be opened.
    pub fn term(&self) -> Option<Term> {
        self.0.as_ref().ok().map(|log| log.hard_state().term)
    }
}

impl LogRecovery {
    pub(super) fn new(
        key: PartitionKey,
        dir: &str,
        config: &Arc<LogConfig>,
        env: &Environment,
    ) -> LogRecovery {
        let config = env.config.sync.apply_to_log_config(Arc::clone(config));
        LogRecovery { key, disk: Arc::clone(&env.disk), dir: dir.to_owned(), config, must_exist: false }
    }

    /// Requires the log to exist. Used for a [registered](chronik_log::ReplicaRegistry) replica, for which a
    /// log without files is corrupt and not new.
    #[must_use]
    pub fn require_existing(self) -> LogRecovery {
        LogRecovery { must_exist: true, ..self }
    }

    /// Opens the log. Blocks on the disk.
    pub fn run(self) -> RecoveredLog {
        let LogRecovery { key, disk, dir, config, must_exist } = self;
        let open = if must_exist { PartitionLog::open_for_replica } else { PartitionLog::open };
        RecoveredLog(match catch_unwind(AssertUnwindSafe(|| open(disk, &dir, config))) {
            Ok(opened) => opened.map_err(|source| ReplicaError::Log { key, source }),
            Err(panic) => Err(ReplicaError::Stopped { key, reason: panic_stop_reason(panic.as_ref()) }),
        })
    }
}
