//! The parts of the produce path: record validation, forwarding to the leader, producer ids, and the
//! verification and markers of transactions.
//!
//! The header of `handlers::produce` explains the steps of a request.

pub(crate) mod forwarded;
pub(crate) mod markers;
pub(crate) mod pending;
pub(crate) mod producer_id_base;
pub(crate) mod producer_ids;
pub(crate) mod record_rules;
mod schema_rules;
pub(crate) mod schema_validator;
pub(crate) mod transactional;
pub(crate) mod verification;
