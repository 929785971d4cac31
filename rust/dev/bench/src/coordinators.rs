//! Finds the coordinator of a group or a transactional id through any broker.

use std::time::{Duration, Instant};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::FindCoordinatorRequest;
pub use chronik_wire::messages::find_coordinator::{GROUP, TRANSACTION};

use crate::client::Client;
use crate::error::BenchError;

/// The last non-flexible version of FindCoordinator.
const VERSION_MAX: i16 = 2;
/// How long to wait for a coordinator. The first lookup in a cluster has to create the internal topic.
const FIND_TIMEOUT: Duration = Duration::from_secs(20);
const FIND_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Returns the address of the coordinator of `key`, which is a group id or a transactional id depending on
/// `key_type`.
pub fn find_coordinator(client: &mut Client, key: &str, key_type: i8) -> Result<String, BenchError> {
    let version = client.negotiate_version::<FindCoordinatorRequest>(VERSION_MAX)?;
    let deadline = Instant::now() + FIND_TIMEOUT;
    loop {
        let request =
            FindCoordinatorRequest { key: key.into(), key_type, ..FindCoordinatorRequest::default() };
        let response = client.call(version, &request)?;
        match response.error_code {
            ErrorCode::NONE => return Ok(format!("{}:{}", response.host, response.port)),
            ErrorCode::COORDINATOR_NOT_AVAILABLE if Instant::now() < deadline => {
                std::thread::sleep(FIND_RETRY_INTERVAL);
            }
            code => {
                return Err(BenchError::ErrorResponse { what: format!("FindCoordinator of {key}"), code });
            }
        }
    }
}

/// Whether a coordinator's error code means that it is not active yet, so that the request should be retried.
pub fn is_retriable(code: ErrorCode) -> bool {
    code == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS || code == ErrorCode::NOT_COORDINATOR
}

/// Builds the error for a request `what` that failed with `code`.
pub fn response_error(what: &str, code: ErrorCode) -> BenchError {
    BenchError::ErrorResponse { what: what.into(), code }
}
