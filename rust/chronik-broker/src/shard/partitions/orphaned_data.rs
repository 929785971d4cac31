//! Deletes the data of deleted topics and of replicas that have moved to other nodes.
//!
//! If the deletion or move happened while this node was down, the directory is deleted only after the node
//! has applied the metadata up to its own registration. That image contains every topic and assignment that
//! existed at startup, so a directory without an assigned replica is orphaned. Directories of assigned
//! replicas, directories of diverged or fenced replicas, and directories that are not named like a partition
//! are never deleted.

use std::sync::Arc;

use chronik_log::{DiskError, is_marked_diverged, is_unwritten, mark_diverged};
use chronik_metadata::MetaImage;
use chronik_wire::types::{NodeId, PartitionKey};

use super::Partitions;
use super::opening::LogOpenQueue;
use super::reconcile::parse_directory_name;
use crate::shard::blocking;
use crate::state::hosts::Hosts;

impl Partitions {
    /// Deletes the directories of the replicas that have just been closed, and unregisters those replicas.
    pub(super) async fn remove_queued_directories(&self) {
        let directories = self.directories_to_remove.take();
        let Some(first) = directories.first().cloned() else { return };
        let replicas = directories.iter().filter_map(|directory| parse_directory_name(directory)).collect();
        if let Some(Err(error)) = self.remove_directories(directories).await {
            tracing::warn!(node = self.config.node.0, first, %error,
                "cannot delete the data of a partition that this node no longer hosts");
        }
        self.unregister_replicas(replicas).await;
    }

    /// Deletes the directories, except those of replicas that have diverged from the majority or were fenced
    /// by an unclean election, which may hold the only copy of acknowledged records. It does so in one batch on
    /// another thread, because deleting hundreds of directories is slow.
    async fn remove_directories(&self, directories: Vec<String>) -> Option<Result<(), DiskError>> {
        let disk = Arc::clone(self.hosts.own_host().borrow().disk());
        let node = self.config.node.0;
        let image = self.metadata.image();
        let remove = move || {
            let mut removable = Vec::new();
            for directory in directories {
                if is_marked_diverged(&*disk, &directory)? {
                    tracing::warn!(
                        node,
                        directory,
                        "keeping the directory of a diverged replica; inspect it with `chronik-server dump`, then delete it"
                    );
                } else if let Some(partition) = fenced_partition(&image, NodeId(node), &directory)
                    && !is_unwritten(&*disk, &directory)?
                {
                    tracing::warn!(
                        node,
                        partition,
                        directory,
                        "keeping the directory of a replica that an unclean election replaced; it may hold lost records, so inspect it with `chronik-server dump`, then delete it"
                    );
                    // The marker protects the directory when the topic is deleted.
                    mark_diverged(&*disk, &directory)?;
                } else {
                    removable.push(directory);
                }
            }
            disk.remove_dirs(&removable)
        };
        blocking::run(&*self.runtime, remove).await
    }

    /// Deletes the orphaned directories that belong to this shard, unless the metadata log was empty at
    /// startup. `image` must contain this node's registration. A directory whose log is being recovered is
    /// skipped, and is checked when the recovery has finished.
    pub(super) async fn remove_orphaned_data(&self, image: &MetaImage, open_queue: &LogOpenQueue) {
        let node = self.config.node;
        let unused = self.hosts.own_host().borrow().unused_directories();
        let mut directories = match unused {
            Ok(directories) => directories,
            Err(error) => {
                tracing::warn!(node = node.0, %error, "cannot scan for the data of deleted topics");
                return;
            }
        };
        let is_orphaned = |(key, generation): &(PartitionKey, u32)| {
            // The partition may have moved away while this node was down. If it has moved back since, the new
            // replica has a different generation, and the old directory is still orphaned.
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
            // The metadata log was empty at startup and may have been lost, so a missing topic does not prove
            // that it was deleted.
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

/// Returns the name of the partition if an unclean election has fenced the replica in `directory`.
fn fenced_partition(image: &MetaImage, node: NodeId, directory: &str) -> Option<String> {
    let (key, generation) = parse_directory_name(directory)?;
    let topic = image.topic_by_id(key.topic)?;
    let election = topic.partition(key.partition)?.unclean_election?;
    election.fences(node, generation).then(|| format!("{}-{}", topic.name, key.partition))
}
