//! The parts of the produce path: record validation, forwarding to the leader, producer ids, and the
//! verification of transactions.
//!
//! The header of `api::handlers::produce` explains the steps of a request.

pub(crate) mod forwarded;
pub(crate) mod pending;
pub(crate) mod producer_ids;
pub(crate) mod record_rules;
mod schema_rules;
pub(crate) mod schema_validator;
pub(crate) mod verification;
