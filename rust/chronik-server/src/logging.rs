//! Writes the server's log to standard error, with the filter from `--log`, `RUST_LOG` or the configuration
//! file.
//!
//! The filter accepts a level (`info`) and `target=level` pairs, which is the subset of the usual syntax that
//! needs no regular expressions. The targets `chronik_server::fetch_handler` and `chronik_raft::read_index`
//! are documented for operators, so they are fixed names and not module paths.

use chronik_node::{LogOutput, LogRateLayer};
use thiserror::Error;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

pub(crate) const DEFAULT_FILTER: &str = "info";

/// An invalid log filter.
#[derive(Debug, Error)]
#[error(
    "\"{0}\" is not a valid log filter; expected a level (error, warn, info, debug, trace, off) or \
     comma-separated target=level pairs"
)]
pub(crate) struct FilterError(String);

pub(crate) fn parse_filter(text: &str) -> Result<Targets, FilterError> {
    // A span filter or a misspelt level would parse as a target that matches nothing, and silence the log.
    let is_misspelt = |part: &str| !part.contains('=') && part.parse::<LevelFilter>().is_err();
    if text.contains(['[', '{']) || text.split(',').any(is_misspelt) {
        return Err(FilterError(text.to_owned()));
    }
    text.parse().map_err(|_| FilterError(text.to_owned()))
}

/// Installs a subscriber that logs to standard error. If the server is embedded in a program that has
/// installed its own subscriber, that subscriber is kept.
pub(crate) fn init(filter: &str) -> LogOutput {
    // Callers have already validated the filter. Fall back to the default if it is invalid anyway.
    let default = Targets::new().with_default(LevelFilter::INFO);
    let filter = parse_filter(filter).unwrap_or(default);
    let (writer, output) = LogOutput::start();
    let layer = tracing_subscriber::fmt::layer()
        .with_writer(writer)
        .with_ansi(crate::platform::stderr_supports_escape_codes());
    let _ = tracing_subscriber::registry().with(filter).with(LogRateLayer::default()).with(layer).try_init();
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_and_targets_parse() {
        let filter = parse_filter("warn,chronik_server::fetch_handler=debug").unwrap();
        assert_eq!(filter.default_level(), Some(LevelFilter::WARN));
        assert!(parse_filter("info").is_ok());
        assert!(parse_filter("off").is_ok());
    }

    #[test]
    fn invalid_filters_are_rejected() {
        assert!(parse_filter("chronik=loud").is_err());
        assert!(parse_filter("warning").is_err());
        assert!(parse_filter("degub,chronik=info").is_err());
        assert!(parse_filter("[span]=debug").is_err());
    }
}
