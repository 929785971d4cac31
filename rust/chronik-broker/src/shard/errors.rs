//! Maps internal errors to Kafka error codes, with one function per kind of error or request.
//!
//! The table in docs/reference/kafka-apis.md lists the retriable codes with the reaction of each client.

use crate::shard::internal_rpc::controller::ControllerError;
use crate::state::release::Release;
use chronik_metadata::ItemError;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{AppendError, GateErrorKind, Index, ReadError, ReadView, ReplicaError};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::LeaderEpoch;

/// The error message of a node that cannot confirm with the controller that its metadata is current.
pub(crate) const METADATA_UNCONFIRMED: &str =
    "This broker cannot confirm that its metadata is current. Retry with another broker.";

/// The first Fetch version whose clients handle OFFSET_NOT_AVAILABLE.
const FETCH_KNOWS_OFFSET_NOT_AVAILABLE: i16 = 11;
/// The first Produce version whose clients handle TRANSACTION_ABORTABLE.
const PRODUCE_KNOWS_TRANSACTION_ABORTABLE: i16 = 11;
/// The first Produce version that implicitly adds partitions to its transaction (KIP-890).
pub(crate) const PRODUCE_ADDS_PARTITIONS: i16 = 12;
/// The first ListOffsets version whose clients handle OFFSET_NOT_AVAILABLE.
const LIST_OFFSETS_KNOWS_OFFSET_NOT_AVAILABLE: i16 = 5;

/// Replaces an error code that is newer than the request's version with the code that clients of that version
/// handle. Clients treat an unknown code as fatal, even if the cause is transient.
pub(crate) fn downgrade_for_version(code: ErrorCode, api: ApiKey, version: i16) -> ErrorCode {
    match (code, api, version) {
        (ErrorCode::KAFKA_STORAGE_ERROR, ApiKey::Produce, ..=3)
        | (ErrorCode::KAFKA_STORAGE_ERROR, ApiKey::Fetch, ..=5) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        // Java producers before 2.0 know this code but do not retry it (KAFKA-7296).
        (ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ApiKey::TxnOffsetCommit, ..=1) => {
            ErrorCode::COORDINATOR_NOT_AVAILABLE
        }
        (ErrorCode::TRANSACTION_ABORTABLE, ApiKey::TxnOffsetCommit, ..=3) => ErrorCode::INVALID_TXN_STATE,
        _ => code,
    }
}

/// Replaces an error code that the Kafka release which the node presents does not have. Kafka reported
/// invalid records as CORRUPT_MESSAGE until 2.4 (KIP-467); later releases use INVALID_RECORD for every
/// version of Produce.
pub(crate) fn downgrade_for_release(code: ErrorCode, release: Release) -> ErrorCode {
    if code == ErrorCode::INVALID_RECORD && release < Release(2, 4) {
        ErrorCode::CORRUPT_MESSAGE
    } else {
        code
    }
}

/// Where the client of a failed read should retry it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    Here,
    /// Another node leads the partition, and the client can reach it.
    Elsewhere,
}

/// Returns the error code for a read that failed at the read gate. NOT_LEADER_OR_FOLLOWER is the only retriable code after
/// which every client refreshes its metadata.
pub(crate) fn from_gate_error(kind: GateErrorKind, (api, version): (ApiKey, i16), retry: Retry) -> ErrorCode {
    use GateErrorKind::{Behind, NoLeader, Removed, Stopped};
    match (kind, api, version) {
        (Stopped, ..) => ErrorCode::KAFKA_STORAGE_ERROR,
        _ if retry == Retry::Elsewhere && !is_injected(Mutant::FormerLeaderKeepsClients) => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
        (Removed, ..) | (NoLeader, ApiKey::Fetch | ApiKey::ShareFetch, _) => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
        (Behind | NoLeader, ..) => try_again(api, version),
    }
}

/// Returns the code after which a client repeats its read at the same node, as far as its version has one (KIP-207).
pub(crate) fn try_again(api: ApiKey, version: i16) -> ErrorCode {
    match (api, version) {
        (ApiKey::Fetch, ..FETCH_KNOWS_OFFSET_NOT_AVAILABLE)
        | (ApiKey::OffsetForLeaderEpoch | ApiKey::DescribeProducers, _) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        (ApiKey::ListOffsets, ..LIST_OFFSETS_KNOWS_OFFSET_NOT_AVAILABLE) => ErrorCode::LEADER_NOT_AVAILABLE,
        _ => ErrorCode::OFFSET_NOT_AVAILABLE,
    }
}

