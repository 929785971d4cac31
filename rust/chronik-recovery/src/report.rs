//! Describes for the operator what a node's data holds, and what may have been lost.

use std::collections::BTreeSet;

use chronik_broker::stored::InternalTopic;
use chronik_metadata::Topic;
use chronik_wire::types::NodeId;

use crate::choice::Choice;
use crate::error::RecoveryError;
use crate::inventory::{Condition, Inventory, PartitionData};
use crate::limits::LISTED_PARTITIONS_MAX;
use crate::survivors::{Survivor, Survivors};

/// Separates a directory from its node. A repeated recovery finds the disks of the interrupted one by these lines.
const DISK_OF_NODE: &str = " is the disk of node ";

impl Inventory {
    /// Returns a table of the partitions with their offsets and losses. Internal partitions that are intact and
    /// empty are left out.
    pub(crate) fn report(&self, warning: Option<String>) -> String {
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
        lines.extend(warning);
        lines.join("\n") + "\n"
    }

    fn describe_losses(&self) -> String {
        let internal: BTreeSet<_> = self
            .incomplete_partitions()
            .filter_map(|partition| describe_internal_loss(&partition.topic))
            .collect();
        let general = format!(
            "\nRecords from each end offset on are lost, if there were any. So are changes to topics, configuration, \
             users and ACLs after metadata offset {}.\n\
             The new cluster skips a range of schema ids, producer ids and leader epochs, so that none is assigned \
             twice. It does reuse the offsets of lost records and the version numbers of lost schemas.",
            self.metadata_end
        );
        internal.into_iter().fold(general, |text, loss| format!("{text}\nWARNING: {loss}."))
    }

    /// Returns a warning that names the partitions of which the node has no complete replica, if there are any.
    fn missing_data_warning(&self) -> Option<String> {
        let lacking: Vec<_> = self.incomplete_partitions().collect();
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

    /// Describes why a backup of this data is not complete or not current, if it is not.
    pub(crate) fn backup_warning(&self) -> Option<String> {
        let stale = self.image.brokers.keys().any(|node| *node != self.node).then(|| {
            format!(
                "WARNING: the backup may be older than its date. It is a copy of node {}, which was stopped, and has \
                 only what this node had received from the others.",
                self.node
            )
        });
        stale.into_iter().chain(self.missing_data_warning()).reduce(|first, second| first + "\n" + &second)
    }

    fn describe_condition(&self, partition: &PartitionData) -> String {
        let condition = match &partition.condition {
            Condition::Intact => "intact".to_owned(),
            Condition::BeingAdded => {
                "INCOMPLETE: this node had no vote yet and may have been copying it".to_owned()
            }
            Condition::Corrupt(cause) => format!("CORRUPT: {cause}"),
            Condition::Missing => "LOST: no replica on this node".to_owned(),
        };
        let others = partition.assignment().replicas.iter().filter(|node| **node != self.node);
        with_unread_nodes(condition, others)
    }
}

impl Survivors {
    /// Returns the report for the operator.
    pub fn report(&self) -> String {
        let mut report = if self.all.len() == 1 {
            self.inventory.report(self.inventory.missing_data_warning())
        } else {
            self.report_with_sources()
        };
        if !self.labelled.is_empty() {
            let topics = self.labelled.iter().map(|name| &**name).collect::<Vec<_>>().join(", ");
            report +=
                &format!("These topics and their settings are recovered from their directories: {topics}.\n");
        }
        report.extend(self.general_losses().map(|loss| format!("WARNING: {loss}.\n")));
        report.extend(self.unused.iter().map(|path| {
            format!(
                "{path} is not used, because it has diverged or its topic is unknown; `chronik-server dump` \
                 prints it.\n"
            )
        }));
        report
    }

    /// Checks that the new cluster gets all records that the disks had. `flag` is the one that accepts a loss.
    ///
    /// # Errors
    /// It does not. The error names the offsets.
    pub fn reject_losses(&self, flag: &'static str) -> Result<(), RecoveryError> {
        let corrupt = self.inventory.partitions.iter().filter_map(|partition| match &partition.condition {
            Condition::Corrupt(loss) => Some(format!("{} {loss}", partition.name())),
            _ => None,
        });
        let mut all = self.general_losses().chain(corrupt).map(|loss| format!("  {loss}"));
        let mut listed: Vec<_> = all.by_ref().take(LISTED_PARTITIONS_MAX).collect();
        listed.extend(all.next().map(|_| "  and more, which --dry-run lists".to_owned()));
        if listed.is_empty() {
            Ok(())
        } else {
            Err(RecoveryError::UnacceptedLoss { losses: listed.join("\n"), flag })
        }
    }

