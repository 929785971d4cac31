//! Converts Rust errors to Python exceptions. All conversions go through this module.
//!
//! The exception classes are defined in Python (`chronik/errors.py`), because they derive from both
//! `ChronikError` and a built-in exception. This module maps each error to its class.

use chronik_node::{ClusterError, NodeError};
use pyo3::prelude::*;
use pyo3::types::PyType;

/// Why a call from Python failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BindingError {
    /// The cluster rejected the operation or could not complete it.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A node did not respond to an in-process request.
    #[error(transparent)]
    NoResponse(#[from] chronik_node::NoResponse),
    /// A client history cannot be parsed.
    #[error("invalid history: {0}")]
    History(#[from] chronik_history::ReadError),
    /// A record batch cannot be encoded.
    #[error("cannot encode the batch: {0}")]
    Build(#[from] chronik_wire::batch::BuildError),
    /// A record batch is malformed or corrupt.
    #[error("cannot decode the records: {0}")]
    Batch(#[from] chronik_wire::batch::BatchError),
    /// A request has an unknown API, version or field, or an invalid value.
    #[error("{0}")]
    Request(String),
    /// A field of a request has a value of the wrong type.
    #[error("{0}")]
    RequestType(String),
    /// A file that a setting refers to cannot be read.
    #[error("{0}")]
    UnreadableFile(String),
    /// A request that is too long for its own length fields.
    #[error("cannot encode the request: {0}")]
    Encode(#[from] chronik_wire::codec::EncodeError),
    /// A response cannot be decoded.
    #[error("cannot decode the response: {0}")]
    Decode(#[from] chronik_wire::codec::DecodeError),
    /// A key or value has no schema id, or does not match its schema.
    #[error("{0}")]
    Record(#[from] chronik_schema::RecordError),
    /// An exception raised by Python, which is passed through unchanged.
    #[error(transparent)]
    Python(#[from] PyErr),
    /// The cluster was used in the child of a `fork`.
    #[error(
        "this cluster was started by process {owner} and cannot be used in its child {child}: threads do not survive \
         fork(); start a cluster in the child, or pass only cluster.bootstrap_servers to it"
    )]
    Forked {
        /// The ID of the process that started the cluster.
        owner: u32,
        /// The ID of the process that made the call.
        child: u32,
    },
    /// A panic or another violated invariant.
    #[error("internal error in chronik: {0}; please report this bug")]
    Panicked(String),
}

impl BindingError {
    /// Returns the name of the exception class in `chronik.errors`.
    fn exception_class_name(&self) -> &'static str {
        match self {
            BindingError::Cluster(error) => cluster_error_class_name(error),
            BindingError::History(_)
            | BindingError::Build(_)
            | BindingError::Request(_)
            | BindingError::Encode(_) => "InvalidValueError",
            BindingError::NoResponse(_) => "AddressError",
            BindingError::UnreadableFile(_) => "SystemRefusedError",
            BindingError::RequestType(_) => "InvalidTypeError",
            BindingError::Batch(_) | BindingError::Decode(_) | BindingError::Record(_) => "DecodeError",
            BindingError::Forked { .. } => "ForkError",
            BindingError::Python(_) | BindingError::Panicked(_) => "InternalError",
        }
    }
}

fn cluster_error_class_name(error: &ClusterError) -> &'static str {
    match error {
        ClusterError::Node(error) => node_error_class_name(error),
        ClusterError::InvalidOption(_) | ClusterError::NotAReplica { .. } => "InvalidValueError",
        ClusterError::PortInUse { .. } => "AddressError",
        ClusterError::Disk { .. } | ClusterError::SnapshotFile { .. } => "SystemRefusedError",
        ClusterError::TimedOut { .. } | ClusterError::StillRunning { .. } => "ClusterTimeoutError",
        ClusterError::UnknownNode { .. }
        | ClusterError::UnknownTopic { .. }
        | ClusterError::UnknownPartition { .. } => "NotFoundError",
        ClusterError::GroupNotFound { .. } | ClusterError::MemberNotFound { .. } => "NotFoundError",
        ClusterError::EmptyGroup { .. } | ClusterError::NoQuorum { .. } => "ClusterStateError",
        ClusterError::TopicExists { .. } => "TopicExistsError",
        ClusterError::Kafka { .. } => "KafkaError",
        ClusterError::NotInMemory
        | ClusterError::SnapshotNodesMismatch { .. }
        | ClusterError::NotRunning { .. }
        | ClusterError::AlreadyRunning { .. }
        | ClusterError::Frozen { .. }
        | ClusterError::DiskStalled { .. }
        | ClusterError::NoLiveNode
        | ClusterError::Stopped => "ClusterStateError",
    }
}

fn node_error_class_name(error: &NodeError) -> &'static str {
    match error {
        NodeError::InvalidOption(_) | NodeError::InvalidConfig(_) => "InvalidValueError",
        NodeError::Bind { .. } => "AddressError",
        NodeError::DataDirectory { .. } | NodeError::System { .. } => "SystemRefusedError",
        NodeError::StillRunning { .. } => "ClusterTimeoutError",
        NodeError::Start { .. }
        | NodeError::OutdatedPeer { .. }
        | NodeError::Removal { .. }
        | NodeError::Cancellation { .. }
        | NodeError::Level(_)
        | NodeError::Stopped => "ClusterStateError",
    }
}

impl From<BindingError> for PyErr {
    fn from(failure: BindingError) -> PyErr {
        Python::attach(|py| to_py_err(py, failure))
    }
}

/// Converts an error to the corresponding Python exception.
pub(crate) fn to_py_err(py: Python<'_>, failure: BindingError) -> PyErr {
    let class = match import_exception_class(py, failure.exception_class_name()) {
        Ok(class) => class,
        // The installed package is broken, and the import error is more useful than the original error.
        Err(error) => return error,
    };
    let text = failure.to_string();
    match failure {
        BindingError::Cluster(ClusterError::Kafka { code, .. }) => PyErr::from_type(class, (text, code)),
        BindingError::Python(error) => error,
        _ => PyErr::from_type(class, text),
    }
}

fn import_exception_class<'py>(py: Python<'py>, name: &str) -> PyResult<Bound<'py, PyType>> {
    Ok(py.import("chronik.errors")?.getattr(name)?.cast_into::<PyType>()?)
}
