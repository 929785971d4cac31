//! Tells from a client's own responses whether one of them continues the read of a backlog. Only such a response may
//! leave partitions out, and it says nothing about them.

use std::collections::BTreeMap;

use chronik_history::{Isolation, Text};
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::NodeId;

use super::TopicPartition;
use super::requests::decode_visible_records;

/// Where the last result of each partition at each node ended, if a size limit cut it short.
#[derive(Default)]
pub(super) struct Backlogs(BTreeMap<(NodeId, Text), i64>);

impl Backlogs {
    /// Records the result of a fetch from `offset`, and returns whether it continues a read with records.
    pub(super) fn record(
        &mut self,
        (node, partition): (NodeId, &TopicPartition),
        offset: i64,
        isolation: Isolation,
        data: &PartitionData,
    ) -> bool {
        let end = match isolation {
            Isolation::ReadUncommitted => data.high_watermark,
            Isolation::ReadCommitted => data.last_stable_offset,
        };
        let Some(next) = decode_visible_records(data, offset).1.filter(|next| *next < end) else {
            return false;
        };
        self.0.insert((node, partition.key.clone()), next) == Some(offset)
    }
}
