//! Data of topics that were deleted, and of replicas that moved away, while this node was down: removed once it is
//! certain that nobody misses it.
//!
//! Certain means: this start of the node is registered and the metadata is applied up to there, so the image holds
//! every topic that existed then, and where its replicas are. A directory it has no replica for belongs to nobody. What
//! has no partition's name, and what a topic of the image could own, is never touched.

use chronik_coord::MetaImage;
use chronik_wire::types::PartitionKey;

use super::Partitions;
use super::opening::Openings;
use super::reconcile::partition_of;
use crate::hosts::Hosts;

impl Partitions {
    /// Removes what this shard is responsible for. The image must be of this start. A log that is being read is judged
    /// when that is done.
    pub(super) fn remove_orphaned_data(&self, image: &MetaImage, openings: &Openings) {
        let node = self.node.config.node;
        let host = self.hosts.own().borrow();
        let mut directories = match host.unused_directories() {
            Ok(directories) => directories,
            Err(error) => {
                tracing::warn!(node = node.0, %error, "data of deleted topics cannot be looked for");
                return;
            }
        };
        let is_orphaned = |(key, generation): &(PartitionKey, u32)| {
            // A partition that has moved away leaves its data behind on a node that was down, and one that came back
            // since is another member.
            let here = image.assignment(*key).and_then(|assignment| assignment.member(node));
            *key != PartitionKey::META
                && Hosts::shard_of(*key, self.node.config.shards) == self.shard
                && here.is_none_or(|member| member.generation != *generation)
        };
        directories.retain(|name| partition_of(name).filter(is_orphaned).is_some() && !openings.uses(name));
        let (Some(first), count) = (directories.first(), directories.len()) else { return };
        if !self.node.start.had_metadata() {
            // Its metadata was lost or never there: then a missing topic is no proof that it was deleted.
            tracing::warn!(
                node = node.0,
                count,
                first,
                "keeping data of unknown topic until metadata is loaded"
            );
            return;
        }
        match host.disk().remove_dirs(&directories) {
            Ok(()) => {
                tracing::info!(
                    node = node.0,
                    count,
                    first,
                    "removed data of topics that were deleted meanwhile"
                )
            }
            Err(error) => tracing::warn!(node = node.0, %error, "data of a deleted topic is left behind"),
        }
    }
}
