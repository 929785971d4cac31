//! The only place where failures become Python exceptions.
//!
//! The classes are defined in Python (`chronik/errors.py`), because they derive from `ChronikError` and from a built-in
//! class at once; here each kind of failure is given its class.

use chronik_node::{ClusterError, NodeError};
use pyo3::prelude::*;
use pyo3::types::PyType;

/// Why a call from Python failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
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

impl Failure {
    /// The name of its class in `chronik.errors`.
    fn class(&self) -> &'static str {
        match self {
            Failure::Cluster(error) => cluster_class(error),
            Failure::History(_) | Failure::Build(_) | Failure::Request(_) | Failure::Encode(_) => {
                "InvalidValueError"
            }
            Failure::NoResponse(_) => "AddressError",
            Failure::RequestType(_) => "InvalidTypeError",
            Failure::Batch(_) | Failure::Decode(_) => "DecodeError",
            Failure::Forked { .. } => "ForkError",
            Failure::Python(_) | Failure::Panicked(_) => "InternalError",
        }
    }
}

fn cluster_class(error: &ClusterError) -> &'static str {
    match error {
        ClusterError::Node(error) => node_class(error),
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

fn node_class(error: &NodeError) -> &'static str {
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

impl From<Failure> for PyErr {
    fn from(failure: Failure) -> PyErr {
        Python::attach(|py| raise(py, failure))
    }
}

/// The Python exception for a failure.
pub(crate) fn raise(py: Python<'_>, failure: Failure) -> PyErr {
    let class = match class(py, failure.class()) {
        Ok(class) => class,
        // The package is broken; its import error says more than ours would.
        Err(error) => return error,
    };
    let text = failure.to_string();
    match failure {
        Failure::Cluster(ClusterError::Kafka { code, .. }) => PyErr::from_type(class, (text, code)),
        Failure::Python(error) => error,
        _ => PyErr::from_type(class, text),
    }
}

fn class<'py>(py: Python<'py>, name: &str) -> PyResult<Bound<'py, PyType>> {
    Ok(py.import("chronik.errors")?.getattr(name)?.cast_into::<PyType>()?)
}
