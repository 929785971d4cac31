//! The segments and snapshots of one partition.

use chronik_log::LogError;
use chronik_log::inspect::{IndexCheck, LogFiles, StoredSegment};

use super::text::Align;
use super::{Dump, DumpError, Replica, text};

const COLUMNS: [(&str, Align); 8] = [
    ("segment", Align::Left),
    ("first", Align::Right),
    ("last", Align::Right),
    ("entries", Align::Right),
    ("size", Align::Right),
    ("first time", Align::Left),
    ("newest time", Align::Left),
    ("index", Align::Left),
];

impl Dump<'_> {
    pub(super) fn partition(&mut self, replica: &Replica, files: &LogFiles) -> Result<(), DumpError> {
        let Replica { dir, topic, partition } = replica;
        let (start, end) = (files.log_start(), files.log_end());
        write!(
            self.out,
            "{topic} partition {partition}: first offset {start}, end {end}, {}",
            text::size(files.size_bytes())
        )?;
        if let Some(state) = files.hard_state() {
            write!(self.out, ", term {}, committed through entry {}", state.term, state.commit)?;
        }
        writeln!(self.out, ", directory {dir}")?;
        for fault in files.corruptions() {
            self.report_corruption(fault)?;
        }
        let mut rows = Vec::new();
        let mut faults = Vec::new();
        for at in 0..files.segment_count() {
            // What a running node has dropped since is not missing.
            if let Some(mut segment) = files.segment(at)? {
                // The end of the log was looked at before.
                let is_last = at + 1 == files.segment_count();
                faults.extend(segment.corruptions.drain(..).filter(|_| !is_last));
                rows.push(row(&segment));
            }
        }
        write!(self.out, "{}", text::aligned(&COLUMNS, &rows))?;
        for fault in &faults {
            self.report_corruption(fault)?;
        }
        for index in files.snapshots() {
            match files.snapshot(*index) {
                Ok(snapshot) => writeln!(
                    self.out,
                    "snapshot after entry {index} of term {}, offset {}, {} of state",
                    snapshot.term,
                    snapshot.next_offset,
                    text::size(snapshot.state_machine.len() as u64)
                )?,
                Err(fault @ LogError::Corrupt { .. }) => self.report_corruption(&fault)?,
                // Gone since, or replaced.
                Err(_) => {}
            }
        }
        if self.request.shows_batches() {
            self.batches(replica, files)?;
        }
        writeln!(self.out)?;
        Ok(())
    }
}

fn row(segment: &StoredSegment) -> Vec<String> {
    let StoredSegment { base_offset, end_offset, first_index, .. } = segment;
    let has_records = end_offset > base_offset;
    let offset = |offset: i64| text::or_dash(has_records.then_some(offset));
    let entries = segment.last_entry.map(|(last, _)| format!("{first_index}-{last}"));
    let index = match segment.index {
        IndexCheck::None => "-",
        IndexCheck::Agrees => "agrees",
        IndexCheck::Begins => "begins",
        IndexCheck::Differs => "differs",
    };
    vec![
        segment.name.clone(),
        offset(base_offset.0),
        offset(end_offset.0 - 1),
        text::or_dash(entries.filter(|_| !segment.is_compacted)),
        text::size(segment.size_bytes),
        text::or_dash(segment.first_timestamp_ms.map(text::time)),
        text::or_dash(segment.max_timestamp_ms.map(text::time)),
        index.to_owned(),
    ]
}
