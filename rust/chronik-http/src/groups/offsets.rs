//! Retrieves the committed offsets of groups, or the start offsets of share groups.

use std::collections::BTreeMap;

use chronik_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use chronik_wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use chronik_wire::types::NodeId;

use super::group::Progress;
use crate::context::RequestContext;
use crate::response::HttpError;

/// The last OffsetFetch version that identifies topics by name.
const OFFSET_FETCH_VERSION: i16 = 9;
/// The first DescribeShareGroupOffsets version that reports the lag.
const SHARE_OFFSETS_VERSION: i16 = 1;

/// Returns the offsets of groups that have the same type and coordinator, by group id. Groups with an error
/// are omitted.
pub(super) async fn fetch_offsets(
    context: &RequestContext<'_>,
    node: NodeId,
    kind: &str,
    names: Vec<String>,
) -> Result<BTreeMap<String, Vec<Progress>>, HttpError> {
    let mut found: BTreeMap<String, Vec<Progress>> = BTreeMap::new();
    let committed = |topic: &str, partition, offset, lag: i64| {
        let lag = Some(lag).filter(|lag| *lag >= 0);
        (offset >= 0).then(|| Progress {
            topic: topic.to_owned(),
            partition,
            committed: Some(offset),
            end: None,
            lag,
        })
    };
    if kind == "share" {
        let groups = names
            .into_iter()
            .map(|group_id| DescribeShareGroupOffsetsRequestGroup { group_id, topics: None });
        let request = DescribeShareGroupOffsetsRequest { groups: groups.collect() };
        let response = context.send_request(node, SHARE_OFFSETS_VERSION, &request).await?;
        for group in response.groups.into_iter().filter(|group| !group.error_code.is_error()) {
            let offsets = found.entry(group.group_id).or_default();
            for topic in &group.topics {
                for entry in topic.partitions.iter().filter(|entry| !entry.error_code.is_error()) {
                    offsets.extend(committed(
                        &topic.topic_name,
                        entry.partition_index,
                        entry.start_offset,
                        entry.lag,
                    ));
                }
            }
        }
        return Ok(found);
    }
    let groups = names.into_iter().map(|group_id| OffsetFetchRequestGroup { group_id, ..Default::default() });
    let request = OffsetFetchRequest { groups: groups.collect(), ..OffsetFetchRequest::default() };
    let response = context.send_request(node, OFFSET_FETCH_VERSION, &request).await?;
    for group in response.groups.into_iter().filter(|group| !group.error_code.is_error()) {
        let offsets = found.entry(group.group_id).or_default();
        for topic in &group.topics {
            for entry in &topic.partitions {
                offsets.extend(committed(&topic.name, entry.partition_index, entry.committed_offset, -1));
            }
        }
    }
    Ok(found)
}
