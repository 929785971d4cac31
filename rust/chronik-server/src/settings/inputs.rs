//! Everything that the settings are resolved from. The caller supplies all I/O.

use std::collections::BTreeMap;
use std::path::Path;

use chronik_node::DirectoryContents;

/// The inputs of [`Settings::resolve`](super::Settings::resolve).
pub struct ConfigInputs<'a> {
    /// The flag values, keyed by name including the leading dashes.
    pub flags: &'a BTreeMap<&'static str, String>,
    /// All environment variables of the process.
    pub environment: &'a BTreeMap<String, String>,
    /// The name of the configuration file, for use in messages, and its contents.
    pub file: Option<(&'a str, &'a str)>,
    /// The number of CPU cores, which determines the default number of shards.
    pub cores: usize,
    pub check_kafka_key: &'a CheckKafkaKey,
    /// The name of this machine, which Kafka advertises for a listener without a host.
    pub host_name: &'a str,
    /// Returns what a directory contains.
    pub inspect: &'a dyn Fn(&Path) -> DirectoryContents,
    /// Reads a text file that a setting refers to.
    pub read_file: &'a dyn Fn(&Path) -> Result<String, String>,
}

/// Validates a Kafka broker setting, given its name and value. Returns the warnings in `Ok` or the errors in
/// `Err`.
pub type CheckKafkaKey = dyn Fn(&str, &str) -> Result<Vec<String>, Vec<String>>;
