//! Compacts a log against one batch that has more keys than the key map can hold.
//!
//! A pass ends at the end of a batch, so it cannot take only some of these keys. The roles are swapped instead: the map is
//! filled with the keys of the next records to be filtered, and the oversized batch is streamed to find their newest
//! offsets. That is repeated whenever the filter reaches a record that was not loaded.

use chronik_wire::batch::BatchView;
use chronik_wire::types::Offset;

use super::filter::visit_keys;
use super::keys::NewestOffsets;

/// The offset of a key that the oversized batch does not have. It supersedes no record.
const ABSENT: Offset = Offset(i64::MIN);

/// The only batch with keys in the dirty range of a pass.
pub(super) struct OversizedBatch {
    batch: BatchView,
    /// The first offset whose key the map may lack.
    loaded_to: Offset,
}

impl OversizedBatch {
    pub(super) fn new(batch: BatchView) -> OversizedBatch {
        OversizedBatch { batch, loaded_to: ABSENT }
    }

    pub(super) fn is_loaded(&self, offset: Offset) -> bool {
        offset < self.loaded_to
    }

    /// Fills `newest` for the records from `from` on, which is in the first of `batches`.
    pub(super) fn load(
        &mut self,
        newest: &mut NewestOffsets,
        from: Offset,
        batches: impl Iterator<Item = BatchView>,
    ) {
        newest.clear();
        for batch in batches {
            let mut first_omitted = None;
            visit_keys(&batch, |key, offset| {
                if offset >= from && first_omitted.is_none() && !newest.insert(key, ABSENT) {
                    first_omitted = Some(offset);
                }
            });
            self.loaded_to = first_omitted.unwrap_or(batch.header().next_offset());
            if first_omitted.is_some() {
                break;
            }
        }
        visit_keys(&self.batch, |key, offset| {
            newest.update(key, offset);
        });
    }
}
