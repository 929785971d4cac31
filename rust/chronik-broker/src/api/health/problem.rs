//! The result of a failed health check.

use chronik_metadata::MetaImage;
use chronik_metadata::removal::PartitionList;
use chronik_wire::types::PartitionKey;

/// Why a check failed. The partitions are separate from the text, because ACLs may hide their names from a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HealthProblem {
    pub(super) summary: String,
    pub(super) partitions: Vec<PartitionKey>,
}

impl HealthProblem {
    /// Returns one line, which names the first affected partitions of the topics for which `is_visible` is true.
    pub fn describe(&self, image: &MetaImage, is_visible: impl Fn(&str) -> bool) -> String {
        let list = self.list_partitions(image, is_visible);
        if list.is_empty() { self.summary.clone() } else { format!("{}; this affects {list}", self.summary) }
    }

    pub(crate) fn list_partitions(
        &self,
        image: &MetaImage,
        is_visible: impl Fn(&str) -> bool,
    ) -> PartitionList {
        let named =
            self.partitions.iter().filter_map(|key| Some((&*image.topic_by_id(key.topic)?.name, *key)));
        let mut named: Vec<(&str, PartitionKey)> = named.filter(|(topic, _)| is_visible(topic)).collect();
        // List internal topics last, because they alone would fill the list.
        named.sort_unstable_by_key(|(topic, key)| (topic.starts_with("__"), *topic, *key));
        let mut list = PartitionList::default();
        named.into_iter().for_each(|(topic, key)| list.push(topic, key));
        list
    }
}

impl From<String> for HealthProblem {
    fn from(summary: String) -> HealthProblem {
        HealthProblem { summary, partitions: Vec::new() }
    }
}

/// Returns a phrase such as "the metadata quorum and 2 partitions".
pub(super) fn count_groups(keys: &[PartitionKey]) -> String {
    let has_metadata = keys.contains(&PartitionKey::META);
    let prefix = if has_metadata { "the metadata quorum and " } else { "" };
    match keys.len() - usize::from(has_metadata) {
        0 if has_metadata => "the metadata quorum".to_owned(),
        1 => format!("{prefix}1 partition"),
        count => format!("{prefix}{count} partitions"),
    }
}
