//! Detects security settings that would silently have no effect.
//!
//! The catalogue validates each setting in isolation. This module compares the settings with the listeners: a
//! setting that nothing reads is an error if ignoring it would leave encryption, authentication or
//! authorization off, and a warning otherwise. `summary` reports what protects each port.
//!
//! Tests: tests/server/test_security_review.py.

mod prefixes;
mod review;
mod server;
mod summary;

use std::collections::BTreeMap;

use chronik_broker::security::SecurityProtocol;

use self::review::SecurityReview;
pub use self::summary::{PortSecurity, SecuritySummary, load_and_summarize_security};

/// Reviews the configuration of a server, without reading files. Returns the warnings.
///
/// # Errors
/// One message for each setting that would leave a protection off.
pub fn review_security(
    config: &BTreeMap<String, String>,
    has_raft_listener: bool,
) -> Result<Vec<String>, Vec<String>> {
    let mut review = SecurityReview::new(config, None).map_err(|error| vec![error])?;
    review.check_listener_prefixes();
    review.check_server_only_settings(has_raft_listener);
    review.into_result()
}

/// Reviews the configuration of an embedded cluster whose default listener uses `protocol`. Tests share
/// settings between clusters with different protocols, so an unused setting without a listener prefix is
/// accepted.
pub(crate) fn review_test_cluster(
    config: &BTreeMap<String, String>,
    protocol: Option<SecurityProtocol>,
) -> Result<Vec<String>, Vec<String>> {
    // The caller reports invalid listeners.
    let Ok(mut review) = SecurityReview::new(config, protocol) else { return Ok(Vec::new()) };
    review.check_listener_prefixes();
    review.into_result()
}
