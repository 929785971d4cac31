//! Members and lag of the groups that a node coordinates.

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
    // Between two coordinators there is a gap in the series, and the rest of the scrape is still good.
    let Ok(mut groups) = groups::list(context, context.id()).await else { return };
    let all = groups.len();
    groups.retain(|group| group.name.len() <= limits::LABEL_BYTES_MAX);
    groups.truncate(limits::GROUP_SERIES_MAX);
    out.left_out("groups", all - groups.len());
    groups::describe(context, &mut groups).await;
    let (mut topics, mut offsets) = (0, 0);
    for group in &groups {
        let name = ("consumergroup", group.name.as_str());
        if let Some(members) = &group.members {
            out.add_with(MEMBERS, &[name], &members.len());
        }
        if let Some(lag) = group.lag() {
            out.add_with(GROUP_LAG, &[name], &lag);
        }
        let own = group.offsets.as_deref().unwrap_or_default();
        for of_topic in
            own.chunk_by(|one, other| one.topic == other.topic).take(limits::GROUP_SERIES_MAX - topics)
        {
            topics += 1;
            if let Some(lag) = total_lag(of_topic) {
                out.add_with(TOPIC_LAG, &[name, ("topic", &of_topic[0].topic)], &lag);
            }
        }
        for committed in own.iter().take(limits::GROUP_SERIES_MAX.saturating_sub(offsets)) {
            let labels = [name, ("topic", &committed.topic), ("partition", &committed.partition.to_string())];
            out.add_with(OFFSET, &labels, &committed.offset);
            if let Some(lag) = committed.lag {
                out.add_with(LAG, &labels, &lag);
            }
        }
        offsets += own.len();
    }
    out.left_out("offsets", offsets.saturating_sub(limits::GROUP_SERIES_MAX));
}
