//! The state of one transactional ID: its producer and the status of its transaction.
//!
//! [`Transaction`] holds the contents of one `__transaction_state` record and defines the transitions from
//! one record to the next. Each transition is a pure function; the request handlers (`init`, `add`, `end`)
//! decide whether it is allowed.
//!
//! Up to transaction version 1, a producer keeps its epoch from one transaction to the next. From version 2
//! on (KIP-890), every commit or abort bumps the epoch, and the markers carry the new one. That fences the
//! producer's earlier requests, so a delayed write cannot become part of the next transaction.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_wire::types::PartitionIndex;

/// The sentinel for an absent producer ID.
pub(crate) const NO_PRODUCER_ID: i64 = -1;
/// The sentinel for an absent epoch.
pub(crate) const NO_EPOCH: i16 = -1;
/// The sentinel for an absent timestamp.
pub(crate) const NO_TIMESTAMP: i64 = -1;
/// The highest epoch that a producer is given. `i16::MAX` is reserved so that the producer can still be
/// fenced.
pub(crate) const LAST_USABLE_EPOCH: i16 = i16::MAX - 1;
/// The first transaction version in which every commit or abort bumps the epoch (KIP-890).
pub(crate) const TRANSACTION_VERSION_2: i16 = 2;

/// A sorted set of topic names and partition indexes.
pub(crate) type Partitions = BTreeSet<(Arc<str>, PartitionIndex)>;

/// The status of a transaction. Kafka's `Dead` and `PrepareEpochFence` are transient states that it never
/// writes to its log; this coordinator expires and fences in one step and does not need them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionStatus {
    /// The producer is initialized and has not started a transaction.
    Empty,
    /// The transaction is open.
    Ongoing,
    /// The commit is decided and its markers are being written.
    PrepareCommit,
    /// The abort is decided and its markers are being written.
    PrepareAbort,
    /// Every partition has its commit marker.
    CompleteCommit,
    /// Every partition has its abort marker.
    CompleteAbort,
}

impl TransactionStatus {
    /// All statuses, in the order of their numeric codes.
    pub const ALL: [TransactionStatus; 6] = [
        TransactionStatus::Empty,
        TransactionStatus::Ongoing,
        TransactionStatus::PrepareCommit,
        TransactionStatus::PrepareAbort,
        TransactionStatus::CompleteCommit,
        TransactionStatus::CompleteAbort,
    ];

    /// Returns Kafka's name for the status.
    pub fn name(self) -> &'static str {
        match self {
            TransactionStatus::Empty => "Empty",
            TransactionStatus::Ongoing => "Ongoing",
            TransactionStatus::PrepareCommit => "PrepareCommit",
            TransactionStatus::PrepareAbort => "PrepareAbort",
            TransactionStatus::CompleteCommit => "CompleteCommit",
            TransactionStatus::CompleteAbort => "CompleteAbort",
        }
    }

    /// Returns Kafka's numeric code for the status.
    pub fn to_code(self) -> i8 {
        match self {
            TransactionStatus::Empty => 0,
            TransactionStatus::Ongoing => 1,
            TransactionStatus::PrepareCommit => 2,
            TransactionStatus::PrepareAbort => 3,
            TransactionStatus::CompleteCommit => 4,
            TransactionStatus::CompleteAbort => 5,
        }
    }

    /// Parses Kafka's numeric code.
    pub fn from_code(number: i8) -> Option<TransactionStatus> {
        TransactionStatus::ALL.into_iter().find(|status| status.to_code() == number)
    }

    /// Whether the outcome is decided and the markers are being written.
    pub fn is_prepared(self) -> bool {
        matches!(self, TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort)
    }
}

/// The state of one transactional ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The current producer ID.
    pub(crate) producer_id: i64,
    /// The producer ID before the last transition, or -1.
    pub(crate) previous_producer_id: i64,
    /// The producer ID to switch to when the transaction completes, or -1.
    pub(crate) next_producer_id: i64,
    /// The current producer epoch.
    pub(crate) producer_epoch: i16,
    /// The same producer's previous epoch, used to recognize retries. It is -1 after another producer has
    /// taken over.
    pub(crate) last_producer_epoch: i16,
    /// How long a transaction may stay open, in milliseconds.
    pub(crate) timeout_ms: i32,
    pub(crate) status: TransactionStatus,
    /// The partitions of the open or prepared transaction, each of which needs a marker.
    pub(crate) partitions: Partitions,
    /// When the transaction began, in milliseconds since the Unix epoch, or -1.
    pub(crate) started_ms: i64,
    /// The time of the last transition, in milliseconds since the Unix epoch.
    pub(crate) updated_ms: i64,
    /// The transaction version (KIP-890) with which partitions were last added or a transaction was last
    /// ended.
    pub(crate) version: i16,
}

