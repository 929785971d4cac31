//! Obsolete names that are still accepted, so that older scripts and configuration files keep working.
//!
//! None of the names in this module has an effect. The only obsolete name that does is the subcommand `standalone`, an
//! alias of `start` that is declared with the other subcommands in `cli`.

/// Ignored environment variables, each with the reason that is reported, in the order of `--help`.
pub const IGNORED_VARIABLES: &[(&str, &str)] = &[
    ("CHRONIK_WAL_PROFILE", "the log has no profiles; CHRONIK_DURABILITY controls syncing"),
    ("CHRONIK_PRODUCE_PROFILE", "batching is automatic"),
    ("CHRONIK_ADMIN_PORT", "administration uses the Kafka protocol"),
    ("CHRONIK_SEARCH_PORT", "search is not supported"),
    ("CHRONIK_DISABLE_SEARCH", "search is not supported"),
    ("CHRONIK_FILE_METADATA", "metadata is stored in a replicated log"),
];

/// Prefixes of further ignored environment variables, each with the reason that is reported.
const IGNORED_VARIABLE_PREFIXES: &[(&str, &str)] = &[
    ("CHRONIK_SNAPSHOT_", "snapshots are taken at segment boundaries"),
    ("CHRONIK_OBJECT_STORE", "object storage is not supported"),
    ("CHRONIK_S3_", "object storage is not supported"),
    ("CHRONIK_GCS_", "object storage is not supported"),
    ("CHRONIK_AZURE_", "object storage is not supported"),
];

/// Keys of the configuration file that are ignored without a warning.
pub(crate) const IGNORED_KEYS: &[&str] =
    &["bind.wal", "bind.metrics", "bind.admin", "bind.search", "advertise.wal", "advertise.raft"];

/// A table of the configuration file that is ignored without a warning.
pub(crate) const IGNORED_TABLE: &str = "gossip";

/// A key of a `[[peers]]` table that is ignored without a warning.
pub(crate) const IGNORED_PEER_KEY: &str = "wal";

/// The error for `cluster status`, `cluster add-node` and `cluster remove-node`, which names their replacements.
pub(crate) const NO_CLUSTER_COMMAND: &str = "unknown 'cluster' command; expected describe, rebalance, elect or \
     configs. Use 'health' to check a node, --join ADDRESSES to add a node, or 'remove' to remove one";

/// Returns why the environment variable `name` is ignored, or `None` if it is not an obsolete variable.
pub(crate) fn reason_for_ignoring(name: &str) -> Option<&'static str> {
    let exact = IGNORED_VARIABLES.iter().find(|(ignored, _)| *ignored == name);
    let by_prefix = || IGNORED_VARIABLE_PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix));
    exact.or_else(by_prefix).map(|(_, reason)| *reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_match_by_name_or_by_prefix() {
        assert_eq!(reason_for_ignoring("CHRONIK_PRODUCE_PROFILE"), Some("batching is automatic"));
        assert_eq!(reason_for_ignoring("CHRONIK_S3_BUCKET"), Some("object storage is not supported"));
        assert_eq!(reason_for_ignoring("CHRONIK_PRODUCE_PROFILES"), None);
    }
}
