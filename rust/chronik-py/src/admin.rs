//! The commands of `chronik-admin`. Their transport and their console are one Python object, the
//! `Host` of `chronik/_cli/admin_host.py`.
//!
//! The commands keep the GIL. They wait only inside that object's methods, which release it and handle Ctrl-C.

use std::cell::RefCell;
use std::time::Duration;

use bytes::Bytes;
use chronik_admin::configs::{self, ListOptions, Resource};
use chronik_admin::{
    Client, Console, ElectOptions, EncodedRequest, Error, RebalanceOptions, Report, Result, Task, Transport,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::metadata::MetadataResponseBroker;
use pyo3::call::PyCallArgs;
use pyo3::conversion::FromPyObjectOwned;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use serde_json::Value;

/// Returns the state of the cluster as JSON and as lines.
#[pyfunction]
pub(crate) fn describe_cluster(host: Bound<'_, PyAny>) -> PyResult<(Option<String>, Vec<String>)> {
    let Report { json, lines } = Host::run(host, |client, _| chronik_admin::describe(client))?;
    Ok((json, lines))
}

/// Returns the table of the first of `total` background tasks, which are given as JSON.
#[pyfunction]
pub(crate) fn format_tasks(host: Bound<'_, PyAny>, tasks: &str, total: usize) -> PyResult<Vec<String>> {
    let tasks: Vec<Task> =
        serde_json::from_str(tasks).map_err(|error| PyValueError::new_err(error.to_string()))?;
    Host::run(host, |_, console| chronik_admin::format_tasks(console, &tasks, total))
}

/// Runs `chronik cluster rebalance` with the parsed `options`.
#[pyfunction]
pub(crate) fn rebalance(host: Bound<'_, PyAny>, options: &Bound<'_, PyAny>) -> PyResult<()> {
    Host::run(host, |client, _| {
        let options = RebalanceOptions {
            dry_run: read_option(options, "dry_run")?,
            yes: read_option(options, "yes")?,
            exclude: read_option(options, "exclude")?,
            topics: read_option(options, "topic")?,
            replication_factor: read_option(options, "replication_factor")?,
        };
        chronik_admin::rebalance(client, &options)
    })
}

/// Runs `chronik cluster elect` with the parsed `options`.
#[pyfunction]
pub(crate) fn elect(host: Bound<'_, PyAny>, options: &Bound<'_, PyAny>) -> PyResult<()> {
    Host::run(host, |client, _| {
        let options = ElectOptions {
            unclean: read_option(options, "unclean")?,
            allow_empty: read_option(options, "allow_empty")?,
            topic: read_option(options, "topic")?,
            partitions: read_option::<Option<_>>(options, "partition")?.unwrap_or_default(),
            yes: read_option(options, "yes")?,
        };
        chronik_admin::elect(client, &options)
    })
}

/// Runs the `action` of `chronik configs` with the parsed `options`.
#[pyfunction]
pub(crate) fn run_configs(host: Bound<'_, PyAny>, action: &str, options: &Bound<'_, PyAny>) -> PyResult<()> {
    Host::run(host, |client, _| {
        let topic: Option<String> = read_option(options, "topic")?;
        let group: Option<String> = read_option(options, "group")?;
        let broker: Option<i32> = read_option(options, "broker")?;
        let resource = match (&topic, &group, broker) {
            (Some(name), ..) => Resource::Topic(name),
            (_, Some(name), _) => Resource::Group(name),
            (.., Some(node)) => Resource::Broker(node),
            _ => Resource::Cluster,
        };
        match action {
            "set" => configs::set(client, resource, read_option(options, "settings")?),
            "unset" => configs::unset(client, resource, read_option(options, "names")?),
            _ => {
                let options = ListOptions {
                    search: read_option(options, "search")?,
                    all: read_option(options, "all")?,
                    quiet: read_option(options, "json")?,
                };
                configs::list_with_sources(client, resource, &options)
            }
        }
    })
}

/// Formats a number of bytes in a binary unit, such as `512 B` or `1.5 MiB`.
#[pyfunction]
pub(crate) fn format_size(bytes: u64) -> String {
    chronik_admin::format::size(bytes)
}

fn read_option<'py, T: FromPyObjectOwned<'py>>(options: &Bound<'py, PyAny>, name: &str) -> Result<T> {
    let value = options.getattr(name).and_then(|value| value.extract().map_err(Into::into));
    value.map_err(|error| Error::Usage(format!("--{}: {error}", name.replace('_', "-"))))
}

struct Host<'py> {
    object: Bound<'py, PyAny>,
    /// The exception behind [`Error::Aborted`].
    aborted_by: RefCell<Option<PyErr>>,
}

