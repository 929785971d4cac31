//! The limits of the REST API. `chronik_coordinator::registry::limits` has those of the registry's state.

/// Maximum size of a request body, in bytes.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// Time that a request may wait, in total, for the node to confirm its state and the change. It then fails with a 5xx
/// error.
pub const REQUEST_TIMEOUT_MS: u64 = 5_000;
/// Maximum number of query parameters of a request.
pub const PARAMETERS_MAX: usize = 128;
/// Maximum length of the name, namespace and id of an association's resource, in bytes.
pub const RESOURCE_NAME_BYTES_MAX: usize = 256;

/// Maximum length of the name of a reference.
pub(crate) const REFERENCE_NAME_BYTES_MAX: usize = 1_024;
