//! Keeps the label in each replica's directory up to date, so that its topic can be recovered without the metadata log
//! (see `shard::metadata_repair`).

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_log::{Disk, LogError, label};
use chronik_metadata::{MetaImage, TopicLabel};
use chronik_wire::types::{PartitionKey, TopicId};

use super::Partitions;
use crate::limits;
use crate::shard::blocking;
use crate::shard::directory_names::directory_name;
use crate::state::hosts::Hosts;

impl Partitions {
    /// Removes some topics from `outdated`, and writes the labels of their replicas on this shard. The caller must not
    /// remove directories meanwhile.
    pub(super) async fn update_labels(&self, image: &MetaImage, outdated: &mut BTreeSet<TopicId>) {
        let (node, mut labels) = (self.config.node, Vec::new());
        while labels.len() < limits::LABELS_PER_TASK
            && let Some(id) = outdated.pop_first()
        {
            let replicas = image
                .topic_by_id(id)
                .into_iter()
                .flat_map(|topic| TopicLabel::of_replicas(image, topic, node));
            labels.extend(replicas.filter_map(|(partition, generation, label)| {
                let key = PartitionKey::new(id, partition);
                (Hosts::shard_of(key, self.config.shards) == self.shard)
                    .then(|| (directory_name(key, generation), label))
            }));
        }
        if labels.is_empty() {
            return;
        }
        let disk = Arc::clone(self.hosts.own_host().borrow().disk());
        let write_all = move || {
            {
                // One failure must not keep the other directories unlabelled.
                let results: Vec<_> =
                    labels.iter().map(|(dir, label)| write_if_changed(&*disk, dir, label)).collect();
                results.into_iter().find_map(Result::err)
            }
        };
        if let Some(Some(error)) = blocking::run(&*self.runtime, write_all).await {
            // The replicas report a full or failing disk themselves.
            tracing::debug!(node = node.0, %error, "cannot label a replica's directory; the next start retries");
        }
    }
}

fn write_if_changed(disk: &dyn Disk, dir: &str, new: &TopicLabel) -> Result<(), LogError> {
    let stored = label::read(disk, dir)?.and_then(|bytes| TopicLabel::decode(&bytes).ok());
    if stored.is_none_or(|stored| !stored.describes_same_state(new)) {
        label::write(disk, dir, &new.encode())?;
    }
    Ok(())
}
