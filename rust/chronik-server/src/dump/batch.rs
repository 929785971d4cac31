//! Prints the record batches of a partition and their records.

use chronik_admin::format;
use chronik_broker::stored::describe_entry;
use chronik_coordinator::coordinator::CoordinatorRecord;
use chronik_coordinator::describe_record;
use chronik_log::inspect::{LogFiles, StoredEntry};
use chronik_log::{EntryKind, LogError};
use chronik_metadata::describe_command;
use chronik_wire::batch::{BatchError, BatchHeader, BatchView, EndTransaction, Record};

use super::{DumpError, Dumper, METADATA_NAME, ReplicaDirectory, text};

impl Dumper<'_> {
    /// Prints the batches of every segment, starting at `--from` and stopping at `--limit`. Also prints the
    /// Raft entries that are not batches.
    pub(super) fn print_batches(
        &mut self,
        replica: &ReplicaDirectory,
        files: &LogFiles,
    ) -> Result<(), DumpError> {
        let from = self.options.start_offset();
        let mut remaining = self.options.limit.unwrap_or(u64::MAX);
        for segment_index in 0..files.segment_count() {
            if remaining == 0 {
                break;
            }
            let Some(segment) = files.describe_segment(segment_index)? else { continue };
            let is_in_range = segment.end_offset > from || from.0 == 0;
            let Some(entries) = files.open_segment_entries(segment_index, from)?.filter(|_| is_in_range)
            else {
                continue;
            };
            writeln!(self.out, "{}", segment.name)?;
            let path = format!("{}/{}", replica.dir, segment.name);
            for entry in entries {
                if remaining == 0 {
                    break;
                }
                match entry {
                    Ok(entry) if entry.entry.kind == EntryKind::Batch => {
                        self.print_batch(&replica.topic, &path, &entry, &mut remaining)?;
                    }
                    Ok(StoredEntry { entry, .. }) => {
                        let description = describe_entry(&entry).unwrap_or_else(|error| error.to_string());
                        writeln!(self.out, "  entry {}  term {}  {description}", entry.index, entry.term)?;
                    }
                    Err(error) => self.report_corruption(&error)?,
                }
            }
        }
        Ok(())
    }

    /// Prints one batch, and its records if `--records` is set. Subtracts what it prints from `remaining`,
    /// which counts records with `--records` and batches otherwise.
    fn print_batch(
        &mut self,
        topic: &str,
        file: &str,
        stored: &StoredEntry,
        remaining: &mut u64,
    ) -> Result<(), DumpError> {
        let to_log_error = |error: BatchError| {
            let reason = error.to_string();
            LogError::Corrupt { file: file.to_owned(), position: stored.position, reason }
        };
        let batch = match BatchView::parse(stored.entry.data.clone()) {
            Ok(batch) => batch,
            Err(error) => return self.report_corruption(&to_log_error(error)),
        };
        writeln!(self.out, "  {}", format_batch_header(&batch, stored.position))?;
        if !self.options.records {
            *remaining -= 1;
            return Ok(());
        }
        let records = match batch.records() {
            Ok(records) => records,
            Err(error) => return self.report_corruption(&to_log_error(error)),
        };
        let end_marker = EndTransaction::read(&batch);
        for record in records {
            match record {
                Ok(record) if record.offset < self.options.start_offset() => {}
                Ok(_) if *remaining == 0 => break,
                Ok(record) => {
                    *remaining -= 1;
                    let description = match end_marker {
                        Some(end_marker) => {
                            format!(
                                "{:?} by coordinator epoch {}",
                                end_marker.marker, end_marker.coordinator_epoch
                            )
                        }
                        None => self.format_record(&record, topic),
                    };
                    writeln!(
                        self.out,
                        "    {}  {}  {description}",
                        record.offset,
                        text::format_timestamp(record.timestamp)
                    )?;
                }
                Err(error) => self.report_corruption(&to_log_error(error))?,
            }
        }
        Ok(())
    }

    /// Formats the key, value and headers of a record. A record of an internal topic is decoded instead.
    fn format_record(&self, record: &Record, topic: &str) -> String {
        let effective_limit = |max_chars| if self.options.full { usize::MAX } else { max_chars };
        let value = record.value.clone();
        let decoded = match topic {
            METADATA_NAME => describe_command(&value.unwrap_or_default()).ok(),
            topic => {
                let record = CoordinatorRecord { key: record.key.clone().unwrap_or_default(), value };
                describe_record(topic, &record).ok().flatten()
            }
        };
        if let Some(decoded) = decoded {
            return text::truncate(&decoded, effective_limit(text::DECODED_RECORD_CHARS_MAX));
        }
        let quote_nullable = |bytes: Option<&bytes::Bytes>| {
            bytes.map_or_else(
                || "null".to_owned(),
                |bytes| text::quote(bytes, effective_limit(text::VALUE_CHARS_MAX)),
            )
        };
        let mut line = format!(
            "key {}  value {}",
            quote_nullable(record.key.as_ref()),
            quote_nullable(record.value.as_ref())
        );
        for header in record.headers.iter() {
            line += &format!(
                "  header {} {}",
                quote_nullable(Some(&header.key)),
                quote_nullable(header.value.as_ref())
            );
        }
        line
    }
}

/// Formats the header, file position and size of a batch as one line.
fn format_batch_header(batch: &BatchView, position: u64) -> String {
    let header = batch.header();
    let BatchHeader { base_offset, record_count, partition_leader_epoch, attributes, .. } = header;
    let codec = attributes.compression().map_or("unknown codec", |codec| codec.name());
    let mut parts = vec![
        format!("offsets {base_offset}-{}", header.last_offset()),
        format!("records {record_count}"),
        format!("time {}", text::format_timestamp(header.max_timestamp)),
        format!("codec {codec}"),
        format!("epoch {partition_leader_epoch}"),
    ];
    if header.has_producer() {
        let BatchHeader { producer_id, producer_epoch, base_sequence, .. } = header;
        parts.push(format!("producer {producer_id} epoch {producer_epoch} sequence {base_sequence}"));
    }
    if attributes.is_log_append_time() {
        parts.push("append time".to_owned());
    }
    if attributes.is_transactional() {
        parts.push("transactional".to_owned());
    }
    if attributes.is_control() {
        let end_marker = EndTransaction::read(batch)
            .map_or_else(String::new, |end_marker| format!(" {:?}", end_marker.marker));
        parts.push(format!("control{}", end_marker.to_lowercase()));
    }
    parts.push(format!("at byte {position}"));
    parts.push(format::size(batch.bytes().len() as u64));
    parts.join("  ")
}
