//! Decides whether Kafka's variables and KRaft settings apply.
//!
//! Releases before 0.6 ignored both. An upgrade must not change a running cluster, so they stay ignored on a data
//! directory that such a release created, until the operator opts in.

use std::path::{Path, PathBuf};

use chronik_node::DirectoryContents;

use super::kafka_config::KafkaConfig;
use super::{ConfigInputs, membership, storage};
use crate::env;
use crate::findings::Findings;
use crate::layers::{Layers, Setting};

const KAFKA_VARIABLES: Setting =
    Setting { flag: None, variable: Some(env::KAFKA_VARIABLES), key: Some("kafka_variables") };

/// Which parts of Kafka's configuration apply.
#[derive(Debug, Default)]
pub(super) struct OptIn {
    /// Why the `KAFKA_*` variables are ignored, if they are.
    pub(super) ignores_variables: Option<String>,
    /// Whether the KRaft settings are ignored too, for the same reason.
    pub(super) ignores_kraft: bool,
    /// The directory in which an earlier release kept this node's data.
    earlier_data_dir: Option<PathBuf>,
}

impl OptIn {
    pub(super) fn resolve(layers: &Layers<'_>, inputs: &ConfigInputs<'_>, findings: &mut Findings) -> OptIn {
        let applies =
            layers.parse_value(KAFKA_VARIABLES, findings, |text| match text.to_lowercase().as_str() {
                "apply" => Ok(true),
                "ignore" => Ok(false),
                _ => Err(format!("\"{text}\" is not a valid value; expected apply or ignore")),
            });
        let earlier_data_dir = earlier_data_dir(layers, inputs);
        let ignores_variables = match (applies, &earlier_data_dir) {
            (Some(applies), _) => (!applies.value).then(|| format!("{} is set to ignore", applies.source)),
            (None, Some(directory)) => Some(format!(
                "an earlier release created {}; to apply it, set {}=apply",
                directory.display(),
                env::KAFKA_VARIABLES.name
            )),
            (None, None) => None,
        };
        let ignores_kraft = ignores_variables.is_some() && earlier_data_dir.is_some();
        OptIn { ignores_variables, ignores_kraft, earlier_data_dir }
    }

    /// Rejects an opt-in that would start the node on an empty directory instead of its own.
    pub(super) fn check_data_dir(&self, data_dir: &Path, inputs: &ConfigInputs<'_>, findings: &mut Findings) {
        if let Some(earlier) =
            self.earlier_data_dir.as_ref().filter(|_| !(inputs.inspect)(data_dir).is_node())
        {
            let (earlier, data_dir) = (earlier.display(), data_dir.display());
            findings.error(
                "",
                format!("this node's data is in {earlier}, but Kafka's settings select {data_dir}; move it, or set --data-dir"),
            );
        }
    }
}

/// Returns the data directory that an earlier release would use with this configuration, if it created one there.
fn earlier_data_dir(layers: &Layers<'_>, inputs: &ConfigInputs<'_>) -> Option<PathBuf> {
    // No earlier release started with a properties file.
    if !layers.file.properties.is_empty() {
        return None;
    }
    let earlier =
        OptIn { ignores_variables: Some(String::new()), ignores_kraft: true, earlier_data_dir: None };
    // The actual resolution reports any problem.
    let findings = &mut Findings::default();
    let mut config = KafkaConfig::read(layers, inputs, &earlier, findings);
    let members = membership::resolve(layers, None, inputs.host_name, findings);
    let cluster_node_id = members.and_then(|members| members.cluster_node_id());
    let directory = storage::resolve(layers, inputs, cluster_node_id, &mut config, findings).data_dir.value;
    ((inputs.inspect)(&directory) == DirectoryContents::EarlierNode).then_some(directory)
}
