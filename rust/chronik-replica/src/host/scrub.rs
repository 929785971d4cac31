//! The actions that the broker takes on a replica that has a corrupt file.

use bytes::Bytes;
use chronik_log::{CorruptPart, LogError, PartitionLog, ScrubFile, ScrubJob};
use chronik_wire::types::PartitionKey;

use super::Host;
use crate::shared::SuspectFile;

impl Host {
    /// Takes the files in which reads have failed since the last call.
    pub fn take_suspect_files(&mut self) -> impl Iterator<Item = SuspectFile> + use<> {
        std::mem::take(&mut self.replicas.shared.outbox.suspect_files).into_iter()
    }

    /// Repairs the `fault` in `file` if that needs no other replica, and returns whether it did. The replica
    /// stops if a write fails permanently.
    pub fn repair_file(&mut self, key: PartitionKey, file: ScrubFile, fault: &LogError) -> bool {
        let repair = |log: &mut PartitionLog| log.repair_locally(file, fault);
        self.replicas.with_replica(key, |replica, shared| replica.repair_log(repair, shared)) == Some(true)
    }

    /// Overwrites the corrupt `part` of a file with the `copy` of another replica, and returns whether it did. The
    /// replica stops if the write fails permanently.
    pub fn overwrite(&mut self, key: PartitionKey, job: &ScrubJob, part: &CorruptPart, copy: &Bytes) -> bool {
        self.replicas.with_replica(key, |replica, shared| replica.overwrite(job, part, copy, shared))
            == Some(true)
    }

    /// Replaces the applied entries of a replica with a snapshot, in the background. It suits only a replica whose
    /// state machine has all that they contain.
    pub fn replace_entries_with_snapshot(&mut self, key: PartitionKey) {
        self.replicas.with_replica(key, |replica, shared| replica.replace_entries_with_snapshot(shared));
    }

    /// Stops a replica and reports it in [`take_corrupt_replicas`](Self::take_corrupt_replicas).
    pub fn stop_corrupt_replica(&mut self, key: PartitionKey, reason: &str) {
        self.replicas.with_replica(key, |replica, shared| replica.stop_as_corrupt(&reason, shared));
    }
}
