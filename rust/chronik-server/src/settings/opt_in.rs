//! Decides whether Kafka's variables and KRaft settings apply.
//!
//! Releases before 0.6 ignored both. An upgrade must not change a running cluster, so they stay ignored on a data
//! directory that such a release created, until the operator opts in.

use std::path::{Path, PathBuf};

use chronik_node::DirectoryContents;

use super::inputs::ConfigInputs;
use super::kafka_config::KafkaConfig;
use super::{membership, storage};
use crate::env;
use crate::findings::Findings;
use crate::layers::{Layers, Setting, Sourced};

const KAFKA_VARIABLES: Setting =
    Setting { flag: None, variable: Some(env::KAFKA_VARIABLES), key: Some("kafka_variables") };

/// Which parts of Kafka's configuration apply.
#[derive(Debug)]
pub(super) struct OptIn {
    /// Why the `KAFKA_*` variables are ignored, if they are.
    pub(super) ignores_variables: Option<String>,
    /// Whether the KRaft settings are ignored too, for the same reason.
    pub(super) ignores_kraft: bool,
    earlier: Option<EarlierNode>,
}

/// The node that an earlier release ran with this configuration.
#[derive(Debug)]
struct EarlierNode {
    id: Option<i32>,
    data_dir: PathBuf,
}

impl OptIn {
    pub(super) fn resolve(layers: &Layers<'_>, inputs: &ConfigInputs<'_>, findings: &mut Findings) -> OptIn {
        let applies =
            layers.parse_value(KAFKA_VARIABLES, findings, |text| match text.to_lowercase().as_str() {
                "apply" => Ok(true),
                "ignore" => Ok(false),
                _ => Err(format!("\"{text}\" is not a valid value; expected apply or ignore")),
            });
        let earlier = find_earlier_node(layers, inputs);
        let ignores_variables = match (applies, &earlier) {
            (Some(applies), _) => (!applies.value).then(|| format!("{} is set to ignore", applies.source)),
            (None, Some(earlier)) => Some(format!(
                "an earlier release created {}; to apply it, set {}=apply",
                earlier.data_dir.display(),
                env::KAFKA_VARIABLES.name
            )),
            (None, None) => None,
        };
        let ignores_kraft = ignores_variables.is_some() && earlier.is_some();
        OptIn { ignores_variables, ignores_kraft, earlier }
    }

    /// Rejects an opt-in that would change the node's id, or start it on an empty directory instead of its own.
    pub(super) fn check_same_node(
        &self,
        id: &Sourced<i32>,
        data_dir: &Path,
        inputs: &ConfigInputs<'_>,
        findings: &mut Findings,
    ) {
        let Some(earlier) = &self.earlier else { return };
        let (own, selected) = (earlier.data_dir.display(), data_dir.display());
        if !(inputs.inspect)(data_dir).is_node() {
            let text = format!(
                "this node's data is in {own}, but Kafka's settings select {selected}; move it, or set --data-dir"
            );
            findings.error("", text);
        } else if let Some(earlier_id) =
            earlier.id.filter(|earlier_id| *earlier_id != id.value && earlier.data_dir == data_dir)
        {
            let text =
                format!("{own} belongs to node {earlier_id}, not {}; set --node-id {earlier_id}", id.value);
            findings.error(id.source.to_string(), text);
        }
    }
}

/// Resolves the configuration as an earlier release would, and returns its node if such a release created the directory.
fn find_earlier_node(layers: &Layers<'_>, inputs: &ConfigInputs<'_>) -> Option<EarlierNode> {
    // No earlier release started with a properties file.
    if !layers.file.properties.is_empty() {
        return None;
    }
    // The actual resolution reports any problem.
    let findings = &mut Findings::default();
    let mut config = KafkaConfig::read(layers, inputs, Some(""), findings);
    let members = membership::resolve(layers, None, inputs.host_name, findings);
    let cluster_node_id = members.as_ref().and_then(|members| members.cluster_node_id());
    let data_dir = storage::resolve(layers, inputs, cluster_node_id, &mut config, findings).data_dir.value;
    let id = members.map(|members| members.node_id.value);
    ((inputs.inspect)(&data_dir) == DirectoryContents::EarlierNode).then_some(EarlierNode { id, data_dir })
}
