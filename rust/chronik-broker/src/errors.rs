//! The one place where inner errors become Kafka error codes: one function per family of requests.

use crate::internal_rpc::controller::ControllerError;
use crate::release::Release;
use chronik_metadata::ItemError;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{AppendError, GateErrorKind, Index, ReadError, ReadView, ReplicaError};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::LeaderEpoch;

/// The error message of a node that cannot confirm with the controller that its metadata is current.
pub(crate) const METADATA_UNCONFIRMED: &str =
    "This broker cannot confirm that its metadata is current. Retry with another broker.";

/// First Fetch version whose clients know OFFSET_NOT_AVAILABLE.
const FETCH_KNOWS_OFFSET_NOT_AVAILABLE: i16 = 11;
/// First Produce version whose clients know TRANSACTION_ABORTABLE.
const PRODUCE_KNOWS_TRANSACTION_ABORTABLE: i16 = 11;
/// First Produce version that adds partitions to its transaction by itself (KIP-890).
pub(crate) const PRODUCE_ADDS_PARTITIONS: i16 = 12;
/// First ListOffsets version whose clients know OFFSET_NOT_AVAILABLE.
const LIST_OFFSETS_KNOWS_OFFSET_NOT_AVAILABLE: i16 = 5;

/// Replaces an error code that a request's version predates with the one that clients of that version handle. They
/// treat an unknown code as fatal, even where the cause is transient.
pub(crate) fn for_version(code: ErrorCode, api: ApiKey, version: i16) -> ErrorCode {
    match (code, api, version) {
        (ErrorCode::KAFKA_STORAGE_ERROR, ApiKey::Produce, ..=3)
        | (ErrorCode::KAFKA_STORAGE_ERROR, ApiKey::Fetch, ..=5)
        // OFFSET_NOT_AVAILABLE (KIP-207) is newer than version 2.
        | (ErrorCode::OFFSET_NOT_AVAILABLE, ApiKey::OffsetForLeaderEpoch, ..=2) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        // Java producers before 2.0 know this code but do not retry it (KAFKA-7296).
        (ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ApiKey::TxnOffsetCommit, ..=1) => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        (ErrorCode::TRANSACTION_ABORTABLE, ApiKey::TxnOffsetCommit, ..=3) => ErrorCode::INVALID_TXN_STATE,
        _ => code,
    }
}

/// Replaces an error code that a release does not have. Kafka reported invalid records as CORRUPT_MESSAGE until 2.4
/// (KIP-467); later releases use INVALID_RECORD for every version of Produce.
pub(crate) fn for_release(code: ErrorCode, release: Release) -> ErrorCode {
    if code == ErrorCode::INVALID_RECORD && release < Release(2, 4) {
        ErrorCode::CORRUPT_MESSAGE
    } else {
        code
    }
}

/// A gate that a Fetch could not pass. Up to version 10 every failure is 6: refresh the metadata.
pub(crate) fn from_fetch_gate_error(kind: GateErrorKind, version: i16) -> ErrorCode {
    match kind {
        GateErrorKind::Stopped => ErrorCode::KAFKA_STORAGE_ERROR,
        GateErrorKind::Behind if version >= FETCH_KNOWS_OFFSET_NOT_AVAILABLE => {
            ErrorCode::OFFSET_NOT_AVAILABLE
        }
        GateErrorKind::Behind | GateErrorKind::NoLeader | GateErrorKind::Removed => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
    }
}

/// A gate that ListOffsets could not pass: OFFSET_NOT_AVAILABLE from version 5, LEADER_NOT_AVAILABLE below, as Kafka
/// does.
pub(crate) fn from_list_offsets_gate_error(kind: GateErrorKind, version: i16) -> ErrorCode {
    match kind {
        GateErrorKind::Stopped => ErrorCode::KAFKA_STORAGE_ERROR,
        GateErrorKind::Removed => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        GateErrorKind::Behind | GateErrorKind::NoLeader
            if version >= LIST_OFFSETS_KNOWS_OFFSET_NOT_AVAILABLE =>
        {
            ErrorCode::OFFSET_NOT_AVAILABLE
        }
        GateErrorKind::Behind | GateErrorKind::NoLeader => ErrorCode::LEADER_NOT_AVAILABLE,
    }
}

/// What was true of the replica that passed a gate must be true of the one that answers: a node that leaves a group and
/// joins it again has another one in its place, which begins with nothing.
pub(crate) fn check_gate_pass(pass: Index, view: &ReadView) -> Result<(), ErrorCode> {
    // These bugs let readers pass too early, which would be made good here.
    let is_early_pass_mutant =
        is_injected(Mutant::ApplyNotAwaited) || is_injected(Mutant::CommittedNotApplied);
    if view.applied < pass && !is_early_pass_mutant { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) } else { Ok(()) }
}

/// A gate that OffsetForLeaderEpoch could not pass.
pub(crate) fn from_leader_epoch_gate_error(kind: GateErrorKind) -> ErrorCode {
    match kind {
        GateErrorKind::Stopped => ErrorCode::KAFKA_STORAGE_ERROR,
        GateErrorKind::Removed => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        GateErrorKind::Behind | GateErrorKind::NoLeader => ErrorCode::OFFSET_NOT_AVAILABLE,
    }
}

