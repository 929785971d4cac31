//! Streams the records of a large fetch: the connection reads, verifies and sends one chunk at a time. A chunk stays in the
//! CPU cache, the response holds little memory, and the shard serves other clients between chunks.
//!
//! 1. If a size limit ends a partition's read, the log's index tells its size (see `ReadPlan` in `chronik_log`). The handler
//!    reads only the first batch, and the response has a gap for the others.
//! 2. The connection sends the response up to the gap, and calls [`continue_response`] whenever it has sent a chunk.
//! 3. A read fails if it finds corruption, or after a deletion or an election. The response has already announced its
//!    size, so a truncated batch fills the gap. The client discards that batch, and its next fetch gets the records or the error.
//!
//! The records of a gap are committed, and a response with a gap never reaches the end of the log. The reads therefore need
//! no gate. The first batch guarantees that the client makes progress.

use chronik_replica::Host;

use crate::api::fetch::replica_steps::end_offset_of;
use crate::api::parts::BrokerParts;
use crate::state::response_stream::{ResponseStream, UnreadRecords};

/// Returns the next chunks of the response.
pub(crate) async fn continue_response(broker: &BrokerParts, stream: &ResponseStream) -> Vec<bytes::Bytes> {
    let mut batches = Vec::new();
    if let Some(UnreadRecords { key, leader_epoch, from, end, .. }) = stream.next_read() {
        // A write that is in flight needs a disk thread, which may be waiting for this core.
        broker.runtime.yield_cpu();
        let chunk_bytes = stream.chunk_bytes;
        let read = move |host: &mut Host| {
            // An unclean election can replace the records, which the client detects only between two fetches.
            host.view(key).ok().filter(|view| view.leader_epoch == leader_epoch)?;
            host.read(key, from, end, chunk_bytes, true).ok()
        };
        batches = broker.logs.read(key, read).await.ok().flatten().unwrap_or_default();
        broker.node.topic_traffic.count_fetched(key.topic, &batches);
    }
    let next_offset = end_offset_of(&batches);
    stream.advance(batches, next_offset)
}
