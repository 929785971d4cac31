//! `dump --json`: prints the records of a partition in the form that `chronik produce` reads back.
//!
//! A record that is produced again is committed. The output therefore has only what a `read_committed` consumer could
//! ever receive: no deleted records, no transaction markers, and no records of aborted or open transactions.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use chronik_log::inspect::LogFiles;
use chronik_log::{EntryKind, LogError, Offset};
use chronik_wire::batch::{BatchError, BatchView, ControlMarker, EndTransaction, Record};
use serde_json::{Map, Value, json};

use super::{DumpError, Dumper, ReplicaDirectory};
use crate::output;

/// The result of visiting one batch.
type Visited = Result<ControlFlow<()>, VisitError>;

/// The transactions of one log that were not committed. It has one entry for each, as the node's own index does.
#[derive(Default)]
struct Uncommitted {
    /// The first offset of each producer's open transaction.
    open: BTreeMap<i64, Offset>,
    /// The offsets of each producer's aborted transactions, in ascending order.
    aborted: BTreeMap<i64, Vec<Range<Offset>>>,
}

impl Uncommitted {
    fn add(&mut self, batch: &BatchView) {
        let header = batch.header();
        if let Some(end) = EndTransaction::read(batch) {
            if let Some(first) =
                self.open.remove(&end.producer_id).filter(|_| end.marker == ControlMarker::Abort)
            {
                self.aborted.entry(end.producer_id).or_default().push(first..header.base_offset);
            }
        } else if header.attributes.is_transactional() {
            self.open.entry(header.producer_id).or_insert(header.base_offset);
        }
    }

    fn contains(&self, batch: &BatchView) -> bool {
        let (producer, offset) = (batch.header().producer_id, batch.header().base_offset);
        let is_aborted = |ranges: &Vec<Range<Offset>>| {
            ranges
                .get(ranges.partition_point(|range| range.end <= offset))
                .is_some_and(|range| range.contains(&offset))
        };
        batch.header().attributes.is_transactional()
            && (self.open.get(&producer).is_some_and(|first| *first <= offset)
                || self.aborted.get(&producer).is_some_and(is_aborted))
    }
}

impl Dumper<'_> {
    /// Prints one JSON object per record, starting at `--from` and stopping at `--limit`.
    pub(super) fn print_json_records(
        &mut self,
        replica: &ReplicaDirectory,
        files: &LogFiles,
    ) -> Result<(), DumpError> {
        for error in files.corruptions() {
            self.report_corruption(error)?;
        }
        let from = self.options.start_offset().max(files.log_start());
        let (mut uncommitted, mut end) = (Uncommitted::default(), from);
        self.visit_batches(replica, files, from, &mut |_, batch| {
            uncommitted.add(batch);
            end = Offset(batch.header().last_offset().0 + 1);
            Ok(ControlFlow::Continue(()))
        })?;
        if let Some(first) = uncommitted.open.values().min() {
            output::write_stderr_line(format_args!(
                "chronik-server: omitting the open transactions of {} partition {}, which begin at offset {first}; \
                 to see their records, omit --json",
                replica.topic, replica.partition
            ));
        }
        let mut remaining = self.options.limit.unwrap_or(u64::MAX);
        self.visit_batches(replica, files, from, &mut |dumper, batch| {
            // A running node may have appended transactions that the first pass has not seen.
            if batch.header().base_offset >= end {
                return Ok(ControlFlow::Break(()));
            }
            if batch.header().attributes.is_control() || uncommitted.contains(batch) {
                return Ok(ControlFlow::Continue(()));
            }
            for record in batch.records()? {
                let record = record?;
                if remaining == 0 {
                    return Ok(ControlFlow::Break(()));
                }
                if record.offset >= from {
                    remaining -= 1;
                    writeln!(dumper.out, "{}", to_json(replica, &record)).map_err(VisitError::Output)?;
                }
            }
            Ok(ControlFlow::Continue(()))
        })
    }

    /// Calls `visit` for each batch from offset `from` on, and reports those that are corrupt.
    fn visit_batches(
        &mut self,
        replica: &ReplicaDirectory,
        files: &LogFiles,
        from: Offset,
        visit: &mut dyn FnMut(&mut Self, &BatchView) -> Visited,
    ) -> Result<(), DumpError> {
        for segment_index in 0..files.segment_count() {
            let Some(segment) = files.describe_segment(segment_index)? else { continue };
            for entry in files.open_segment_entries(segment_index, from)?.into_iter().flatten() {
                let stored = match entry {
                    Ok(stored) if stored.entry.kind == EntryKind::Batch => stored,
                    Ok(_) => continue,
                    Err(error) => {
                        self.report_corruption(&error)?;
                        continue;
                    }
                };
                let batch = BatchView::parse(stored.entry.data).map_err(VisitError::from);
                match batch.and_then(|batch| visit(self, &batch)) {
                    Ok(ControlFlow::Continue(())) => {}
                    Ok(ControlFlow::Break(())) => return Ok(()),
                    Err(VisitError::Output(error)) => return Err(error.into()),
                    Err(VisitError::Batch(error)) => self.report_corruption(&LogError::Corrupt {
                        file: format!("{}/{}", replica.dir, segment.name),
                        position: stored.position,
                        reason: error.to_string(),
                    })?,
                }
            }
        }
        Ok(())
    }
}

/// A corrupt batch is reported and skipped, whereas a failed write ends the dump.
enum VisitError {
    Batch(BatchError),
    Output(std::io::Error),
}

impl From<BatchError> for VisitError {
    fn from(error: BatchError) -> VisitError {
        VisitError::Batch(error)
    }
}

/// Returns the fields that `chronik consume --json` prints, except for `served_by`.
fn to_json(replica: &ReplicaDirectory, record: &Record) -> Value {
    let headers = record.headers.iter().map(|header| {
        let name = ("name".to_owned(), String::from_utf8_lossy(&header.key).into());
        Value::Object(Map::from_iter([name, bytes_field("value", header.value.as_ref())]))
    });
    let mut fields = json!({
        "topic": replica.topic,
        "partition": replica.partition,
        "offset": record.offset.0,
        "timestamp": record.timestamp,
        "headers": Vec::from_iter(headers),
    });
    for (name, value) in
        [bytes_field("key", record.key.as_ref()), bytes_field("value", record.value.as_ref())]
    {
        fields[name] = value;
    }
    fields
}

/// Returns the name and the value of a field. Bytes that are not UTF-8 are encoded as Base64, under another name.
fn bytes_field(name: &str, bytes: Option<&Bytes>) -> (String, Value) {
    match bytes.map(|bytes| std::str::from_utf8(bytes).map_err(|_| bytes)) {
        None => (name.to_owned(), Value::Null),
        Some(Ok(text)) => (name.to_owned(), text.into()),
        Some(Err(bytes)) => (format!("{name}_base64"), STANDARD.encode(bytes).into()),
    }
}
