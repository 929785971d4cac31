//! WriteTxnMarkers (key 27), versions 1-2.
//!
//! Writes transaction markers to partitions that this node leads, and responds once they are committed.
//! Transaction coordinators send this request, and administrators use it to abort a hanging transaction.
//!
//! Partitions fail independently. A duplicate marker succeeds without being written again. An outdated
//! producer epoch gets INVALID_PRODUCER_EPOCH, and an outdated coordinator epoch gets
//! TRANSACTION_COORDINATOR_FENCED.
//!
//! Version 2 adds the transaction version (KIP-890).
//!
//! Tests: tests/transactions.rs.

use chronik_replica::EndMarker;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

use super::{Context, HandlerResult};
use crate::api::produce::markers::{bumps_epoch, write_marker};
use crate::limits;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::state::connection::CloseReason;

pub(crate) async fn handle(
    context: Context,
    request: WriteTxnMarkersRequest,
) -> HandlerResult<WriteTxnMarkersResponse> {
    let (partitions, markers) = flatten_markers(&context, &request);
    if partitions.len() > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in WriteTxnMarkers request"));
    }
    let broker = &context.broker;
    let deadline_ms = context.arrived_ms + limits::MARKER_WAIT_MS_MAX;
    // Start all writes before awaiting any, so that they proceed concurrently.
    let started = broker.lookup.resolve_partitions(deadline_ms, &partitions, |index, _, target| {
        let marker = *markers.get(index)?;
        Some(write_marker(&context, target.key, marker, deadline_ms))
    });
    let mut codes = Vec::with_capacity(partitions.len());
    for started in started.await {
        codes.push(match started {
            Ok(Some(writing)) => writing.await,
            Ok(None) => ErrorCode::UNKNOWN_SERVER_ERROR,
            Err(PartitionLookupError::Unknown(code)) => code,
            Err(PartitionLookupError::Unconfirmed) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        });
    }
    Ok(Some(build_response(request, codes.into_iter())))
}

/// Returns every partition of the request and its marker, as two parallel lists.
fn flatten_markers(
    context: &Context,
    request: &WriteTxnMarkersRequest,
) -> (Vec<(TopicNameOrId, i32)>, Vec<EndMarker>) {
    let timestamp_ms = context.broker.runtime.wall_ms();
    let (mut partitions, mut markers) = (Vec::new(), Vec::new());
    for marker in &request.markers {
        let end = to_end_marker(marker, timestamp_ms);
        for topic in &marker.topics {
            for partition in &topic.partition_indexes {
                partitions.push((TopicNameOrId::Name(topic.name.clone()), *partition));
                markers.push(end);
            }
        }
    }
    (partitions, markers)
}

fn to_end_marker(marker: &WritableTxnMarker, timestamp_ms: i64) -> EndMarker {
    EndMarker {
        producer: marker.producer_id,
        epoch: marker.producer_epoch,
        commit: marker.transaction_result,
        coordinator_epoch: marker.coordinator_epoch,
        bumps_epoch: bumps_epoch(marker.transaction_version),
        timestamp_ms,
    }
}

fn build_response(
    request: WriteTxnMarkersRequest,
    mut codes: impl Iterator<Item = ErrorCode>,
) -> WriteTxnMarkersResponse {
    let mut partition = |index| WritableTxnMarkerPartitionResult {
        partition_index: index,
        error_code: codes.next().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR),
    };
    let mut markers = Vec::with_capacity(request.markers.len());
    for marker in request.markers {
        let mut topics = Vec::with_capacity(marker.topics.len());
        for topic in marker.topics {
            let partitions = topic.partition_indexes.into_iter().map(&mut partition).collect();
            topics.push(WritableTxnMarkerTopicResult { name: topic.name, partitions });
        }
        markers.push(WritableTxnMarkerResult { producer_id: marker.producer_id, topics });
    }
    WriteTxnMarkersResponse { markers }
}
