//! The extension module `chronik._chronik`, a thin binding to `chronik_node::Cluster` and the consistency
//! checker.
//!
//! This crate only converts arguments and results, releases the GIL while a call waits, maps errors to the
//! classes of `chronik.errors`, and catches panics. The public API, including argument validation, is written
//! in Python (`python/chronik`). Importing the module has no side effects.

mod admin;
mod batch;
mod calls;
mod cluster;
mod engine;
mod error;
mod gil;
mod history;
mod holding;
mod in_process;
mod interception;
mod logs;
mod messages;
mod platform;
mod records;
mod schema;
mod schema_values;
mod server;
mod settings;
mod snapshot;

use pyo3::prelude::*;

/// The native part of the `chronik` package.
#[pymodule]
fn _chronik(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add("__version__", env!("CARGO_PKG_VERSION"))?;
    module.add_class::<cluster::Cluster>()?;
    module.add_class::<snapshot::Snapshot>()?;
    module.add_class::<cluster::CertifiedKey>()?;
    module.add_class::<cluster::NodeInfo>()?;
    module.add_class::<cluster::PartitionLeader>()?;
    module.add_class::<history::CheckResult>()?;
    module.add_class::<holding::HeldRequest>()?;
    module.add_class::<holding::RequestHolder>()?;
    module.add_class::<interception::InterceptedRequest>()?;
    module.add_class::<interception::KafkaNames>()?;
    module.add_class::<logs::LogRecord>()?;
    module.add_class::<messages::Membership>()?;
    module.add_class::<snapshot::SnapshotFile>()?;
    module.add_function(wrap_pyfunction!(settings::setting_name, module)?)?;
    module.add_function(wrap_pyfunction!(settings::broker_variables, module)?)?;
    module.add_function(wrap_pyfunction!(settings::translate_settings, module)?)?;
    module.add_function(wrap_pyfunction!(settings::parse_properties, module)?)?;
    module.add_function(wrap_pyfunction!(settings::parse_listeners, module)?)?;
    module.add_function(wrap_pyfunction!(settings::listener_protocol, module)?)?;
    module.add_function(wrap_pyfunction!(admin::describe_cluster, module)?)?;
    module.add_function(wrap_pyfunction!(admin::format_tasks, module)?)?;
    module.add_function(wrap_pyfunction!(admin::rebalance, module)?)?;
    module.add_function(wrap_pyfunction!(admin::elect, module)?)?;
    module.add_function(wrap_pyfunction!(admin::run_configs, module)?)?;
    module.add_function(wrap_pyfunction!(admin::format_size, module)?)?;
    module.add_function(wrap_pyfunction!(snapshot::read_snapshot, module)?)?;
    module.add_function(wrap_pyfunction!(cluster::mark_interpreter_exiting, module)?)?;
    module.add_class::<interception::Interception>()?;
    module.add_function(wrap_pyfunction!(interception::kafka_names, module)?)?;
    module.add_class::<in_process::PendingResponse>()?;
    module.add_function(wrap_pyfunction!(in_process::first_response, module)?)?;
    module.add_function(wrap_pyfunction!(logs::subscribe_logs, module)?)?;
    module.add_function(wrap_pyfunction!(logs::unsubscribe_logs, module)?)?;
    module.add_function(wrap_pyfunction!(logs::next_log_lines, module)?)?;
    module.add_function(wrap_pyfunction!(logs::log_lines_dropped, module)?)?;
    module.add_function(wrap_pyfunction!(platform::install_fork_handlers, module)?)?;
    module.add_function(wrap_pyfunction!(platform::reset_after_fork, module)?)?;
    module.add_function(wrap_pyfunction!(batch::encode_batch, module)?)?;
    module.add_function(wrap_pyfunction!(batch::encode_records, module)?)?;
    module.add_function(wrap_pyfunction!(batch::encode_columns, module)?)?;
    module.add_function(wrap_pyfunction!(batch::murmur2, module)?)?;
    module.add_function(wrap_pyfunction!(batch::decode_records, module)?)?;
    module.add_function(wrap_pyfunction!(records::records_from_columns, module)?)?;
    module.add_function(wrap_pyfunction!(messages::encode_request, module)?)?;
    module.add_function(wrap_pyfunction!(messages::decode_response, module)?)?;
    module.add_function(wrap_pyfunction!(messages::decode_membership, module)?)?;
    module.add_function(wrap_pyfunction!(messages::error_name, module)?)?;
    module.add_class::<schema::Schema>()?;
    module.add_function(wrap_pyfunction!(schema::read_schema_id, module)?)?;
    module.add_function(wrap_pyfunction!(history::check_history, module)?)?;
    module.add_function(wrap_pyfunction!(history::timeline_page, module)?)?;
    module.add_function(wrap_pyfunction!(server::run_server, module)?)?;
    Ok(())
}
