//! Rejects a start that would silently change a node whose directory a release before 0.6 created.
//!
//! Those releases ignored Kafka's variables and KRaft settings. Applying them could delete records through a shorter
//! retention, or start the node on an empty directory.

use std::path::{Path, PathBuf};

use chronik_node::DirectoryContents;

use super::inputs::ConfigInputs;
use super::kafka_config::KafkaConfig;
use super::{membership, storage};
use crate::catalogue::KAFKA_VARIABLES;
use crate::findings::Findings;
use crate::kafka::translation::kafka_variables;
use crate::layers::{Layers, Sourced};

/// The node that such a release ran with this configuration.
pub(super) struct EarlierNode {
    id: Option<i32>,
    data_dir: PathBuf,
}

impl EarlierNode {
    /// Resolves the configuration as such a release would, and returns its node if the release created the directory.
    pub(super) fn find(layers: &Layers<'_>, inputs: &ConfigInputs<'_>) -> Option<EarlierNode> {
        // No earlier release started with a properties file.
        if !layers.file.properties.is_empty() {
            return None;
        }
        // The actual resolution reports any problem.
        let findings = &mut Findings::default();
        let mut config = KafkaConfig::read(layers, inputs, Some(""), findings);
        let members = membership::resolve(layers, None, inputs.host_name, findings);
        let cluster_node_id = members.as_ref().and_then(|members| members.cluster_node_id());
        let data_dir =
            storage::resolve(layers, inputs, cluster_node_id, &mut config, findings).data_dir.value;
        let id = members.map(|members| members.node_id.value);
        ((inputs.inspect)(&data_dir) == DirectoryContents::EarlierNode)
            .then_some(EarlierNode { id, data_dir })
    }

    /// Rejects Kafka's variables, about which the operator has made no choice.
    pub(super) fn reject_variables(&self, layers: &Layers<'_>, findings: &mut Findings) {
        let (directory, choice) = (self.data_dir.display(), KAFKA_VARIABLES.variable());
        for (variable, _) in kafka_variables(layers.environment) {
            let text = format!(
                "the release that created {directory} ignored this variable; remove it, or set {choice} to apply \
                 or ignore"
            );
            findings.error(variable, text);
        }
    }

    /// Rejects settings that would change the node's id, or start it on an empty directory instead of its own.
    pub(super) fn check_same_node(
        &self,
        id: &Sourced<i32>,
        data_dir: &Path,
        inputs: &ConfigInputs<'_>,
        findings: &mut Findings,
    ) {
        let (own, selected) = (self.data_dir.display(), data_dir.display());
        if !(inputs.inspect)(data_dir).is_node() {
            let text = format!(
                "this node's data is in {own}, but Kafka's settings select {selected}; move it, or set --data-dir"
            );
            findings.error("", text);
        } else if let Some(earlier_id) =
            self.id.filter(|earlier_id| *earlier_id != id.value && self.data_dir == data_dir)
        {
            let text =
                format!("{own} belongs to node {earlier_id}, not {}; set --node-id {earlier_id}", id.value);
            findings.error(id.source.to_string(), text);
        }
    }
}
