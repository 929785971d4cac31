//! Applies a topic's settings to a produced batch: compacted topics require keys, timestamps must be within
//! the configured bounds, and the batch is recompressed if the topic specifies another codec.

use bytes::BytesMut;
use chronik_metadata::{TimestampType, TopicConfig};
use chronik_wire::batch::{
    BatchError, BatchView, RecordRules, RecordViolation, into_mutable, recompress, stamp_append_time,
    stamp_create_time, validate_records,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::produce::BatchIndexAndErrorMessage;

use crate::limits::RECORD_ERROR_MESSAGES_MAX;

/// The error code and details with which a batch is rejected.
#[derive(Debug)]
pub(crate) struct BatchRejection {
    pub(crate) code: ErrorCode,
    pub(crate) message: Option<String>,
    /// The records that caused the rejection (KIP-467). The client fails the batch's other records with a
    /// generic error.
    pub(crate) record_errors: Vec<BatchIndexAndErrorMessage>,
}

impl From<ErrorCode> for BatchRejection {
    fn from(code: ErrorCode) -> Self {
        BatchRejection { code, message: None, record_errors: Vec::new() }
    }
}

impl From<BatchError> for BatchRejection {
    fn from(error: BatchError) -> Self {
        BatchRejection { message: Some(error.to_string()), ..error.error_code().into() }
    }
}

/// Validates the records of a batch and returns the batch as it will be stored, in an unshared buffer.
///
/// The batch is recompressed if the topic specifies another codec. Its maximum timestamp is set to `wall_ms`
/// for `LogAppendTime`, and is otherwise corrected to match the records.
pub(crate) fn prepare_for_storage(
    batch: BatchView,
    settings: &TopicConfig,
    wall_ms: i64,
) -> Result<BytesMut, BatchRejection> {
    let header = *batch.header();
    let uses_append_time = settings.timestamp_type == TimestampType::LogAppendTime;
    let oldest = wall_ms.saturating_sub(settings.timestamp_before_max_ms);
    let newest = wall_ms.saturating_add(settings.timestamp_after_max_ms);
    let rules = RecordRules {
        requires_key: settings.cleanup.compact,
        allowed_timestamps: (!uses_append_time).then_some(oldest..=newest),
    };
    let summary = validate_records(&batch, &rules)?;
    if !summary.rejected.is_empty() {
        return Err(reject_records(&summary.rejected, &rules));
    }
    let codec = header.attributes.compression()?;
    let stored = match settings.compression.filter(|topic_codec| *topic_codec != codec) {
        Some(topic_codec) => {
            recompress(&batch, topic_codec, settings.max_message_bytes.min(crate::limits::BATCH_BYTES_MAX))?
        }
        None => batch.into_bytes(),
    };
    // A large batch is by now the only user of its frame's buffer and is not copied. A small batch that still
    // shares its buffer is cheap to copy.
    let mut stored = into_mutable(stored);
    if uses_append_time {
        stamp_append_time(&mut stored, wall_ms);
    } else if header.max_timestamp != summary.max_timestamp || header.attributes.is_log_append_time() {
        stamp_create_time(&mut stored, summary.max_timestamp);
    }
    Ok(stored)
}

fn reject_records(violations: &[(i32, RecordViolation)], rules: &RecordRules) -> BatchRejection {
    let describe = |violation: &RecordViolation| match (violation, &rules.allowed_timestamps) {
        (RecordViolation::MissingKey, _) => "Compacted topic cannot accept message without key".to_owned(),
        (RecordViolation::TimestampOutOfRange(time), Some(allowed)) => {
            format!(
                "Timestamp {time} of message is out of range. The timestamp should be within [{}, {}]",
                allowed.start(),
                allowed.end()
            )
        }
        _ => "Invalid timestamp type in message. Producer should not set timestamp type to LogAppendTime."
            .to_owned(),
    };
    let has_timestamp_error =
        violations.iter().any(|(_, violation)| *violation != RecordViolation::MissingKey);
    let records =
        violations.iter().enumerate().map(|(position, (index, violation))| BatchIndexAndErrorMessage {
            batch_index: *index,
            batch_index_error_message: (position < RECORD_ERROR_MESSAGES_MAX).then(|| describe(violation)),
        });
    let first =
        violations.first().map(|(index, violation)| format!(" Record {index}: {}", describe(violation)));
    let cause = if has_timestamp_error {
        "invalid timestamp".to_owned()
    } else {
        format!("{} record errors in total", violations.len())
    };
    BatchRejection {
        code: if has_timestamp_error { ErrorCode::INVALID_TIMESTAMP } else { ErrorCode::INVALID_RECORD },
        message: Some(format!(
            "One or more records have been rejected due to {cause}.{}",
            first.unwrap_or_default()
        )),
        record_errors: records.collect(),
    }
}
