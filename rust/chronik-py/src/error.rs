//! The only place where failures become Python exceptions.
//!
//! The classes are defined in Python (`chronik/errors.py`), because they derive from `ChronikError` and from a built-in
//! class at once; here each kind of failure is given its class.

use chronik_node::{ClusterError, NodeError};
use pyo3::prelude::*;
use pyo3::types::PyType;

/// Why a call from Python failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BindingError {
    /// The cluster refused or could not.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A node did not respond to an in-process request.
    #[error(transparent)]
    NoResponse(#[from] chronik_node::NoResponse),
    /// A history is not one.
    #[error("invalid history: {0}")]
    History(#[from] chronik_history::ReadError),
    /// A batch cannot be written.
    #[error("cannot encode the batch: {0}")]
    Build(#[from] chronik_wire::batch::BuildError),
    /// Bytes are no batch, or a damaged one.
    #[error("cannot decode the records: {0}")]
    Batch(#[from] chronik_wire::batch::BatchError),
    /// No such request, version or field, or a value that does not fit.
    #[error("{0}")]
    Request(String),
    /// A field of a request has a value of the wrong type.
    #[error("{0}")]
    RequestType(String),
    /// A request that is too long for its own length fields.
    #[error("cannot encode the request: {0}")]
    Encode(#[from] chronik_wire::codec::EncodeError),
    /// Bytes are not the answer they should be.
    #[error("cannot decode the response: {0}")]
    Decode(#[from] chronik_wire::codec::DecodeError),
    /// What Python itself raised.
    #[error(transparent)]
    Python(#[from] PyErr),
    /// Used in the child of a fork.
    #[error(
        "this cluster was started by process {owner} and cannot be used in its child {child}: threads do not survive \
         fork(); start a cluster in the child, or pass only cluster.bootstrap_servers to it"
    )]
    Forked {
        /// The process that started it.
        owner: u32,
        /// The process that called.
        child: u32,
    },
    /// A broken invariant.
    #[error("internal error in chronik: {0}; please report this bug")]
    Panicked(String),
}

impl BindingError {
    /// The name of its class in `chronik.errors`.
    fn exception_class_name(&self) -> &'static str {
        match self {
            BindingError::Cluster(error) => cluster_error_class_name(error),
            BindingError::History(_)
            | BindingError::Build(_)
            | BindingError::Request(_)
            | BindingError::Encode(_) => "InvalidValueError",
            BindingError::NoResponse(_) => "AddressError",
            BindingError::RequestType(_) => "InvalidTypeError",
            BindingError::Batch(_) | BindingError::Decode(_) => "DecodeError",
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

/// The Python exception for a failure.
pub(crate) fn to_py_err(py: Python<'_>, failure: BindingError) -> PyErr {
    let class = match import_exception_class(py, failure.exception_class_name()) {
        Ok(class) => class,
        // The package is broken; its import error says more than ours would.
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
