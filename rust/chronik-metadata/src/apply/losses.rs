//! Applies the commands that record and settle losses. The `losses` module explains them.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_wire::types::PartitionKey;

use crate::image::MetaImage;
use crate::losses::{LogEnds, Loss};
use crate::reply::ReplyBody;

/// The topics whose coordinators store positions in other partitions.
const POSITION_TOPICS: [&str; 2] = ["__consumer_offsets", "__share_group_state"];

/// A loss concerns all coordinators that store positions, and those whose own log has lost records.
pub(super) fn record(image: &mut MetaImage, ends: &LogEnds) -> ReplyBody {
    let mut waiting = BTreeSet::new();
    for topic in image.topics().filter(|topic| topic.is_internal()) {
        let has_positions = POSITION_TOPICS.contains(&&*topic.name);
        let keys = topic.keyed_partitions().map(|(key, _)| key);
        waiting.extend(keys.filter(|key| has_positions || ends.contains_key(key)));
    }
    if waiting.contains(&PartitionKey::SCHEMAS) {
        // This raises `recovery_count`, from which a context that the registry has lost takes its first id.
        image.skip_lost_producer_ids();
    }
    Arc::make_mut(&mut image.losses).add(Loss { ends: Arc::new(ends.clone()), waiting });
    ReplyBody::Done
}

pub(super) fn settle(image: &mut MetaImage, coordinator: PartitionKey, count: u64) -> ReplyBody {
    Arc::make_mut(&mut image.losses).settle(coordinator, count);
    ReplyBody::Done
}