impl Transaction {
    /// Creates the state of a new transactional ID, at epoch 0.
    pub(crate) fn new(producer_id: i64, timeout_ms: i32, wall_ms: i64) -> Transaction {
        Transaction {
            producer_id,
            previous_producer_id: NO_PRODUCER_ID,
            next_producer_id: NO_PRODUCER_ID,
            producer_epoch: 0,
            last_producer_epoch: NO_EPOCH,
            timeout_ms,
            status: TransactionStatus::Empty,
            partitions: Partitions::new(),
            started_ms: NO_TIMESTAMP,
            updated_ms: wall_ms,
            version: 0,
        }
    }

    pub fn status(&self) -> TransactionStatus {
        self.status
    }

    /// Returns the current producer ID and epoch.
    pub fn producer_id_and_epoch(&self) -> (i64, i16) {
        (self.producer_id, self.producer_epoch)
    }

    /// Returns the wall-clock times of the transaction's start and of its last transition, in milliseconds.
    pub fn started_and_updated_ms(&self) -> (i64, i64) {
        (self.started_ms, self.updated_ms)
    }

    /// Whether ending the transaction bumps the producer epoch (KIP-890).
    pub fn bumps_epoch(&self) -> bool {
        self.version >= TRANSACTION_VERSION_2
    }

    /// Iterates over the partitions of the open or prepared transaction.
    pub fn partitions(&self) -> impl Iterator<Item = &(Arc<str>, PartitionIndex)> {
        self.partitions.iter()
    }

    /// Whether the epoch cannot be bumped to another usable one, so that the producer needs a new producer
    /// ID.
    pub(crate) fn is_epoch_exhausted(&self) -> bool {
        self.producer_epoch >= LAST_USABLE_EPOCH
    }

    /// Returns the state after an InitProducerId that bumps the epoch, which fences the previous one. If
    /// `is_same_producer`, the old epoch is remembered so that the producer can retry after a lost response.
    pub(crate) fn with_bumped_epoch(
        &self,
        timeout_ms: i32,
        is_same_producer: bool,
        wall_ms: i64,
    ) -> Transaction {
        let last = if is_same_producer { self.producer_epoch } else { NO_EPOCH };
        self.reinitialized(self.producer_id, self.producer_epoch + 1, last, timeout_ms, wall_ms)
    }

    /// Returns the state after an InitProducerId that assigns a new producer ID because the epochs of the old
    /// one are exhausted.
    pub(crate) fn with_producer_id(
        &self,
        producer_id: i64,
        timeout_ms: i32,
        is_same_producer: bool,
        wall_ms: i64,
    ) -> Transaction {
        let last = if is_same_producer { self.producer_epoch } else { NO_EPOCH };
        self.reinitialized(producer_id, 0, last, timeout_ms, wall_ms)
    }

    /// Returns the state after a retried InitProducerId. The producer ID and epoch do not change.
    pub(crate) fn with_init_retried(&self, timeout_ms: i32, wall_ms: i64) -> Transaction {
        let previous = self.previous_producer_id;
        let again = self.reinitialized(
            self.producer_id,
            self.producer_epoch,
            self.last_producer_epoch,
            timeout_ms,
            wall_ms,
        );
        // Keep the previous producer ID, so that further retries are recognized too.
        Transaction { previous_producer_id: previous, ..again }
    }

    fn reinitialized(
        &self,
        producer_id: i64,
        producer_epoch: i16,
        last_producer_epoch: i16,
        timeout_ms: i32,
        wall_ms: i64,
    ) -> Transaction {
        Transaction {
            producer_id,
            previous_producer_id: self.producer_id,
            next_producer_id: NO_PRODUCER_ID,
            producer_epoch,
            last_producer_epoch,
            timeout_ms,
            status: TransactionStatus::Empty,
            partitions: Partitions::new(),
            started_ms: NO_TIMESTAMP,
            updated_ms: self.monotonic_timestamp(wall_ms),
            version: self.version,
        }
    }

