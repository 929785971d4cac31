//! Applies a topic's settings to a produced batch: compacted topics require keys, timestamps must be within
//! the configured bounds, and the batch is recompressed if the topic specifies another codec, or if not every client
//! could decompress it.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_metadata::{TimestampType, TopicConfig};
use chronik_wire::batch::{
    BatchError, BatchHeader, BatchLimits, BatchView, Compression, HEADER_BYTES, RecordRules, RecordViolation,
    RecordsSummary, into_mutable, recompress, stamp_append_time, stamp_create_time, validate_produced,
    validate_records_up_to,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::produce::BatchIndexAndErrorMessage;

use crate::limits::{self, RECORD_ERROR_MESSAGES_MAX};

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

fn reject_window(window_bytes: usize) -> BatchRejection {
    let message = format!(
        "Decompressing the batch takes up to {} MiB, which needs --memory-limit {}MiB. Send smaller batches, or \
         lower the compression level.",
        window_bytes.div_ceil(1 << 20),
        chronik_replica::MemoryBudget::limit_for_entry(window_bytes).div_ceil(1 << 20)
    );
    BatchRejection { message: Some(message), ..ErrorCode::MESSAGE_TOO_LARGE.into() }
}

/// A batch as it will be stored, in an unshared buffer, and its original header.
pub(crate) type PrepareResult = Result<(BytesMut, BatchHeader), BatchRejection>;

/// The records of one partition of a Produce request, with all that is needed to prepare them on any thread.
pub(crate) struct ProducedBatch {
    pub(crate) records: Bytes,
    pub(crate) settings: Arc<TopicConfig>,
    pub(crate) allows_zstd: bool,
    /// The largest batch that the node's memory limit allows.
    pub(crate) entry_bytes_max: usize,
    pub(crate) wall_ms: i64,
}

impl ProducedBatch {
    /// Estimates the CPU time of the preparation, as the size of an uncompressed batch that takes as long.
    pub(crate) fn cost(&self) -> usize {
        self.records.len().saturating_mul(match (self.codec(), self.new_codec()) {
            (_, Some(_)) => limits::COMPRESSION_COST,
            (Compression::None, None) => 1,
            (_, None) => limits::DECOMPRESSION_COST,
        })
    }

    /// Estimates the memory of the preparation, in addition to the request.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.window_bytes().min(self.entry_bytes_max)
            + if self.may_grow() { 2 * self.stored_bytes_max() } else { 0 }
    }

    /// Whether the stored batch can be larger than the received one.
    pub(crate) fn may_grow(&self) -> bool {
        self.new_codec().is_some() || self.window_bytes() > limits::STORED_WINDOW_BYTES_MAX
    }

    /// Validates the batch, and recompresses it if necessary. Its maximum timestamp is set to
    /// `wall_ms` for `LogAppendTime`, and is otherwise corrected to match the records.
    pub(crate) fn prepare(self) -> PrepareResult {
        let batch = self.validate_header()?;
        let (rules, window_bytes) = (self.rules(), self.window_bytes());
        // Streaming compressors declare a large window even for a small batch, so the content decides.
        let validate_within = |bytes: usize| match validate_records_up_to(
            &batch,
            &rules,
            if window_bytes > bytes { bytes } else { usize::MAX },
        ) {
            Err(BatchError::DecompressionBomb { .. }) if window_bytes > bytes => Ok(None),
            result => result.map(Some),
        };
        let (summary, codec) = match validate_within(limits::STORED_WINDOW_BYTES_MAX)? {
            Some(summary) => (summary, self.new_codec()),
            // The reservation covers this window only here. Compaction and searches get a batch with a small one.
            None => (
                validate_within(self.entry_bytes_max)?.ok_or_else(|| reject_window(window_bytes))?,
                self.new_codec().or(Some(self.codec())),
            ),
        };
        self.finish(batch, &summary, codec)
    }

    /// Like [`prepare`](Self::prepare), but returns the batch unchanged if it is too much work for a shard, either by its
    /// [cost](Self::cost) or once it is decompressed.
    pub(crate) fn prepare_if_small(self) -> Result<PrepareResult, ProducedBatch> {
        if self.cost() > limits::PRODUCE_COST_PER_TURN {
            return Err(self);
        }
        let batch = match self.validate_header() {
            Ok(batch) => batch,
            Err(rejection) => return Ok(Err(rejection)),
        };
        let limit = limits::PRODUCE_COST_PER_TURN / self.new_codec().map_or(1, |_| limits::COMPRESSION_COST);
        let limit = limit
            .min(self.records.len() * limits::SMALL_BATCH_RATIO_MAX)
            .min(limits::STORED_WINDOW_BYTES_MAX);
        let codec = self.new_codec();
        match validate_records_up_to(&batch, &self.rules(), limit) {
            Ok(summary) => Ok(self.finish(batch, &summary, codec)),
            Err(BatchError::DecompressionBomb { .. }) => Err(self),
            Err(error) => Ok(Err(error.into())),
        }
    }

    /// A malformed batch counts as uncompressed until its validation fails.
    fn codec(&self) -> Compression {
        BatchHeader::parse(&self.records)
            .and_then(|header| header.attributes.compression())
            .unwrap_or_default()
    }

    fn payload(&self) -> &[u8] {
        self.records.get(HEADER_BYTES..).unwrap_or_default()
    }

    fn window_bytes(&self) -> usize {
        self.codec().window_bytes(self.payload())
    }

    /// Returns the codec with which the batch must be recompressed, if any.
    fn new_codec(&self) -> Option<Compression> {
        let codec = self.codec();
        Some(self.settings.compression.unwrap_or(codec))
            .filter(|stored| *stored != codec || !codec.is_portable(self.payload()))
    }

    /// Returns the largest size after recompression. `max.message.bytes` applies only to a change of codec, which the
    /// topic's owner has chosen.
    fn stored_bytes_max(&self) -> usize {
        let keeps_codec = self.new_codec().is_none_or(|codec| codec == self.codec());
        let grown_bytes =
            if keeps_codec { self.records.len() * limits::PORTABLE_BATCH_GROWTH_MAX } else { 0 };
        self.max_bytes().max(grown_bytes).min(limits::BATCH_BYTES_MAX).min(self.entry_bytes_max)
    }

    fn max_bytes(&self) -> usize {
        self.settings.max_message_bytes.min(limits::BATCH_BYTES_MAX)
    }

    pub(crate) fn append_time_ms(&self) -> Option<i64> {
        (self.settings.timestamp_type == TimestampType::LogAppendTime).then_some(self.wall_ms)
    }

    fn rules(&self) -> RecordRules {
        let oldest = self.wall_ms.saturating_sub(self.settings.timestamp_before_max_ms);
        let newest = self.wall_ms.saturating_add(self.settings.timestamp_after_max_ms);
        RecordRules {
            requires_key: self.settings.cleanup.compact,
            allowed_timestamps: self.append_time_ms().is_none().then_some(oldest..=newest),
            decompressed_record_bytes_max: self.settings.max_decompressed_message_bytes,
        }
    }

    fn validate_header(&self) -> Result<BatchView, BatchRejection> {
        let batch = validate_produced(&self.records, &BatchLimits { max_batch_bytes: self.max_bytes() })?;
        if !self.allows_zstd && self.codec() == Compression::Zstd {
            return Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.into());
        }
        Ok(batch)
    }

    fn finish(
        self,
        batch: BatchView,
        summary: &RecordsSummary,
        new_codec: Option<Compression>,
    ) -> PrepareResult {
        if !summary.rejected.is_empty() {
            return Err(reject_records(&summary.rejected, &self.rules()));
        }
        let (header, append_time_ms) = (*batch.header(), self.append_time_ms());
        let stored = match new_codec {
            Some(codec) => recompress(&batch, codec, self.stored_bytes_max())?,
            None => batch.into_bytes(),
        };
        // A large batch is then the only user of its frame's buffer and is not copied. A small batch that still shares its
        // buffer is cheap to copy.
        drop(self);
        let mut stored = into_mutable(stored);
        if let Some(time_ms) = append_time_ms {
            stamp_append_time(&mut stored, time_ms);
        } else if header.max_timestamp != summary.max_timestamp || header.attributes.is_log_append_time() {
            stamp_create_time(&mut stored, summary.max_timestamp);
        }
        Ok((stored, header))
    }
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
        format!("{} record errors in total.{}", violations.len(), first.unwrap_or_default())
    };
    BatchRejection {
        code: if has_timestamp_error { ErrorCode::INVALID_TIMESTAMP } else { ErrorCode::INVALID_RECORD },
        message: Some(format!("One or more records have been rejected due to {cause}")),
        record_errors: records.collect(),
    }
}
