//! Removes the data of topics that are deleted and of replicas that move away. Where that happened while this node was
//! down, it does so once it is certain that nobody misses the data.
//!
//! Certain means: this start of the node is registered and the metadata is applied up to there, so the image holds
//! every topic that existed then, and where its replicas are. A directory it has no replica for belongs to nobody. What
//! has no partition's name, and what a topic of the image could own, is never touched.

use std::sync::Arc;

use chronik_log::{DiskError, is_marked_diverged};
use chronik_metadata::MetaImage;
use chronik_wire::types::PartitionKey;

use super::opening::LogOpenQueue;
use super::reconcile::parse_directory_name;
use super::{Partitions, blocking};
use crate::hosts::Hosts;

impl Partitions {
    /// Removes the directories of the replicas that have just gone.
    pub(super) async fn remove_queued_directories(&self) {
        let directories = self.directories_to_remove.take();
        let Some(first) = directories.first().cloned() else { return };
        let replicas = directories.iter().filter_map(|directory| parse_directory_name(directory)).collect();
        if let Some(Err(error)) = self.remove_directories(directories).await {
            tracing::warn!(node = self.config.node.0, first, %error,
                "cannot delete the data of a partition that this node no longer hosts");
        }
        self.unregister(replicas).await;
    }

    /// All in one go and away from the shard: hundreds take a disk a while.
    async fn remove_directories(&self, directories: Vec<String>) -> Option<Result<(), DiskError>> {
        let disk = Arc::clone(self.hosts.own().borrow().disk());
        let node = self.config.node.0;
        let remove = move || {
            let mut removable = Vec::new();
            for directory in directories {
                if is_marked_diverged(&*disk, &directory)? {
                    tracing::warn!(
                        node,
                        directory,
                        "keeping the directory of a diverged replica; inspect it with `chronik-server dump`, then delete it"
                    );
                } else {
                    removable.push(directory);
                }
            }
            disk.remove_dirs(&removable)
        };
        blocking::run(&*self.runtime, remove).await
    }

    /// Removes what this shard is responsible for. The image must be of this start. A log that is being read is judged
    /// when that is done.
    pub(super) async fn remove_orphaned_data(&self, image: &MetaImage, open_queue: &LogOpenQueue) {
        let node = self.config.node;
        let unused = self.hosts.own().borrow().unused_directories();
        let mut directories = match unused {
            Ok(directories) => directories,
            Err(error) => {
                tracing::warn!(node = node.0, %error, "cannot scan for the data of deleted topics");
                return;
            }
        };
        let is_orphaned = |(key, generation): &(PartitionKey, u32)| {
            // A partition that has moved away leaves its data behind on a node that was down, and one that came back
            // since is another member.
            let local_member = image.assignment(*key).and_then(|assignment| assignment.member(node));
            *key != PartitionKey::META
                && Hosts::shard_of(*key, self.config.shards) == self.shard
                && local_member.is_none_or(|member| member.generation != *generation)
        };
        directories.retain(|name| {
            parse_directory_name(name).filter(is_orphaned).is_some() && !open_queue.contains_directory(name)
        });
        let (Some(first), count) = (directories.first().cloned(), directories.len()) else { return };
        if !self.membership.startup.had_metadata() {
            // Its metadata was lost or never there: then a missing topic is no proof that it was deleted.
            tracing::warn!(
                node = node.0,
                count,
                first,
                "keeping data of unknown topic until metadata is loaded"
            );
            return;
        }
        match self.remove_directories(directories).await {
            None => {}
            Some(Ok(())) => {
                tracing::info!(node = node.0, count, first, "removed leftover data of deleted topics")
            }
            Some(Err(error)) => {
                tracing::warn!(node = node.0, %error, "cannot delete the data of a deleted topic")
            }
        }
    }
}