/// Checks that the replica has applied the index at which the request passed the read gate. If the node left
/// the partition's Raft group and rejoined it in the meantime, a new, empty replica has replaced the one that
/// passed.
pub(crate) fn check_gate_index_applied(pass: Index, view: &ReadView) -> Result<(), ErrorCode> {
    // These mutants (injected bugs) let readers pass the gate too early. Skip the check for them, because it
    // would mask them.
    let is_early_pass_mutant =
        is_injected(Mutant::ApplyNotAwaited) || is_injected(Mutant::CommittedNotApplied);
    if view.applied < pass && !is_early_pass_mutant { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) } else { Ok(()) }
}

/// Maps an error from transaction verification to the code for a Produce response of this version. If the
/// coordinator was unavailable, the result is NOT_ENOUGH_REPLICAS, on which clients retry the batch without a
/// needless metadata refresh.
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

/// Returns the error code for a replica that is stopped or otherwise unavailable on this node.
pub(crate) fn from_replica_error(error: &ReplicaError) -> ErrorCode {
    match error {
        ReplicaError::Stopped { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

/// Returns the error code for a failed log read. Corruption and disk failures are KAFKA_STORAGE_ERROR.
pub(crate) fn from_read_error(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::OutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
        ReadError::NotHosted(_) | ReadError::NotCompacted(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        _ => ErrorCode::KAFKA_STORAGE_ERROR,
    }
}

/// Returns the error code for an append that failed or whose result is unknown. NOT_LEADER_OR_FOLLOWER is
/// used only if the batch can never commit.
pub(crate) fn from_append_error(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::NotLeader { .. }
        | AppendError::NotHosted(_)
        | AppendError::EarlierBatchFailed
        | AppendError::Overloaded(_)
        | AppendError::TooManyProducers(..) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        AppendError::NotEnoughReplicas { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
        AppendError::NotEnoughReplicasAfterAppend => ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        AppendError::TimedOut => ErrorCode::REQUEST_TIMED_OUT,
        AppendError::Storage => ErrorCode::KAFKA_STORAGE_ERROR,
        AppendError::OutOfOrderSequence { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        AppendError::InvalidProducerEpoch { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        AppendError::CoordinatorFenced { .. } => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        AppendError::InvalidTransactionState { .. } => ErrorCode::INVALID_TXN_STATE,
        // On this code clients retry the batch without refreshing their metadata, and the retry is verified
        // again.
        AppendError::Unverified { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
        AppendError::InvalidBatch => ErrorCode::INVALID_RECORD,
    }
}

/// Returns the error code for a controller command that failed or whose result is unknown.
pub(crate) fn from_controller_error(error: &ControllerError) -> ErrorCode {
    match error {
        // Every version of every request supports this code, and clients retry it. Only recent versions of
        // three requests support THROTTLING_QUOTA_EXCEEDED.
        ControllerError::TimedOut { .. } | ControllerError::Overloaded(_) => ErrorCode::REQUEST_TIMED_OUT,
        ControllerError::TooLarge(_) => ErrorCode::POLICY_VIOLATION,
        ControllerError::Rejected(error) => error.code,
    }
}

/// Converts a controller error to an error code and a message, for responses that carry both.
pub(crate) fn to_item_error(error: &ControllerError) -> ItemError {
    ItemError { code: from_controller_error(error), message: error.to_string() }
}

/// Validates the leader epoch in a request, unless the client sent none. Returns FENCED_LEADER_EPOCH if it is
/// older than the replica's epoch, and UNKNOWN_LEADER_EPOCH if it is newer.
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
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                ApiKey::TxnOffsetCommit,
                2,
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ),
            (ErrorCode::TRANSACTION_ABORTABLE, ApiKey::TxnOffsetCommit, 4, ErrorCode::INVALID_TXN_STATE),
        ] {
            assert_eq!(downgrade_for_version(code, api, first - 1), older, "{api}");
            assert_eq!(downgrade_for_version(code, api, first), code, "{api}");
        }
    }

    #[test]
    fn an_overloaded_controller_client_reports_a_code_that_every_version_knows() {
        assert_eq!(from_controller_error(&ControllerError::Overloaded(1)), ErrorCode::REQUEST_TIMED_OUT);
    }
}
