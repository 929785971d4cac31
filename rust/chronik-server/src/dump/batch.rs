//! The record batches of a partition, and their records.

use chronik_broker::stored::describe_entry;
use chronik_coordinator::coordinator::CoordinatorRecord;
use chronik_coordinator::describe_record;
use chronik_log::inspect::{LogFiles, StoredEntry};
use chronik_log::{EntryKind, LogError};
use chronik_metadata::describe_command;
use chronik_wire::batch::{BatchError, BatchHeader, BatchView, EndTransaction, Record};

use super::{Dump, DumpError, METADATA_NAME, Replica, text};

impl Dump<'_> {
    /// All batches from the wanted offset on, file by file, as many as were asked for.
    pub(super) fn batches(&mut self, replica: &Replica, files: &LogFiles) -> Result<(), DumpError> {
        let from = self.request.from();
        let mut left = self.request.limit.unwrap_or(u64::MAX);
        for at in 0..files.segment_count() {
            if left == 0 {
                break;
            }
            let Some(segment) = files.segment(at)? else { continue };
            let is_in_range = segment.end_offset > from || from.0 == 0;
            let Some(entries) = files.entries(at, from)?.filter(|_| is_in_range) else { continue };
            writeln!(self.out, "{}", segment.name)?;
            let path = format!("{}/{}", replica.dir, segment.name);
            for entry in entries {
                if left == 0 {
                    break;
                }
                match entry {
                    Ok(entry) if entry.entry.kind == EntryKind::Batch => {
                        self.batch(&replica.topic, &path, &entry, &mut left)?;
                    }
                    Ok(StoredEntry { entry, .. }) => {
                        let description = describe_entry(&entry).unwrap_or_else(|error| error.to_string());
                        writeln!(self.out, "  entry {}  term {}  {description}", entry.index, entry.term)?;
                    }
                    Err(fault) => self.report_corruption(&fault)?,
                }
            }
        }
        Ok(())
    }

    /// One batch of a file, and its records as far as they are asked for.
    fn batch(
        &mut self,
        topic: &str,
        file: &str,
        stored: &StoredEntry,
        left: &mut u64,
    ) -> Result<(), DumpError> {
        let unreadable = |error: BatchError| {
            let reason = error.to_string();
            LogError::Corrupt { file: file.to_owned(), position: stored.position, reason }
        };
        let batch = match BatchView::parse(stored.entry.data.clone()) {
            Ok(batch) => batch,
            Err(error) => return self.report_corruption(&unreadable(error)),
        };
        writeln!(self.out, "  {}", described(&batch, stored.position))?;
        if !self.request.records {
            *left -= 1;
            return Ok(());
        }
        let records = match batch.records() {
            Ok(records) => records,
            Err(error) => return self.report_corruption(&unreadable(error)),
        };
        let end = EndTransaction::read(&batch);
        for record in records {
            match record {
                Ok(record) if record.offset < self.request.from() => {}
                Ok(_) if *left == 0 => break,
                Ok(record) => {
                    *left -= 1;
                    let description = match end {
                        Some(end) => {
                            format!("{:?} by coordinator epoch {}", end.marker, end.coordinator_epoch)
                        }
                        None => self.record(&record, topic),
                    };
                    writeln!(
                        self.out,
                        "    {}  {}  {description}",
                        record.offset,
                        text::time(record.timestamp)
                    )?;
                }
                Err(error) => self.report_corruption(&unreadable(error))?,
            }
        }
        Ok(())
    }

    /// Key, value and headers; of a record that belongs to an internal topic, what it means.
    fn record(&self, record: &Record, topic: &str) -> String {
        let bound = |longest| if self.request.full { usize::MAX } else { longest };
        let value = record.value.clone();
        let meaning = match topic {
            METADATA_NAME => describe_command(&value.unwrap_or_default()).ok(),
            topic => {
                let record = CoordinatorRecord { key: record.key.clone().unwrap_or_default(), value };
                describe_record(topic, &record).ok().flatten()
            }
        };
        if let Some(meaning) = meaning {
            return text::shortened(&meaning, bound(text::LONGEST_MEANING));
        }
        let quoted = |bytes: Option<&bytes::Bytes>| {
            bytes.map_or_else(|| "null".to_owned(), |bytes| text::quoted(bytes, bound(text::LONGEST)))
        };
        let mut line =
            format!("key {}  value {}", quoted(record.key.as_ref()), quoted(record.value.as_ref()));
        for header in record.headers.iter() {
            line += &format!("  header {} {}", quoted(Some(&header.key)), quoted(header.value.as_ref()));
        }
        line
    }
}

/// One line about a batch.
fn described(batch: &BatchView, position: u64) -> String {
    let header = batch.header();
    let BatchHeader { base_offset, record_count, partition_leader_epoch, attributes, .. } = header;
    let codec = attributes.compression().map_or("unknown codec", |codec| codec.name());
    let mut parts = vec![
        format!("offsets {base_offset}-{}", header.last_offset()),
        format!("records {record_count}"),
        format!("time {}", text::time(header.max_timestamp)),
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
        let end = EndTransaction::read(batch).map_or_else(String::new, |end| format!(" {:?}", end.marker));
        parts.push(format!("control{}", end.to_lowercase()));
    }
    parts.push(format!("at byte {position}"));
    parts.push(text::size(batch.bytes().len() as u64));
    parts.join("  ")
}
