//! Counts the limits that a request's result reveals. The state machines that enforce them have no access to the node.

use chronik_replica::ReachedLimits;
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;

use crate::state::connection::{CloseReason, Connection};

/// Records the limit, if any, for which a request failed. `result` holds the first error code of its response.
pub(crate) fn record(
    limits: &ReachedLimits,
    connection: &Connection,
    api: ApiKey,
    result: Result<ErrorCode, &CloseReason>,
) {
    let (limit, cause) = match result {
        Err(CloseReason::TooManyItems(cause)) => ("request_items", *cause),
        Ok(ErrorCode::GROUP_MAX_SIZE_REACHED) => (
            "groups",
            "the group or its coordinator is full; raise the group's maximum size, or delete groups",
        ),
        Ok(ErrorCode::INVALID_COMMIT_OFFSET_SIZE) => {
            ("offsets", "the group or its coordinator has too many offsets; delete unused groups or offsets")
        }
        Ok(ErrorCode::SHARE_SESSION_LIMIT_REACHED) => {
            ("share_sessions", "the node has too many share sessions; run fewer share consumers")
        }
        Ok(ErrorCode::POLICY_VIOLATION) => match api {
            // These use the code for rules that are not limits.
            ApiKey::DeleteRecords | ApiKey::ElectLeaders => return,
            ApiKey::InitProducerId
            | ApiKey::AddPartitionsToTxn
            | ApiKey::AddOffsetsToTxn
            | ApiKey::Produce
            | ApiKey::TxnOffsetCommit => {
                ("transactions", "the transaction or its coordinator is full; use fewer partitions or ids")
            }
            _ => (
                "metadata",
                "the request or the cluster's metadata is too large; the response names the limit",
            ),
        },
        _ => return,
    };
    limits.record(limit, format_args!("rejected {api} from {}: {cause}", connection.peer));
}