/// A gate that DescribeProducers could not pass: what the replica has may be old.
pub(crate) fn from_describe_producers_gate_error(kind: GateErrorKind) -> ErrorCode {
    match kind {
        GateErrorKind::Stopped => ErrorCode::KAFKA_STORAGE_ERROR,
        GateErrorKind::Removed | GateErrorKind::Behind | GateErrorKind::NoLeader => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
    }
}

/// What a transaction's coordinator objected to, as a Produce of this version says it. Where the coordinator could not
/// answer, the batch is to be repeated as it is: clients do so on 19, and ask for no metadata in vain.
pub(crate) fn from_verification_error(code: ErrorCode, version: i16) -> ErrorCode {
    match code {
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::NOT_COORDINATOR
        | ErrorCode::NETWORK_EXCEPTION
        | ErrorCode::REQUEST_TIMED_OUT => ErrorCode::NOT_ENOUGH_REPLICAS,
        ErrorCode::CONCURRENT_TRANSACTIONS if version < PRODUCE_ADDS_PARTITIONS => {
            ErrorCode::NOT_ENOUGH_REPLICAS
        }
        ErrorCode::TRANSACTION_ABORTABLE if version < PRODUCE_KNOWS_TRANSACTION_ABORTABLE => {
            ErrorCode::INVALID_TXN_STATE
        }
        ErrorCode::PRODUCER_FENCED => ErrorCode::INVALID_PRODUCER_EPOCH,
        other => other,
    }
}

/// A replica that cannot be asked.
pub(crate) fn from_replica_error(error: &ReplicaError) -> ErrorCode {
    match error {
        ReplicaError::Stopped { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

/// Records that cannot be read although the range was checked: the bytes are damaged or the disk fails.
pub(crate) fn from_read_error(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::OutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
        ReadError::NotHosted { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        _ => ErrorCode::KAFKA_STORAGE_ERROR,
    }
}

/// A batch that was not appended, or whose fate is open. NOT_LEADER_OR_FOLLOWER only when nothing of it can ever
/// commit.
pub(crate) fn from_append_error(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::NotLeader { .. } | AppendError::NotHosted(_) | AppendError::Overloaded(_) => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
        AppendError::NotEnoughReplicas { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
        AppendError::NotEnoughReplicasAfterAppend => ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        AppendError::TimedOut => ErrorCode::REQUEST_TIMED_OUT,
        AppendError::Storage => ErrorCode::KAFKA_STORAGE_ERROR,
        AppendError::OutOfOrderSequence { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        AppendError::InvalidProducerEpoch { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        AppendError::CoordinatorFenced { .. } => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        AppendError::InvalidTransactionState { .. } => ErrorCode::INVALID_TXN_STATE,
        // Clients repeat the batch on this code without asking for metadata: then it is verified anew.
        AppendError::Unverified { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
        AppendError::InvalidBatch => ErrorCode::INVALID_RECORD,
    }
}

/// A command that the controller did not carry out, or whose fate is open.
pub(crate) fn from_controller_error(error: &ControllerError) -> ErrorCode {
    match error {
        // Every version of every request knows this code, and clients retry it. Only recent versions of three requests
        // know THROTTLING_QUOTA_EXCEEDED.
        ControllerError::TimedOut { .. } | ControllerError::Overloaded(_) => ErrorCode::REQUEST_TIMED_OUT,
        ControllerError::TooLarge(_) => ErrorCode::POLICY_VIOLATION,
        ControllerError::Rejected(error) => error.code,
    }
}

/// The same with its text, for answers that have one.
pub(crate) fn to_item_error(error: &ControllerError) -> ItemError {
    ItemError { code: from_controller_error(error), message: error.to_string() }
}

/// A client that names the leader's epoch is told when it lags (FENCED_LEADER_EPOCH) or is ahead of this replica
/// (UNKNOWN_LEADER_EPOCH).
pub(crate) fn check_leader_epoch(client_epoch: i32, replica_epoch: LeaderEpoch) -> Result<(), ErrorCode> {
    if client_epoch == LeaderEpoch::NONE.0 || client_epoch == replica_epoch.0 {
        Ok(())
    } else if client_epoch < replica_epoch.0 {
        Err(ErrorCode::FENCED_LEADER_EPOCH)
    } else {
        Err(ErrorCode::UNKNOWN_LEADER_EPOCH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_code_is_replaced_only_in_versions_that_predate_it() {
        for (code, api, first, older) in [
            (ErrorCode::KAFKA_STORAGE_ERROR, ApiKey::Produce, 4, ErrorCode::NOT_LEADER_OR_FOLLOWER),
            (ErrorCode::KAFKA_STORAGE_ERROR, ApiKey::Fetch, 6, ErrorCode::NOT_LEADER_OR_FOLLOWER),
            (
                ErrorCode::OFFSET_NOT_AVAILABLE,
                ApiKey::OffsetForLeaderEpoch,
                3,
                ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ),
            (
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                ApiKey::TxnOffsetCommit,
                2,
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ),
            (ErrorCode::TRANSACTION_ABORTABLE, ApiKey::TxnOffsetCommit, 4, ErrorCode::INVALID_TXN_STATE),
        ] {
            assert_eq!(for_version(code, api, first - 1), older, "{api}");
            assert_eq!(for_version(code, api, first), code, "{api}");
        }
    }

    #[test]
    fn an_overloaded_controller_client_reports_a_code_that_every_version_knows() {
        assert_eq!(from_controller_error(&ControllerError::Overloaded(1)), ErrorCode::REQUEST_TIMED_OUT);
    }
}
