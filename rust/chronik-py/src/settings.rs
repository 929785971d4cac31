//! The names of broker settings, which the Python side needs to translate `KAFKA_*` variables.

use std::collections::BTreeMap;

use chronik_node::config_catalogue::{ConfigEffect, broker_keys};
use pyo3::prelude::*;

/// Maps the name of every broker setting to whether the setting has an effect.
#[pyfunction]
pub(crate) fn broker_settings() -> BTreeMap<&'static str, bool> {
    broker_keys().iter().map(|key| (key.name, key.effect == ConfigEffect::Implemented)).collect()
}
