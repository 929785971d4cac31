//! Opening a log waits for the disk, for as long as it takes to read what no index file describes. Any thread may do
//! that for a host.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use chronik_log::{Disk, LogConfig, PartitionLog};
use chronik_wire::types::PartitionKey;

use super::replicas::panic_stop_reason;
use crate::error::ReplicaError;
use crate::shared::Environment;

/// The log of a replica that is to be created. Nobody else may touch its directory until it has run.
#[derive(Debug)]
pub struct LogRecovery {
    key: PartitionKey,
    disk: Arc<dyn Disk>,
    dir: String,
    config: Arc<LogConfig>,
    must_exist: bool,
}

/// What came of a [`LogRecovery`], for [`Host::create_replica_with_log`](super::Host::create_replica_with_log).
#[derive(Debug)]
pub struct RecoveredLog(pub(super) Result<PartitionLog, ReplicaError>);

impl LogRecovery {
    pub(super) fn new(
        key: PartitionKey,
        dir: &str,
        config: &Arc<LogConfig>,
        env: &Environment,
    ) -> LogRecovery {
        let config = env.config.sync.log_config(Arc::clone(config));
        LogRecovery { key, disk: Arc::clone(&env.disk), dir: dir.to_owned(), config, must_exist: false }
    }

    /// The replica is [registered](chronik_log::ReplicaRegistry), so a log without files is corrupt instead of new.
    #[must_use]
    pub fn existing(self) -> LogRecovery {
        LogRecovery { must_exist: true, ..self }
    }

    /// Opens the log. Blocks on the disk.
    pub fn run(self) -> RecoveredLog {
        let LogRecovery { key, disk, dir, config, must_exist } = self;
        let open = if must_exist { PartitionLog::open_existing } else { PartitionLog::open };
        RecoveredLog(match catch_unwind(AssertUnwindSafe(|| open(disk, &dir, config))) {
            Ok(opened) => opened.map_err(|source| ReplicaError::Log { key, source }),
            Err(panic) => Err(ReplicaError::Stopped { key, reason: panic_stop_reason(panic.as_ref()) }),
        })
    }
}
