//! The position of a scan as text that needs no escaping in a URL: `0.120_2.7` is offset 120 of partition 0 and offset 7
//! of partition 2. A partition that is not listed has been read completely. The node keeps no state between requests.

use std::collections::BTreeMap;

use crate::response::{HttpError, Status};

/// Encodes pairs of partition and offset. Returns `None` if there are none, which means that the scan is
/// complete.
pub(super) fn encode(positions: impl Iterator<Item = (i32, i64)>) -> Option<String> {
    let entries: Vec<_> = positions.map(|(partition, offset)| format!("{partition}.{offset}")).collect();
    (!entries.is_empty()).then(|| entries.join("_"))
}

pub(super) fn decode(text: &str) -> Result<BTreeMap<i32, i64>, HttpError> {
    let parse = |entry: &str| {
        let (partition, offset) = entry.split_once('.')?;
        Some((partition.parse().ok()?, offset.parse().ok()?))
    };
    let invalid = |entry: &str| {
        Status::BAD_REQUEST
            .with_message(format!("invalid cursor entry {entry:?}; pass the cursor of the previous response"))
    };
    text.split('_').map(|entry| parse(entry).ok_or_else(|| invalid(entry))).collect()
}
