//! How far groups have read.

use std::collections::BTreeMap;

use chronik_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use chronik_wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use chronik_wire::types::NodeId;

use super::group::Committed;
use crate::context::RequestContext;
use crate::response::HttpError;

/// The last version that names topics.
const OFFSET_FETCH_VERSION: i16 = 9;
/// The first version that knows the lag.
const SHARE_OFFSETS_VERSION: i16 = 1;

/// The offsets of groups of one type at one coordinator, by group.
pub(super) async fn of(
    context: &RequestContext<'_>,
    node: NodeId,
    kind: &str,
    names: Vec<String>,
) -> Result<BTreeMap<String, Vec<Committed>>, HttpError> {
    let mut found: BTreeMap<String, Vec<Committed>> = BTreeMap::new();
    let committed = |topic: &str, partition, offset, lag: i64| {
        let lag = Some(lag).filter(|lag| *lag >= 0);
        (offset >= 0).then(|| Committed { topic: topic.to_owned(), partition, offset, end: None, lag })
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
                for one in topic.partitions.iter().filter(|one| !one.error_code.is_error()) {
                    offsets.extend(committed(
                        &topic.topic_name,
                        one.partition_index,
                        one.start_offset,
                        one.lag,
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
            for one in &topic.partitions {
                offsets.extend(committed(&topic.name, one.partition_index, one.committed_offset, -1));
            }
        }
    }
    Ok(found)
}
