//! Metrics for the members and the lag of the groups that a node coordinates.

use tokio::time::{Instant, timeout_at};

use super::exposition::{Exposition, Metric};
use crate::context::RequestContext;
use crate::groups::{self, Group};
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
    // Computing the lag requires requests to other nodes. An unresponsive node must not make the whole scrape time out.
    let deadline = Instant::now() + limits::LAG_TIMEOUT;
    // Listing fails while a coordinator is changing. The group series then have a gap, but the rest of the
    // scrape is still valid.
    let Ok(Ok(mut groups)) = timeout_at(deadline, groups::list(context, context.node_id())).await else {
        return;
    };
    let group_count = groups.len();
    groups.retain(|group| group.name.len() <= limits::LABEL_BYTES_MAX);
    // Abandoned groups must use up neither the series nor the time of those with members.
    let is_empty = |group: &Group| group.state == "Empty";
    groups.sort_by_key(is_empty);
    groups.truncate(limits::GROUP_SERIES_MAX);
    for class in groups.chunk_by_mut(|left, right| is_empty(left) == is_empty(right)) {
        let _ = timeout_at(deadline, groups::fill_in_details(context, class)).await;
    }
    let described = groups.iter().filter(|group| group.members.is_some()).count();
    out.add_omitted_count("groups", group_count - described);
    let (mut topics, mut offsets) = (0, 0);
    for group in &groups {
        let name = ("consumergroup", group.name.as_str());
        if let Some(members) = &group.members {
            out.add_with_labels(MEMBERS, &[name], &members.len());
        }
        if let Some(lag) = group.lag() {
            out.add_with_labels(GROUP_LAG, &[name], &lag);
        }
        let group_offsets = group.progress.as_deref().unwrap_or_default();
        for topic_offsets in group_offsets
            .chunk_by(|left, right| left.topic == right.topic)
            .take(limits::GROUP_SERIES_MAX - topics)
        {
            topics += 1;
            if let Some(lag) = group.lag_in(topic_offsets) {
                out.add_with_labels(TOPIC_LAG, &[name, ("topic", &topic_offsets[0].topic)], &lag);
            }
        }
        for progress in group_offsets.iter().take(limits::GROUP_SERIES_MAX.saturating_sub(offsets)) {
            let labels = [name, ("topic", &progress.topic), ("partition", &progress.partition.to_string())];
            if let Some(committed) = progress.committed {
                out.add_with_labels(OFFSET, &labels, &committed);
            }
            if let Some(lag) = progress.lag {
                out.add_with_labels(LAG, &labels, &lag);
            }
        }
        offsets += group_offsets.len();
    }
    out.add_omitted_count("offsets", offsets.saturating_sub(limits::GROUP_SERIES_MAX));
}
