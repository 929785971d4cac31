//! The Python bindings for held requests, on which `chronik._explore` and `Cluster.application` are built.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use chronik_node::holding::{self, Decision, InjectedError, Stage};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{Offset, TopicId};
use pyo3::prelude::*;

use crate::error::BindingError;
use crate::gil::OwnerProcess;
use crate::interception::Interception;

/// Topic names, each with a partition number.
type Partitions = Vec<(String, i32)>;

/// A value that can be taken once. The child of a fork leaks it, because dropping it would wake a shard that does not
/// exist there.
struct OwnedOnce<T> {
    owner: OwnerProcess,
    value: Mutex<Option<T>>,
}

impl<T> OwnedOnce<T> {
    fn new(value: T) -> OwnedOnce<T> {
        OwnedOnce { owner: OwnerProcess::current(), value: Mutex::new(Some(value)) }
    }

    fn with<R>(&self, call: impl FnOnce(&T) -> Option<R>) -> Option<R> {
        self.value.lock().unwrap_or_else(PoisonError::into_inner).as_ref().and_then(call)
    }

    fn take(&self) -> Option<T> {
        self.owner.check_not_forked().ok()?;
        self.value.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl<T> Drop for OwnedOnce<T> {
    fn drop(&mut self) {
        if !self.owner.is_current() {
            std::mem::forget(self.value.get_mut().unwrap_or_else(PoisonError::into_inner).take());
        }
    }
}

/// Receives the requests that the brokers hold.
#[pyclass(frozen, module = "chronik._chronik")]
pub(crate) struct RequestHolder(OwnedOnce<holding::RequestHolder>);

impl RequestHolder {
    pub(crate) fn new(holder: holding::RequestHolder) -> RequestHolder {
        RequestHolder(OwnedOnce::new(holder))
    }
}

#[pymethods]
impl RequestHolder {
    /// Waits up to `limit_ms` for the next request.
    fn next(&self, py: Python<'_>, limit_ms: u64) -> Option<HeldRequest> {
        let limit = Duration::from_millis(limit_ms);
        py.detach(|| self.0.with(|holder| holder.next_request(limit))).map(HeldRequest::new)
    }

    /// Releases the requests that `next` has not returned, and holds no more. Idempotent.
    fn close(&self, py: Python<'_>) {
        py.detach(|| drop(self.0.take()));
    }
}

/// A request that waits for `release`.
#[pyclass(frozen, module = "chronik._chronik")]
pub(crate) struct HeldRequest {
    #[pyo3(get)]
    id: u64,
    /// The node and its number for the connection.
    #[pyo3(get)]
    connection: (i32, u64),
    #[pyo3(get)]
    is_pinned: bool,
    #[pyo3(get)]
    client_port: u16,
    #[pyo3(get)]
    client_id: String,
    #[pyo3(get)]
    api: &'static str,
    #[pyo3(get)]
    version: i16,
    #[pyo3(get)]
    is_served: bool,
    body: Bytes,
    response: Option<Bytes>,
    held: OwnedOnce<holding::HeldRequest>,
}

impl HeldRequest {
    fn new(held: holding::HeldRequest) -> HeldRequest {
        let exchange = &held.exchange;
        let (is_served, response) = match &held.stage {
            Stage::Arrived => (false, None),
            Stage::Served(response) => (true, response.clone()),
        };
        HeldRequest {
            id: exchange.id,
            connection: (exchange.node.0, exchange.connection),
            is_pinned: exchange.is_pinned,
            client_port: exchange.client_port,
            client_id: exchange.client_id.clone().unwrap_or_default(),
            api: exchange.api.name(),
            version: exchange.version,
            is_served,
            body: exchange.body.clone(),
            response,
            held: OwnedOnce::new(held),
        }
    }
}

#[pymethods]
impl HeldRequest {
    /// Decodes the request.
    fn request<'py>(&self, py: Python<'py>) -> Result<Bound<'py, PyAny>, BindingError> {
        crate::messages::decode_request_body(py, self.api, self.version, self.body.clone())
    }

    /// Decodes the response, if there is one.
    fn response<'py>(&self, py: Python<'py>) -> Result<Option<Bound<'py, PyAny>>, BindingError> {
        let after_correlation_id = self.response.as_ref().map(|frame| frame.slice(size_of::<i32>()..));
        let decode = |body| crate::messages::decode_response(py, self.api, self.version, body);
        after_correlation_id.map(decode).transpose()
    }

    /// Returns the name of the topic with this id, in Base64.
    fn topic_name(&self, id: &str) -> Option<String> {
        self.held.with(|held| held.topic_name(TopicId::from_base64(id)?).map(str::to_owned))
    }

    /// Lets the request continue. `error` is a code, whether the request is served first, a topic and a partition.
    #[pyo3(signature = (*, error=None, selection=None, drops_response=false, fetch_ends=Vec::new()))]
    fn release(
        &self,
        error: Option<(i16, bool, Option<String>, Option<i32>)>,
        selection: Option<(PyRef<'_, Interception>, Partitions)>,
        drops_response: bool,
        fetch_ends: Vec<(String, i32, i64)>,
    ) {
        let Some(held) = self.held.take() else { return };
        let error = error.map(|(code, is_after_serving, topic, partition)| InjectedError {
            code: ErrorCode(code),
            is_after_serving,
            topic,
            partition,
        });
        let fetch_ends =
            fetch_ends.into_iter().map(|(topic, partition, end)| (topic, partition, Offset(end))).collect();
        let selection = selection.map(|(rule, selected)| (rule.0.id(), selected));
        held.release(Decision { error, selection, drops_response, fetch_ends });
    }
}
