//! The broker configuration that the transaction coordinator uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::types::NodeId;

use super::limits;

/// The configuration of a transaction coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionsConfig {
    /// The maximum transaction timeout that a producer may request, in milliseconds:
    /// `transaction.max.timeout.ms`.
    pub timeout_ms_max: i32,
    /// How long an idle transactional ID is retained, in milliseconds: `transactional.id.expiration.ms`.
    pub id_expiration_ms: i64,
    /// How long an EndTxn waits for its markers, in milliseconds. It then fails with the retriable
    /// `CONCURRENT_TRANSACTIONS`.
    pub end_wait_ms_max: i64,
    /// The state size above which new transactional IDs are rejected, in bytes.
    pub state_bytes_max: usize,
    /// The earliest wall-clock time from which idle time is measured. It is set for a cluster that was opened
    /// from a snapshot file, so that the age of the file does not expire transactional IDs.
    pub ages_from_ms: Option<i64>,
}

impl Default for TransactionsConfig {
    fn default() -> Self {
        TransactionsConfig {
            timeout_ms_max: 15 * 60 * 1_000,
            id_expiration_ms: 7 * 24 * 60 * 60 * 1_000,
            end_wait_ms_max: limits::END_WAIT_MS_MAX,
            state_bytes_max: crate::limits::STATE_BYTES_MAX,
            ages_from_ms: None,
        }
    }
}

impl TransactionsConfig {
    /// Resolves the configuration of `node` from the metadata image and the node's static configuration.
    pub fn from_image(
        image: &Arc<MetaImage>,
        node: NodeId,
        static_config: &BTreeMap<String, String>,
    ) -> TransactionsConfig {
        // The configuration catalogue has validated the values. Fall back to the default if one still does
        // not parse.
        let number = |name: &str| -> Option<i32> {
            image.resolve_broker_config(name, node, static_config)?.value?.trim().parse().ok()
        };
        let defaults = TransactionsConfig::default();
        TransactionsConfig {
            timeout_ms_max: number("transaction.max.timeout.ms").unwrap_or(defaults.timeout_ms_max),
            id_expiration_ms: number("transactional.id.expiration.ms")
                .map_or(defaults.id_expiration_ms, i64::from),
            ..defaults
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_config_overrides_the_kafka_defaults() {
        let image = Arc::new(MetaImage::default());
        let config = |statics| TransactionsConfig::from_image(&image, NodeId(1), &statics);
        assert_eq!(config(BTreeMap::new()), TransactionsConfig::default());
        let set = config(BTreeMap::from([
            ("transaction.max.timeout.ms".to_owned(), "5000".to_owned()),
            ("transactional.id.expiration.ms".to_owned(), "60000".to_owned()),
        ]));
        assert_eq!((set.timeout_ms_max, set.id_expiration_ms), (5_000, 60_000));
    }
}
