//! Prints the segments and snapshots of one partition.

use chronik_admin::format::{self, Align};
use chronik_log::LogError;
use chronik_log::inspect::{IndexCheck, LogFiles, StoredSegment};

use super::{DumpError, Dumper, ReplicaDirectory, text};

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

impl Dumper<'_> {
    pub(super) fn print_partition(
        &mut self,
        replica: &ReplicaDirectory,
        files: &LogFiles,
    ) -> Result<(), DumpError> {
        if self.options.json {
            return self.print_json_records(replica, files);
        }
        let ReplicaDirectory { dir, topic, partition } = replica;
        let (start, end) = (files.log_start(), files.log_end());
        write!(
            self.out,
            "{topic} partition {partition}: first offset {start}, end {end}, {}",
            format::size(files.size_bytes())
        )?;
        if let Some(state) = files.hard_state() {
            write!(self.out, ", term {}, committed through entry {}", state.term, state.commit)?;
        }
        writeln!(self.out, ", directory {dir}")?;
        for error in files.corruptions() {
            self.report_corruption(error)?;
        }
        let mut rows = Vec::new();
        let mut errors = Vec::new();
        for segment_index in 0..files.segment_count() {
            // Skip a segment that a running node has deleted since the log was opened.
            if let Some(mut segment) = files.describe_segment(segment_index)? {
                // Corruption in the last segment was already reported through `files.corruptions()`.
                let is_last = segment_index + 1 == files.segment_count();
                errors.extend(segment.corruptions.drain(..).filter(|_| !is_last));
                rows.push(segment_row(&segment));
            }
        }
        self.print_table_and_errors(&format::table(&COLUMNS, &rows), &errors)?;
        for index in files.snapshot_indexes() {
            match files.read_snapshot(*index) {
                Ok(snapshot) => writeln!(
                    self.out,
                    "snapshot after entry {index} of term {}, offset {}, {} of state",
                    snapshot.term,
                    snapshot.next_offset,
                    format::size(snapshot.state_machine.len() as u64)
                )?,
                Err(error @ LogError::Corrupt { .. }) => self.report_corruption(&error)?,
                // A running node has deleted or replaced the snapshot since the log was opened.
                Err(_) => {}
            }
        }
        if self.options.shows_batches() {
            self.print_batches(replica, files)?;
        }
        writeln!(self.out)?;
        Ok(())
    }
}

fn segment_row(segment: &StoredSegment) -> Vec<String> {
    let StoredSegment { base_offset, end_offset, first_index, .. } = segment;
    let has_records = end_offset > base_offset;
    let offset = |offset: i64| text::or_dash(has_records.then_some(offset));
    let entries = segment.last_entry.map(|(last, _)| format!("{first_index}-{last}"));
    let index = match segment.index {
        IndexCheck::None => "-",
        IndexCheck::Matches => "agrees",
        IndexCheck::MatchesStart => "begins",
        IndexCheck::Mismatch => "differs",
    };
    vec![
        segment.name.clone(),
        offset(base_offset.0),
        offset(end_offset.0 - 1),
        text::or_dash(entries.filter(|_| !segment.is_compacted)),
        format::size(segment.size_bytes),
        text::or_dash(segment.first_timestamp_ms.map(text::format_timestamp)),
        text::or_dash(segment.max_timestamp_ms.map(text::format_timestamp)),
        index.to_owned(),
    ]
}