    /// Returns the state with `added` in the transaction. Opens a new transaction if none is ongoing.
    pub(crate) fn with_added_partitions(&self, added: Partitions, version: i16, wall_ms: i64) -> Transaction {
        let (mut partitions, started_ms) = match self.status {
            TransactionStatus::Ongoing => (self.partitions.clone(), self.started_ms),
            _ => (Partitions::new(), self.monotonic_timestamp(wall_ms)),
        };
        partitions.extend(added);
        Transaction {
            previous_producer_id: self.producer_id,
            status: TransactionStatus::Ongoing,
            partitions,
            started_ms,
            updated_ms: self.monotonic_timestamp(wall_ms),
            version,
            ..self.clone()
        }
    }

    /// Returns the `PrepareCommit` or `PrepareAbort` state. From transaction version 2 on, this bumps the
    /// epoch. `next_producer_id` is the ID to switch to on completion if the epochs are exhausted, and -1
    /// otherwise.
    pub(crate) fn to_prepared(
        &self,
        commit: bool,
        version: i16,
        next_producer_id: i64,
        wall_ms: i64,
    ) -> Transaction {
        let bumps_epoch = version >= TRANSACTION_VERSION_2;
        let is_ongoing = self.status == TransactionStatus::Ongoing;
        Transaction {
            previous_producer_id: self.producer_id,
            next_producer_id,
            producer_epoch: if bumps_epoch {
                self.producer_epoch.saturating_add(1)
            } else {
                self.producer_epoch
            },
            last_producer_epoch: if bumps_epoch { self.producer_epoch } else { self.last_producer_epoch },
            status: if commit { TransactionStatus::PrepareCommit } else { TransactionStatus::PrepareAbort },
            partitions: if is_ongoing { self.partitions.clone() } else { Partitions::new() },
            started_ms: if is_ongoing { self.started_ms } else { self.monotonic_timestamp(wall_ms) },
            updated_ms: self.monotonic_timestamp(wall_ms),
            version,
            ..self.clone()
        }
    }

    /// Returns the `PrepareAbort` state after a transaction timeout. The epoch is bumped for every
    /// transaction version, so that the producer notices the abort. The producer can recover with
    /// InitProducerId (KIP-588).
    pub(crate) fn aborted_by_timeout(&self, wall_ms: i64) -> Transaction {
        self.to_prepared(false, TRANSACTION_VERSION_2, NO_PRODUCER_ID, wall_ms)
    }

    /// Returns the `PrepareAbort` state when InitProducerId finds an open transaction. Unlike after a
    /// timeout, the old epoch cannot be used to recover.
    pub(crate) fn aborted_by_fencing(&self, wall_ms: i64) -> Transaction {
        Transaction { last_producer_epoch: NO_EPOCH, ..self.aborted_by_timeout(wall_ms) }
    }

    /// Returns the `CompleteCommit` or `CompleteAbort` state, after all markers are written. Switches to
    /// `next_producer_id` if it is set.
    pub(crate) fn to_completed(&self, wall_ms: i64) -> Transaction {
        let (producer_id, producer_epoch) = match self.next_producer_id {
            NO_PRODUCER_ID => (self.producer_id, self.producer_epoch),
            next => (next, 0),
        };
        Transaction {
            producer_id,
            previous_producer_id: self.producer_id,
            next_producer_id: NO_PRODUCER_ID,
            producer_epoch,
            status: match self.status {
                TransactionStatus::PrepareCommit => TransactionStatus::CompleteCommit,
                _ => TransactionStatus::CompleteAbort,
            },
            partitions: Partitions::new(),
            updated_ms: self.monotonic_timestamp(wall_ms),
            ..self.clone()
        }
    }

    /// Returns the same completed transaction under a new producer ID, for a producer that would otherwise
    /// receive the epoch that is reserved for fencing.
    pub(crate) fn with_rotated_producer_id(&self, producer_id: i64, wall_ms: i64) -> Transaction {
        Transaction {
            producer_id,
            previous_producer_id: self.producer_id,
            producer_epoch: 0,
            last_producer_epoch: LAST_USABLE_EPOCH,
            updated_ms: self.monotonic_timestamp(wall_ms),
            ..self.clone()
        }
    }

    /// Returns `wall_ms`, but no less than the last update time, in case the wall clock was set back.
    fn monotonic_timestamp(&self, wall_ms: i64) -> i64 {
        wall_ms.max(self.updated_ms)
    }
}
