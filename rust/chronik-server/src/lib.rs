//! `chronik-server` runs one node per process, configured by a TOML file, environment variables and flags.
//!
//! `catalogue` has one row for each setting, and `cli` parses the arguments. `settings` resolves the flags, the
//! environment, the file (`file`) and Kafka's own configuration (`kafka`) into valid settings or a list of errors, and
//! `table` prints each setting with its source. `serve` then
//! runs the node until it receives a signal. The other subcommands are in `health`, which checks a running
//! node, `dump`, which prints a data directory, and `level`, which prints and raises the cluster level.
//! `disaster` has `backup`, `restore` and `recover`, and `cluster` describes and changes a running cluster.
//!
//! The entry point is the library function `run`, so that the Python package can provide the same command.
//! This crate contains no broker logic.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "these macros panic on a closed pipe; use `output`"
)]

pub mod catalogue;
mod cli;
mod cluster;
mod disaster;
mod dump;
pub mod encoding;
mod env;
mod file;
pub mod findings;
mod health;
mod health_address;
pub mod kafka;
mod layers;
mod level;
mod loading;
mod logging;
mod misplaced;
mod notify;
mod output;
mod platform;
pub mod properties;
mod repair;
mod security;
mod serve;
mod set_aside;
pub mod settings;
pub mod table;
pub mod test_cluster;
mod values;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::BufWriter;

use chronik_node::Profile;

use cli::Action;
use dump::{DumpError, DumpOutcome};
pub use layers::{Source, Sourced};
use settings::Settings;
pub use values::check_kafka_key;

/// The command succeeded, or the node shut down cleanly.
const EXIT_OK: i32 = 0;
/// The command failed, or the node could not start or shut down cleanly.
const EXIT_FAILED: i32 = 1;
/// The command line or the configuration is invalid, or `dump` cannot find its input. No port was bound.
const EXIT_USAGE: i32 = 2;

/// Runs the server with the given arguments, of which the first is the program name.
///
/// Returns the exit code: 0 on success or after a clean shutdown, 1 if the command or the node failed, and 2
/// if the command line or the configuration is invalid. `health` returns 1 for an invalid configuration.
pub fn run(args: impl IntoIterator<Item = OsString>) -> i32 {
    let invocation = match cli::parse(args) {
        Ok(invocation) => invocation,
        Err(error) => {
            // Printing fails if the output is closed, and then there is nowhere to report the failure.
            let _ = error.print();
            return if error.use_stderr() { EXIT_USAGE } else { EXIT_OK };
        }
    };
    if let Action::Dump(options) = &invocation.action
        && !invocation.check
    {
        return run_dump(options, &invocation.flags);
    }
    if let Action::Health(options) = invocation.action
        && !invocation.check
    {
        return run_health_check(&invocation.flags, options);
    }
    // A health check must exit with 0 or 1, because Docker reserves exit code 2.
    let config_error_code =
        if matches!(invocation.action, Action::Health(_)) { EXIT_FAILED } else { EXIT_USAGE };
    let resolve = match invocation.action {
        Action::Remove | Action::CancelRemoval => Settings::resolve_for_removal,
        _ => Settings::resolve,
    };
    let Some((settings, mut findings)) = loading::load_or_print_errors(&invocation.flags, resolve) else {
        return config_error_code;
    };
    let finished = match &invocation.action {
        Action::Cluster(options) if !invocation.check || options.is_describe() => {
            return cluster::run(options, &settings, invocation.check);
        }
        _ if invocation.check => None,
        Action::Repair(options) => return repair::run(options, &settings),
        Action::Level { raise } => Some(level::run(&settings, *raise).map_err(|error| error.to_string())),
        Action::Disaster(command) => Some(disaster::run(command, &settings)),
        Action::SetAside(options) => Some(set_aside::run(options, &settings.data_dir.value)),
        _ => None,
    };
    if let Some(result) = finished {
        let Err(error) = result else { return EXIT_OK };
        output::write_stderr_line(format_args!("chronik-server: {error}"));
        return EXIT_FAILED;
    }
    if invocation.action == Action::Start || invocation.check {
        security::check_security_settings(&settings, &mut findings);
        if let Err(error) = Profile::SERVER.with_config(&settings.broker_config()) {
            findings.error("", error.to_string());
        }
        if !findings.errors.is_empty() {
            output::write_stderr_line(settings::format_errors(&findings).trim_end());
            return config_error_code;
        }
    }
    let summary =
        match invocation.check.then(|| security::load_and_summarize(&settings, &mut findings)).transpose() {
            Ok(summary) => summary,
            Err(message) => {
                output::write_stderr_line(format_args!("chronik-server: {message}"));
                return config_error_code;
            }
        };
    if invocation.check
        && invocation.action == Action::Start
        && let Err(error) = chronik_node::NodeServer::check(&serve::node_options(&settings))
    {
        output::write_stderr_line(format_args!("chronik-server: {error}"));
        return config_error_code;
    }
    let printed = output::write_stdout(&table::format_settings_table(&settings));
    if let Some(summary) = summary {
        for finding in findings.warnings.iter().chain(&findings.notes) {
            output::write_stderr_line(finding);
        }
        return match printed.and_then(|()| output::write_stdout(&format!("\n{summary}"))) {
            Ok(()) => EXIT_OK,
            Err(error) => {
                output::write_stderr_line(format_args!(
                    "chronik-server: cannot print the configuration: {error}; redirect standard output \
                     elsewhere"
                ));
                EXIT_FAILED
            }
        };
    }
    let _log_output = logging::init(&settings.log_filter.value);
    for warning in &findings.warnings {
        tracing::warn!("{warning}");
    }
    for note in &findings.notes {
        tracing::info!("{note}");
    }
    let result = match invocation.action {
        Action::Remove => serve::remove_node(&settings),
        Action::CancelRemoval => serve::cancel_removal(&settings),
        _ => serve::run(&settings, !invocation.flags.is_empty()),
    };
    match result {
        Ok(()) => EXIT_OK,
        Err(error) => {
            tracing::error!("{error}");
            if error.needs_operator() { EXIT_USAGE } else { EXIT_FAILED }
        }
    }
}

