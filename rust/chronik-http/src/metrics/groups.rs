//! Metrics for the members and the lag of the groups that a node coordinates.

use super::exposition::{Exposition, Metric};
use crate::context::RequestContext;
use crate::groups::{self, total_lag};
use crate::limits;

const MEMBERS: Metric = ("kafka_consumergroup_members", "Number of members in a group.");
const GROUP_LAG: Metric =
    ("chronik_group_lag_records", "Lag of a group in records, summed over all partitions.");
const TOPIC_LAG: Metric =
    ("kafka_consumergroup_lag_sum", "Lag of a group in records, summed over one topic.");
const LAG: Metric = ("kafka_consumergroup_lag", "Lag of a group in records for one partition.");
const OFFSET: Metric =
    ("kafka_consumergroup_current_offset", "Committed offset of a group for one partition.");

pub(super) async fn write(out: &mut Exposition, context: &RequestContext<'_>) {
    // Listing fails while a coordinator is changing. The group series then have a gap, but the rest of the
    // scrape is still valid.
    let Ok(mut groups) = groups::list(context, context.node_id()).await else { return };
    let group_count = groups.len();
    groups.retain(|group| group.name.len() <= limits::LABEL_BYTES_MAX);
    groups.truncate(limits::GROUP_SERIES_MAX);
    out.add_omitted_count("groups", group_count - groups.len());
    groups::fill_in_details(context, &mut groups).await;
    let (mut topics, mut offsets) = (0, 0);
    for group in &groups {
        let name = ("consumergroup", group.name.as_str());
        if let Some(members) = &group.members {
            out.add_with_labels(MEMBERS, &[name], &members.len());
        }
        if let Some(lag) = group.lag() {
            out.add_with_labels(GROUP_LAG, &[name], &lag);
        }
        let group_offsets = group.offsets.as_deref().unwrap_or_default();
        for topic_offsets in group_offsets
            .chunk_by(|left, right| left.topic == right.topic)
            .take(limits::GROUP_SERIES_MAX - topics)
        {
            topics += 1;
            if let Some(lag) = total_lag(topic_offsets) {
                out.add_with_labels(TOPIC_LAG, &[name, ("topic", &topic_offsets[0].topic)], &lag);
            }
        }
        for committed in group_offsets.iter().take(limits::GROUP_SERIES_MAX.saturating_sub(offsets)) {
            let labels = [name, ("topic", &committed.topic), ("partition", &committed.partition.to_string())];
            out.add_with_labels(OFFSET, &labels, &committed.offset);
            if let Some(lag) = committed.lag {
                out.add_with_labels(LAG, &labels, &lag);
            }
        }
        offsets += group_offsets.len();
    }
    out.add_omitted_count("offsets", offsets.saturating_sub(limits::GROUP_SERIES_MAX));
}
