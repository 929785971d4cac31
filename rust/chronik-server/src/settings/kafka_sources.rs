//! Collects the broker settings that were written for Apache Kafka: a properties file, and the `KAFKA_*` variables,
//! which override it.

use std::collections::BTreeMap;

use super::inputs::ConfigInputs;
use crate::findings::Findings;
use crate::kafka::translation::{self, BrokerSettings, Inputs, is_broker_security_variable};
use crate::kafka::variables;
use crate::layers::{Layers, Source, Sourced};

/// Merges the properties file, the variables unless there is a reason to `ignore` them, and `own`, which are the
/// settings from chronik's own configuration.
pub(super) fn read(
    layers: &Layers<'_>,
    inputs: &ConfigInputs<'_>,
    ignore: Option<&str>,
    own: BrokerSettings,
    findings: &mut Findings,
) -> BrokerSettings {
    let mut base = BrokerSettings::new();
    for (name, entry) in &layers.file.properties {
        let source = Source::Properties(entry.location.clone());
        translation::add(name, Sourced { value: entry.text.trim().to_owned(), source }, &mut base, findings);
    }
    let (environment, none) = (layers.environment, BTreeMap::new());
    if let Some(reason) = ignore {
        for (variable, value) in translation::kafka_variables(environment) {
            report_ignored(variable, value, reason, &own, findings);
        }
    }
    let variables = if ignore.is_some() { &none } else { environment };
    let inputs =
        Inputs { base, variables, own, default_listener: None, environment, read_file: inputs.read_file };
    translation::translate(inputs, findings).settings
}

/// Reports a variable that is ignored for `reason`. That is an error if it would leave a protection off.
fn report_ignored(variable: &str, value: &str, reason: &str, own: &BrokerSettings, findings: &mut Findings) {
    // Compare names without separators, because an underscore can stand for any of them.
    let letters = |name: &str| name.replace(['.', '-', '_'], "");
    let name = variables::setting_name(variable).unwrap_or_default();
    let is_set = own.keys().any(|key| letters(key) == letters(&name));
    if is_broker_security_variable(variable, value) && !is_set {
        let remedy = "set it in the [config] table or with --set, or unset the variable";
        findings.error(variable, format!("this variable is ignored, because {reason}. Otherwise {remedy}"));
    } else {
        findings.warn(variable, format!("this variable is ignored, because {reason}"));
    }
}