/// Runs the health check, prints the result as one line, and returns the exit code.
fn run_health_check(flags: &BTreeMap<&'static str, String>, options: health::HealthOptions) -> i32 {
    let target = match health_address::read().filter(|_| flags.is_empty()) {
        Some(target) => Ok(target),
        // A probe must not fail because of a setting that it does not need.
        None => match loading::load_or_print_errors(flags, Settings::resolve_addresses) {
            Some((settings, _)) => health::Target::of(&settings),
            None => return EXIT_FAILED,
        },
    };
    match target.and_then(|target| health::run(&target, options)) {
        Ok(node) => {
            let state = if options.safe_to_stop { "safe to stop" } else { "ready" };
            // The exit code carries the result, so a failure to print is ignored.
            let _ = output::write_stdout(&format!("node {node} is {state}\n"));
            EXIT_OK
        }
        Err(error) => {
            output::write_stderr_line(format_args!("chronik-server: {error}"));
            EXIT_FAILED
        }
    }
}

/// Dumps the given path, or the configured data directory if no path is given. Returns the exit code.
fn run_dump(options: &dump::DumpOptions, flags: &BTreeMap<&'static str, String>) -> i32 {
    let path = match &options.path {
        Some(path) => path.clone(),
        None => match loading::load_or_print_errors(flags, Settings::resolve) {
            Some((settings, _)) => settings.data_dir.value,
            None => return EXIT_USAGE,
        },
    };
    let mut out = BufWriter::new(std::io::stdout().lock());
    match dump::dump(options, &path, &mut out) {
        Ok(DumpOutcome::Clean) => EXIT_OK,
        Ok(DumpOutcome::Corrupt(count)) => {
            output::write_stderr_line(format_args!(
                "chronik-server: found corrupt data; see the output for each location ({count} in total)"
            ));
            EXIT_FAILED
        }
        Err(error) => {
            output::write_stderr_line(format_args!("chronik-server: {error}"));
            if matches!(error, DumpError::NotFound(_)) { EXIT_USAGE } else { EXIT_FAILED }
        }
    }
}