impl<'py> Host<'py> {
    fn run<T>(
        object: Bound<'py, PyAny>,
        command: impl FnOnce(&mut Client, &dyn Console) -> Result<T>,
    ) -> PyResult<T> {
        let timeout = Duration::from_secs_f64(object.getattr("timeout")?.extract()?);
        let host = Host { object, aborted_by: RefCell::default() };
        let result = command(&mut Client::new(&mut &host, &host, timeout), &host);
        result.map_err(|error| host.to_exception(error))
    }

    /// Calls a method. Any exception aborts the command.
    fn invoke<T: FromPyObjectOwned<'py>>(&self, method: &str, arguments: impl PyCallArgs<'py>) -> Result<T> {
        let result = self.object.call_method1(method, arguments);
        result
            .and_then(|value| value.extract().map_err(Into::into))
            .map_err(|exception| self.abort(exception))
    }

    fn invoke_for_effect(&self, method: &str, arguments: impl PyCallArgs<'py>) -> Result {
        self.object.call_method1(method, arguments).map(drop).map_err(|exception| self.abort(exception))
    }

    fn abort(&self, exception: PyErr) -> Error {
        self.aborted_by.replace(Some(exception));
        Error::Aborted
    }

    /// Converts the exception of a request, which the command may retry or report.
    fn to_error(&self, exception: PyErr) -> Error {
        match self.invoke::<Option<(String, String, i16)>>("classify", (exception.value(self.object.py()),)) {
            Ok(Some((kind, message, code))) => match kind.as_str() {
                "usage" => Error::Usage(message),
                "unavailable" => Error::Unavailable(message),
                "kafka" => Error::Kafka { code: ErrorCode(code), message },
                _ => Error::Failed(message),
            },
            Ok(None) => self.abort(exception),
            Err(aborted) => aborted,
        }
    }

    fn to_exception(&self, error: Error) -> PyErr {
        if let Some(exception) = self.aborted_by.take() {
            return exception;
        }
        let description = match error {
            Error::Usage(message) => ("usage", message, 0),
            Error::Unavailable(message) => ("unavailable", message, 0),
            Error::Kafka { code, message } => ("kafka", message, code.0),
            Error::UnknownTopic(topic) => ("unknown topic", topic, 0),
            Error::Failed(_) | Error::Aborted => ("failed", error.to_string(), 0),
        };
        self.object.call_method1("new_error", description).map_or_else(|failure| failure, PyErr::from_value)
    }
}

impl Transport for &Host<'_> {
    fn call(
        &mut self,
        node: Option<i32>,
        request: &EncodedRequest,
        timeout: Option<Duration>,
    ) -> Result<(i16, Bytes)> {
        let seconds = timeout.map(|timeout| timeout.as_secs_f64());
        let bodies = request.bodies.clone();
        let arguments = (node, request.api.name(), request.api as i16, bodies, seconds);
        let response = self.object.call_method1("call", arguments).and_then(|response| response.extract());
        response.map_err(|exception| self.to_error(exception))
    }

    fn set_brokers(&mut self, brokers: &[MetadataResponseBroker]) -> Result {
        let brokers: Vec<_> =
            brokers.iter().map(|broker| (broker.node_id, broker.host.as_str(), broker.port)).collect();
        self.invoke_for_effect("set_brokers", (brokers,))
    }
}

impl Console for Host<'_> {
    fn program(&self) -> &'static str {
        "chronik"
    }

    fn print(&self, report: &Report) -> Result {
        self.invoke_for_effect("print", (report.json.as_deref(), report.lines.clone()))
    }

    fn notice(&self, text: &str) -> Result {
        self.invoke_for_effect("notice", (text,))
    }

    fn confirm(&self, prompt: &str) -> Result<bool> {
        self.invoke("confirm", (prompt,))
    }

    fn is_terminal(&self) -> Result<bool> {
        self.invoke("is_terminal", ())
    }

    fn can_show_progress(&self) -> Result<bool> {
        self.invoke("can_show_progress", ())
    }

    fn show_progress(&self, done: i64, total: i64) -> Result {
        self.invoke_for_effect("show_progress", (done, total))
    }

    fn clear_progress(&self) -> Result {
        self.invoke_for_effect("clear_progress", ())
    }

    fn sleep(&self, duration: Duration) -> Result {
        self.invoke_for_effect("sleep", (duration.as_secs_f64(),))
    }

    fn format_table(&self, rows: &[Value], columns: &[&str]) -> Result<Vec<String>> {
        self.invoke("format_table", (Value::from(rows).to_string(), columns.to_vec()))
    }

    fn explain(&self, error: Error) -> Result<String> {
        self.invoke("explain", (self.to_exception(error).value(self.object.py()),))
    }
}
