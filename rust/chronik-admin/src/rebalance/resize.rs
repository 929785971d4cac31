//! Validates a change of the replication factor.

use std::collections::BTreeSet;

use super::RebalanceOptions;
use crate::client::Client;
use crate::configs::{Resource, read_number};
use crate::error::{Error, Result};
use crate::format;

/// The broker settings that determine the replication factors of the internal topics. The controller would undo a
/// lower factor.
const INTERNAL_FACTORS: [(&str, &str); 4] = [
    ("__consumer_offsets", "offsets.topic.replication.factor"),
    ("__schemas", "offsets.topic.replication.factor"),
    ("__share_group_state", "share.coordinator.state.topic.replication.factor"),
    ("__transaction_state", "transaction.state.log.replication.factor"),
];

/// Existing topics and their new replication factor.
pub(super) struct Resize {
    pub(super) topics: BTreeSet<String>,
    pub(super) factor: usize,
}

impl Resize {
    /// Returns `None` if the options ask for no new replication factor.
    pub(super) fn from_options(client: &mut Client, options: &RebalanceOptions) -> Result<Option<Resize>> {
        let usage = |text: &str| Err(Error::Usage(text.to_owned()));
        let factor = match (options.replication_factor, options.topics.is_empty()) {
            (None, true) => return Ok(None),
            (None, false) => return usage("--topic requires --replication-factor"),
            (Some(_), true) => return usage("--replication-factor requires --topic"),
            (Some(0), false) => return usage("--replication-factor is 0, but must be at least 1"),
            (Some(factor), false) => factor,
        };
        let resize = Resize { topics: options.topics.iter().cloned().collect(), factor };
        resize.topics.iter().try_for_each(|topic| resize.check_topic(client, topic))?;
        Ok(Some(resize))
    }

    fn check_topic(&self, client: &mut Client, topic: &str) -> Result {
        let (factor, metadata) = (self.factor, client.find_topic(topic)?);
        let too_low = |minimum: usize, setting: &str, consequence: &str| {
            Err(Error::Failed(format!(
                "replication factor {factor} of topic '{topic}' would be below {setting}={minimum}, {consequence}; \
                 lower that setting first, or choose a higher factor"
            )))
        };
        let setting = "min.insync.replicas";
        if let Some(minimum) = read_number(client, Resource::Topic(topic), setting)?
            && factor < minimum
        {
            return too_low(minimum, setting, "so writes with acks=all would fail");
        }
        let is_lowered = metadata.partitions.iter().any(|partition| factor < partition.replica_nodes.len());
        if let Some((_, setting)) = INTERNAL_FACTORS.iter().find(|(name, _)| is_lowered && *name == topic)
            && let Some(node) = client.nodes.keys().next().copied()
            && let Some(minimum) = read_number(client, Resource::Broker(node), setting)?
            && factor < minimum
        {
            return too_low(minimum, setting, "which the brokers require for this internal topic");
        }
        Ok(())
    }

    pub(super) fn check_fits(&self, available_nodes: usize) -> Result {
        if self.factor <= available_nodes {
            return Ok(());
        }
        Err(Error::Failed(format!(
            "replication factor {} exceeds the number of available nodes, which is {available_nodes}; start or add a \
             node, or lower --replication-factor",
            self.factor
        )))
    }

    pub(super) fn describe_goal(&self) -> String {
        format!("the replication factor of {} is {}", format::join(&self.topics, ", "), self.factor)
    }
}
