//! Streams a subset of the records of a batch, byte for byte.

use std::io::{self, Read};

use super::record_stream::EncodedRecords;
use super::{BatchError, BatchView};

/// One bit for each record of a batch.
#[derive(Default)]
pub(super) struct Selection {
    words: Vec<u64>,
    len: usize,
}

impl Selection {
    pub(super) fn push(&mut self, is_selected: bool) {
        self.words.resize(self.len / 64 + 1, 0);
        self.words[self.len / 64] |= u64::from(is_selected) << (self.len % 64);
        self.len += 1;
    }

    fn get(&self, index: usize) -> Option<bool> {
        (index < self.len).then(|| self.words[index / 64] >> (index % 64) & 1 != 0)
    }
}

/// Reads the selected records, decompressed.
pub(super) struct SelectedRecords {
    records: EncodedRecords,
    selection: Selection,
    next_index: usize,
    /// The unread part of the current record's length field, and the number of its other unread bytes.
    length_field: Vec<u8>,
    remaining_bytes: u64,
}

impl SelectedRecords {
    pub(super) fn new(batch: &BatchView, selection: Selection) -> Result<SelectedRecords, BatchError> {
        let records = EncodedRecords::new(batch)?;
        Ok(SelectedRecords {
            records,
            selection,
            next_index: 0,
            length_field: Vec::new(),
            remaining_bytes: 0,
        })
    }

    /// Returns false after the last record.
    fn begin_next_selected(&mut self) -> io::Result<bool> {
        while let Some(is_selected) = self.selection.get(self.next_index) {
            self.next_index += 1;
            let length = self.records.begin_record(&mut self.length_field)?;
            if is_selected {
                self.remaining_bytes = length;
                return Ok(true);
            }
            self.length_field.clear();
            self.records.skip(length)?;
        }
        Ok(false)
    }
}

impl Read for SelectedRecords {
    /// Always fills `target` unless the records end. The output of an encoder can depend on the sizes of its input
    /// chunks, and all replicas must write the same bytes.
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < target.len() {
            let rest = &mut target[filled..];
            if !self.length_field.is_empty() {
                let count = self.length_field.as_slice().read(rest)?;
                self.length_field.drain(..count);
                filled += count;
            } else if self.remaining_bytes > 0 {
                let count = rest.len().min(self.remaining_bytes as usize);
                self.records.read_exact(&mut rest[..count])?;
                self.remaining_bytes -= count as u64;
                filled += count;
            } else if !self.begin_next_selected()? {
                break;
            }
        }
        Ok(filled)
    }
}
