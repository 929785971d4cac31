//! Errors of the benchmark. A failed measurement reports the step that failed and never prints a number.

use std::io;

use chronik_node::kafka_client::ClientError;
use chronik_wire::codec::{DecodeError, EncodeError};
use chronik_wire::error_code::ErrorCode;
use thiserror::Error;

/// The reason why a measurement failed.
#[derive(Debug, Error)]
pub enum BenchError {
    /// A socket, a file or a child process failed.
    #[error("{what}: {source}")]
    Io {
        /// The action that failed, such as "sending a request".
        what: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The response does not match the layout of its version.
    #[error("cannot decode the response")]
    Decode(#[from] DecodeError),
    /// A request cannot be encoded in the chosen version.
    #[error("cannot encode the request")]
    Encode(#[from] EncodeError),
    /// A record batch cannot be built.
    #[error("cannot build the record batch")]
    Batch(#[from] chronik_wire::batch::BuildError),
    /// The broker responded with an error code.
    #[error("{what} failed with {code:?}")]
    ErrorResponse {
        /// The request that failed.
        what: String,
        /// The error code in the response.
        code: ErrorCode,
    },
    /// The broker lacks an API or a version that the load generator needs.
    #[error("the peer offers no {api} in versions {from} to {to}")]
    Version {
        /// The name of the API.
        api: &'static str,
        /// Lowest usable version.
        from: i16,
        /// Highest usable version.
        to: i16,
    },
    /// A timeout, an invalid option or an unexpected result, described by the message.
    #[error("{0}")]
    Unexpected(String),
}

impl BenchError {
    /// Returns a function that wraps an I/O error with the action that failed.
    pub fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> BenchError {
        let what = what.into();
        move |source| BenchError::Io { what, source }
    }
}

impl From<ClientError> for BenchError {
    fn from(error: ClientError) -> BenchError {
        match error {
            ClientError::Connect(source) => BenchError::io("connecting")(source),
            ClientError::Send(source) => BenchError::io("sending a request")(source),
            ClientError::Receive(source) => BenchError::io("waiting for a response")(source),
            ClientError::Closed => BenchError::Unexpected("the peer closed the connection".into()),
            ClientError::Encode(error) => BenchError::Encode(error),
            ClientError::Frame(_) => BenchError::Unexpected("the response has an invalid length".into()),
            ClientError::Decode(error) => BenchError::Decode(error),
            ClientError::Correlation { expected, received } => {
                BenchError::Unexpected(format!("expected correlation id {expected}, received {received}"))
            }
        }
    }
}
