//! Parses the control batch that holds a transaction's commit or abort marker.

use super::{BatchView, ControlMarker};

/// The position of the coordinator epoch in a control record's value, after the 16-bit version.
const COORDINATOR_EPOCH_AT: usize = 2;

/// The marker that ends one producer's transaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTransaction {
    pub producer_id: i64,
    /// The producer epoch that applies from this marker on.
    pub producer_epoch: i16,
    pub marker: ControlMarker,
    /// The epoch of the transaction coordinator that ordered the marker.
    pub coordinator_epoch: i32,
}

impl EndTransaction {
    /// Parses a commit or abort marker. Returns `None` for any other batch, including other control batches.
    pub fn read(batch: &BatchView) -> Option<EndTransaction> {
        let header = batch.header();
        if !header.attributes.is_control() || !header.has_producer() {
            return None;
        }
        let record = batch.records().ok()?.next()?.ok()?;
        let marker = ControlMarker::from_key(&record.key?)?;
        let value = record.value?;
        let epoch = value.get(COORDINATOR_EPOCH_AT..)?.first_chunk::<4>()?;
        Some(EndTransaction {
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            marker,
            coordinator_epoch: i32::from_be_bytes(*epoch),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::BatchBuilder;

    #[test]
    fn markers_round_trip_and_other_batches_are_not_markers() {
        for marker in [ControlMarker::Abort, ControlMarker::Commit] {
            let batch = BatchBuilder::new().producer(7, 3, -1).end_txn_marker(5, marker, 11).build().unwrap();
            let end = EndTransaction::read(&BatchView::parse(batch).unwrap());
            let expected =
                EndTransaction { producer_id: 7, producer_epoch: 3, marker, coordinator_epoch: 11 };
            assert_eq!(end, Some(expected));
        }
        let key = ControlMarker::Commit.key();
        let non_markers = [
            BatchBuilder::new().producer(7, 3, 0).transactional().record(5, Some(&key), Some(&[0; 6])),
            BatchBuilder::new().producer(7, 3, -1).control().record(5, Some(&[0, 0, 0, 2]), Some(&[0; 6])),
            BatchBuilder::new().producer(7, 3, -1).control().record(5, Some(&key), Some(&[0; 5])),
            BatchBuilder::new().producer(7, 3, -1).control().record(5, Some(&key), None),
            BatchBuilder::new().control().record(5, Some(&key), Some(&[0; 6])),
        ];
        for non_marker in non_markers {
            let view = BatchView::parse(non_marker.build().unwrap()).unwrap();
            assert_eq!(EndTransaction::read(&view), None);
        }
    }
}