    /// Describes the losses that can affect any partition.
    fn general_losses(&self) -> impl Iterator<Item = String> {
        let journals = self.all.iter().filter_map(|Survivor { name, disk, .. }| {
            Some(format!(
                "{name}/{}, so its logs may lack records after their end offsets",
                disk.corruption.as_ref()?
            ))
        });
        let metadata = self.lost_metadata.iter().map(|lost| {
            format!("the metadata log loses {lost}, with the changes to ACLs, users and settings there")
        });
        journals.chain(metadata).chain(self.describe_changed_sources())
    }

    /// Names the disks of the first survivor's interrupted recovery, if they are not the given ones. Fewer disks would
    /// lack records, and the logs that the recovery has changed would outrank those of further disks.
    pub(crate) fn describe_changed_sources(&self) -> Option<String> {
        let first = self.all.first()?;
        let parse = |line: &str| {
            let (name, rest) = line.rsplit_once(DISK_OF_NODE)?;
            let node = NodeId(rest.split(['.', ',']).next()?.parse().ok()?);
            Some((node, format!("{name} (node {node})")))
        };
        let (mut before, names): (Vec<_>, Vec<_>) =
            first.unfinished_report.as_ref()?.lines().filter_map(parse).skip(1).unzip();
        let mut now = self.nodes()[1..].to_vec();
        before.sort_unstable();
        now.sort_unstable();
        let others = if names.is_empty() { "no other directory".to_owned() } else { names.join(" and ") };
        (before != now).then(|| format!("the interrupted recovery of {} was reading {others}", first.name))
    }

    /// Like [`Inventory::report`], and also names the source of the metadata and of each partition.
    fn report_with_sources(&self) -> String {
        let Survivors { all, inventory, .. } = self;
        let listed = || inventory.partitions.iter().zip(&self.choices).filter(|(found, _)| is_listed(found));
        let width = listed().map(|(partition, _)| partition.name().len()).fold("partition".len(), usize::max);
        let source_width = all.iter().map(|survivor| survivor.name.len()).fold("source".len(), usize::max);
        let mut lines = vec![format!("Data of cluster {}:\n", inventory.cluster_id())];
        lines.extend(all.iter().enumerate().map(|(index, Survivor { name, node, .. })| {
            let role = if Some(index) == self.metadata_from { ", with the most recent metadata" } else { "" };
            format!("{name}{DISK_OF_NODE}{node}{role}.")
        }));
        lines.push(format!(
            "\n{:width$}  {:>12}  {:>12}  {:source_width$}  state",
            "partition", "first offset", "end offset", "source"
        ));
        for (partition, choice) in listed() {
            let (name, start, end) = (partition.name(), partition.offsets.start.0, partition.offsets.end.0);
            let source = match choice.candidates.as_slice() {
                [] => "-",
                [_, _, ..] if choice.merged.is_some() => "merged",
                [best, ..] => &all[best.survivor].name,
            };
            let state = self.describe_choice(partition, choice);
            lines.push(format!("{name:width$}  {start:>12}  {end:>12}  {source:source_width$}  {state}"));
        }
        lines.push(inventory.describe_losses());
        lines.extend(Some(inventory.incomplete_partitions().count()).filter(|count| *count > 0).map(|count| {
            format!(
                "WARNING: no directory has a complete replica of {count} of {} partitions. In the new cluster, they \
                 are empty or incomplete.",
                inventory.partitions.len()
            )
        }));
        lines.join("\n") + "\n"
    }

    fn describe_choice(&self, partition: &PartitionData, Choice { candidates, .. }: &Choice) -> String {
        let mut state = match &partition.condition {
            Condition::Intact => "intact".to_owned(),
            Condition::BeingAdded => "INCOMPLETE: this replica had no vote and may be far behind".to_owned(),
            Condition::Corrupt(cause) => format!("CORRUPT: {cause}"),
            Condition::Missing => "LOST: no replica in any directory".to_owned(),
        };
        for corrupt in candidates.iter().filter(|found| found.corruption().is_some()) {
            state += &format!("; the replica in {} is corrupt", self.all[corrupt.survivor].name);
        }
        let is_compared =
            |node: &NodeId| candidates.iter().any(|found| self.all[found.survivor].node == *node);
        with_unread_nodes(state, partition.assignment().replicas.iter().filter(|node| !is_compared(node)))
    }
}

/// Names what users lose with a partition of an internal topic.
fn describe_internal_loss(topic: &Topic) -> Option<&'static str> {
    match InternalTopic::of(topic)? {
        InternalTopic::ConsumerOffsets => Some(
            "the groups in the lost partitions of __consumer_offsets lose their committed offsets, and their consumers \
             continue according to auto.offset.reset",
        ),
        InternalTopic::ShareGroupState => Some("some share groups lose their positions"),
        InternalTopic::Schemas => {
            Some("the Schema Registry loses its schemas; import them before producers start")
        }
        InternalTopic::TransactionState => Some("some transactions that were being committed are aborted"),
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
