//! A node's journal. The work of its background thread runs at random moments between syncs.

use std::cell::RefCell;
use std::sync::Arc;

use chronik_broker::{DiskUser, replay_journal};
use chronik_log::journal::{Journal, JournalConfig, JournaledDisk};
use chronik_log::{Disk, LogError, MemDisk};

use crate::environment::Environment;
use crate::plan::ClusterPlan;
use crate::random::Random;

const CREATE_AFTER_SYNCS: u64 = 5;
/// The probabilities per mille that a step does the pending work, writes all segments, or removes the journal as an idle
/// node would.
const MAINTENANCE_CHANCE: u64 = 200;
const FLUSH_CHANCE: u64 = 10;
const REMOVAL_CHANCE: u64 = 1;

pub(crate) struct SimulatedJournal {
    journal: Arc<Journal>,
    random: RefCell<Random>,
}

impl SimulatedJournal {
    /// Replays the previous journal, and returns the disk for a starting node.
    pub(crate) fn open(
        files: &MemDisk,
        plan: &ClusterPlan,
        env: &Environment,
        seed: u64,
    ) -> Result<(Arc<dyn Disk>, Option<SimulatedJournal>), LogError> {
        let disk: Arc<dyn Disk> = Arc::new(files.clone());
        let Some(bytes) = plan.journal_bytes else { return Ok((disk, None)) };
        if replay_journal(&disk, DiskUser::Node)? > 0 {
            env.coverage.record_rare_path("journals_replayed");
        }
        let disk =
            JournaledDisk::new(disk, JournalConfig { bytes, create_after_syncs: CREATE_AFTER_SYNCS }, || ());
        let journal =
            SimulatedJournal { journal: disk.shared_journal(), random: RefCell::new(Random::new(seed)) };
        Ok((Arc::new(disk), Some(journal)))
    }

    pub(crate) fn step(&self, env: &Environment) {
        let mut random = self.random.borrow_mut();
        let has_failed = (random.chance(MAINTENANCE_CHANCE) && self.journal.maintain().is_err())
            || (random.chance(FLUSH_CHANCE) && self.journal.flush().is_err())
            || (random.chance(REMOVAL_CHANCE) && self.journal.remove().is_err());
        if has_failed {
            env.coverage.record_rare_path("journals_failed");
        }
    }
}
