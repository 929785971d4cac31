//! Who coordinates a group or a transactional id, asked of any broker.

use std::time::{Duration, Instant};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::FindCoordinatorRequest;
pub use chronik_wire::messages::find_coordinator::{GROUP, TRANSACTION};

use crate::client::Client;
use crate::error::BenchError;

/// The last version that asks for one key in the old encoding.
const VERSION_MAX: i16 = 2;
/// Longest wait for a coordinator: the first of a cluster has its topic created for it.
const FIND_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause between two questions.
const FIND_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The address of the coordinator of `key`, a group's name or a transactional id as `key_type` says.
pub fn find(client: &mut Client, key: &str, key_type: i8) -> Result<String, BenchError> {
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

/// Whether a coordinator's answer means that it is about to become active: to be asked again.
pub fn is_retriable(code: ErrorCode) -> bool {
    code == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS || code == ErrorCode::NOT_COORDINATOR
}

/// An error for whatever a coordinator refused.
pub fn response_error(what: &str, code: ErrorCode) -> BenchError {
    BenchError::ErrorResponse { what: what.into(), code }
}
