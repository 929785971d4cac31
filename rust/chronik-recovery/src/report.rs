//! Describes for the operator what a node's data holds, and what may have been lost.

use chronik_broker::stored::InternalTopic;

use crate::inventory::{Condition, Inventory, PartitionData};

impl Inventory {
    /// Returns a table of the partitions with their offsets and losses. Internal partitions that are intact and
    /// empty are left out.
    pub fn report(&self) -> String {
        let is_listed = |partition: &&PartitionData| {
            InternalTopic::of(&partition.topic).is_none()
                || partition.condition != Condition::Intact
                || !partition.offsets.is_empty()
        };
        let listed = || self.partitions.iter().filter(is_listed);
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
        lines.push(format!(
            "\nRecords from each end offset on are lost, if there were any. So are changes to topics, configuration, \
             users and ACLs after metadata offset {}.",
            self.image.offset
        ));
        lines.push(
            "The new cluster skips a range of schema ids, producer ids and leader epochs, so that none is assigned \
             twice. It does reuse the offsets of lost records and the version numbers of lost schemas."
                .to_owned(),
        );
        lines.extend(self.missing_data_warning());
        lines.join("\n") + "\n"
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
        match others.map(ToString::to_string).collect::<Vec<_>>().as_slice() {
            [] => condition,
            [node] => format!("{condition}; node {node} may have more"),
            nodes => format!("{condition}; nodes {} may have more", nodes.join(", ")),
        }
    }
}
