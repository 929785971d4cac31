//! The keys and values of the records in `__share_group_state`, which store the state of each share partition
//! in Kafka's format.
//!
//! A key is prefixed with a 16-bit record type and a value with a 16-bit version; the prefixes are not part
//! of these structures. Each key has a single layout, declared as version 0.

use super::read_share_group_state::StateBatch;
use crate::codec::NEVER;
use crate::types::TopicId;

message! {
    /// Key of a share partition's snapshot (record type 0) or update (record type 1).
    pub struct ShareStateKey [0..=0, flexible NEVER..] {
        group_id: String [0..],
        topic_id: TopicId [0..],
        partition: i32 [0..],
    }

    /// The complete state of a share partition.
    pub struct ShareSnapshotValue [0..=0, flexible 0..] {
        /// Increases with each snapshot of this share partition.
        snapshot_epoch: i32 [0..],
        /// Increases when the state is reinitialized, for example by a reset of the start offset.
        state_epoch: i32 [0..],
        /// The epoch of the last partition leader that wrote the state.
        leader_epoch: i32 [0..],
        /// The share-partition start offset, or -1 if it is not set.
        start_offset: i64 [0..],
        /// The number of acknowledged or archived records from the start offset on, or -1 if unknown.
        delivery_complete_count: i32 [0.., tag 0] = -1,
        /// When the state was created, in milliseconds since the Unix epoch.
        create_timestamp: i64 [0..],
        /// When this snapshot was written, in milliseconds since the Unix epoch.
        write_timestamp: i64 [0..],
        /// The delivery state of the records from the start offset on. Records that are not listed are
        /// available.
        state_batches: Vec<StateBatch> [0..],
    }

    /// An incremental change to the state of a share partition.
    pub struct ShareUpdateValue [0..=0, flexible 0..] {
        /// The epoch of the snapshot that this update applies to.
        snapshot_epoch: i32 [0..],
        /// The epoch of the partition leader that wrote the update.
        leader_epoch: i32 [0..],
        /// The share-partition start offset, or -1 if unchanged.
        start_offset: i64 [0..],
        /// The number of acknowledged or archived records from the start offset on, or -1 if unknown.
        delivery_complete_count: i32 [0.., tag 0] = -1,
        /// The ranges whose state has changed.
        state_batches: Vec<StateBatch> [0..],
    }
}
