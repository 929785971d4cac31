//! The names of replica directories.

use chronik_wire::types::{PartitionIndex, PartitionKey, TopicId};

/// Returns the name of a replica's directory.
///
/// The name contains the topic id, so a recreated topic never sees the files of its predecessor. It also
/// contains any nonzero generation, so a replica that was added later never sees the files of an earlier
/// replica on this node.
pub(crate) fn directory_name(key: PartitionKey, generation: u32) -> String {
    match generation {
        0 => format!("{}-{}", key.topic, key.partition),
        generation => format!("{}-{}-{generation}", key.topic, key.partition),
    }
}

/// Parses a name produced by [`directory_name`] into its partition and generation. Returns `None` for any
/// other name.
pub(crate) fn parse_directory_name(directory: &str) -> Option<(PartitionKey, u32)> {
    let (topic, rest) = directory.split_once('-')?;
    let (partition, generation) = rest.split_once('-').unwrap_or((rest, "0"));
    let topic = TopicId(u128::from_str_radix(topic, 16).ok()?);
    let key = PartitionKey::new(topic, PartitionIndex(partition.parse().ok()?));
    let generation = generation.parse().ok()?;
    (directory_name(key, generation) == directory).then_some((key, generation))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_names_round_trip_and_other_names_are_rejected() {
        for key in [PartitionKey::META, PartitionKey::new(TopicId(u128::MAX), PartitionIndex(12))] {
            for generation in [0, 1, u32::MAX] {
                assert_eq!(parse_directory_name(&directory_name(key, generation)), Some((key, generation)));
            }
        }
        let other = directory_name(PartitionKey::META, 0).to_uppercase() + "-0";
        let zero = directory_name(PartitionKey::META, 0) + "-0";
        for name in [
            "",
            "-",
            zero.as_str(),
            "lost+found",
            "0-0",
            "01-0",
            other.as_str(),
            "+0000000000000000000000000000001-0",
        ] {
            assert_eq!(parse_directory_name(name), None, "{name:?}");
        }
    }
}
