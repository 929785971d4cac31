//! Describes for the operator what a node's data holds, and what may have been lost.

use chronik_broker::stored::InternalTopic;
use chronik_wire::types::NodeId;

use crate::inventory::{Condition, Inventory, PartitionData};
use crate::survivors::{Candidate, Survivor, Survivors};

impl Inventory {
    /// Returns a table of the partitions with their offsets and losses. Internal partitions that are intact and
    /// empty are left out.
    pub fn report(&self) -> String {
        let listed = || self.partitions.iter().filter(|partition| is_listed(partition));
        let width = listed().map(|partition| partition.name().len()).fold("partition".len(), usize::max);
        let mut lines = vec![
            format!("Data of node {} of cluster {}:\n", self.node, self.cluster_id()),
            format!("{:width$}  {:>12}  {:>12}  state", "partition", "first offset", "end offset"),
        ];
        for partition in listed() {
            let (name, start, end) = (partition.name(), partition.offsets.start.0, partition.offsets.end.0);
            lines.push(format!(
                "{name:width$}  {start:>12}  {end:>12}  {}",
                self.describe_condition(partition)
            ));
        }
        lines.push(self.describe_losses());
        lines.extend(self.missing_data_warning());
        lines.join("\n") + "\n"
    }

    fn describe_losses(&self) -> String {
        format!(
            "\nRecords from each end offset on are lost, if there were any. So are changes to topics, configuration, \
             users and ACLs after metadata offset {}.\n\
             The new cluster skips a range of schema ids, producer ids and leader epochs, so that none is assigned \
             twice. It does reuse the offsets of lost records and the version numbers of lost schemas.",
            self.image.offset
        )
    }

    /// Returns a warning that names the partitions of which the node has no complete replica, if there are any.
    pub fn missing_data_warning(&self) -> Option<String> {
        let lacking: Vec<_> =
            self.partitions.iter().filter(|partition| partition.condition != Condition::Intact).collect();
        let topics = lacking.chunk_by(|a, b| a.key.topic == b.key.topic).map(|partitions| {
            let indexes: Vec<String> =
                partitions.iter().map(|partition| partition.key.partition.to_string()).collect();
            format!("\n  {}: {}", partitions[0].topic.name, indexes.join(", "))
        });
        (!lacking.is_empty()).then(|| {
            format!(
                "WARNING: node {} has no complete replica of {} of {} partitions. In a cluster made from its data, \
                 these partitions are empty or incomplete:{}",
                self.node,
                lacking.len(),
                self.partitions.len(),
                topics.collect::<String>()
            )
        })
    }

    fn describe_condition(&self, partition: &PartitionData) -> String {
        let condition = match &partition.condition {
            Condition::Intact => "intact".to_owned(),
            Condition::BeingAdded => {
                "INCOMPLETE: this node had no vote yet and may have been copying it".to_owned()
            }
            Condition::Corrupt(cause) => format!("CORRUPT: only these offsets are kept ({cause})"),
            Condition::Missing => "LOST: no replica on this node".to_owned(),
        };
        let others = partition.assignment().replicas.iter().filter(|node| **node != self.node);
        with_unread_nodes(condition, others)
    }
}

impl Survivors {
    /// Like [`Inventory::report`], and also names the source of the metadata and of each partition.
    pub fn report(&self) -> String {
        let Survivors { all, inventory, .. } = self;
        let listed =
            || inventory.partitions.iter().zip(&self.candidates).filter(|(found, _)| is_listed(found));
        let width = listed().map(|(partition, _)| partition.name().len()).fold("partition".len(), usize::max);
        let source_width =
            all.iter().map(|survivor| survivor.source.name.len()).fold("source".len(), usize::max);
        let mut lines =
            vec![format!("Data of cluster {}, for node {}:\n", inventory.cluster_id(), inventory.node)];
        lines.extend(all.iter().enumerate().map(|(index, Survivor { source, node, .. })| {
            let role = if index == self.metadata_from { ", with the most recent metadata" } else { "" };
            format!("{} is the disk of node {node}{role}.", source.name)
        }));
        lines.push(format!(
            "\n{:width$}  {:>12}  {:>12}  {:source_width$}  state",
            "partition", "first offset", "end offset", "source"
        ));
        for (partition, candidates) in listed() {
            let (name, start, end) = (partition.name(), partition.offsets.start.0, partition.offsets.end.0);
            let source = candidates.first().map_or("-", |best| &all[best.survivor].source.name);
            let state = self.describe_choice(partition, candidates);
            lines.push(format!("{name:width$}  {start:>12}  {end:>12}  {source:source_width$}  {state}"));
        }
        lines.push(inventory.describe_losses());
        let lacking =
            inventory.partitions.iter().filter(|partition| partition.condition != Condition::Intact);
        lines.extend(Some(lacking.count()).filter(|count| *count > 0).map(|count| {
            format!(
                "WARNING: no directory has a complete replica of {count} of {} partitions. In the new cluster, they \
                 are empty or incomplete.",
                inventory.partitions.len()
            )
        }));
        lines.join("\n") + "\n"
    }

    fn describe_choice(&self, partition: &PartitionData, candidates: &[Candidate]) -> String {
        let mut state = match &partition.condition {
            Condition::Intact => "intact".to_owned(),
            Condition::BeingAdded => "INCOMPLETE: this replica had no vote and may be far behind".to_owned(),
            Condition::Corrupt(cause) => format!("CORRUPT: only these offsets are kept ({cause})"),
            Condition::Missing => "LOST: no replica in any directory".to_owned(),
        };
        for corrupt in candidates.iter().skip(1).filter(|other| other.is_corrupt()) {
            state += &format!("; the replica in {} is corrupt", self.all[corrupt.survivor].source.name);
        }
        let is_compared =
            |node: &NodeId| candidates.iter().any(|found| self.all[found.survivor].node == *node);
        with_unread_nodes(state, partition.assignment().replicas.iter().filter(|node| !is_compared(node)))
    }
}

fn is_listed(partition: &PartitionData) -> bool {
    InternalTopic::of(&partition.topic).is_none()
        || partition.condition != Condition::Intact
        || !partition.offsets.is_empty()
}

/// Appends the nodes whose replicas were not read to the state of a partition.
fn with_unread_nodes<'a>(state: String, nodes: impl Iterator<Item = &'a NodeId>) -> String {
    match nodes.map(ToString::to_string).collect::<Vec<_>>().as_slice() {
        [] => state,
        [node] => format!("{state}; node {node} may have more"),
        nodes => format!("{state}; nodes {} may have more", nodes.join(", ")),
    }
}
