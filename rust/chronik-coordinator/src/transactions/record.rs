//! Encodes and decodes the records of `__transaction_state`, in Kafka's layout.
//!
//! Key and value each begin with a 16-bit version. Values are written in version 1; versions 0 and 1 can be
//! read. A value must contain every field of [`Transaction`], so that the state rebuilt from the log equals
//! the state that wrote it.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, Message, Reader, Writer};
use chronik_wire::messages::transaction_records::{PartitionsSchema, TransactionLogKey, TransactionLogValue};
use chronik_wire::types::PartitionIndex;

use super::transaction::{Partitions, Transaction, TransactionStatus};
use crate::coordinator::CoordinatorRecord;

const KEY_VERSION: i16 = 0;
const VALUE_VERSION: i16 = 1;
const VALUE_VERSIONS_READ: std::ops::RangeInclusive<i16> = 0..=1;

/// Encodes the state of a transactional ID.
pub(crate) fn encode(transactional_id: &str, transaction: &Transaction) -> CoordinatorRecord {
    let value = TransactionLogValue {
        producer_id: transaction.producer_id,
        previous_producer_id: transaction.previous_producer_id,
        next_producer_id: transaction.next_producer_id,
        producer_epoch: transaction.producer_epoch,
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_status: transaction.status.to_code(),
        // Kafka's tools expect null for the `Empty` status and only for that status.
        transaction_partitions: (transaction.status != TransactionStatus::Empty)
            .then(|| group_by_topic(&transaction.partitions)),
        transaction_last_update_timestamp_ms: transaction.updated_ms,
        transaction_start_timestamp_ms: transaction.started_ms,
        client_transaction_version: transaction.version,
        last_producer_epoch: transaction.last_producer_epoch,
    };
    CoordinatorRecord {
        key: encode_key(transactional_id),
        value: Some(encode_versioned(&value, VALUE_VERSION)),
    }
}

/// Encodes the tombstone that deletes a transactional ID.
pub(crate) fn encode_tombstone(transactional_id: &str) -> CoordinatorRecord {
    CoordinatorRecord { key: encode_key(transactional_id), value: None }
}

/// Decodes a record into its transactional ID and state. The state is `None` for a tombstone.
///
/// # Errors
/// The record has an unknown version or status, or is malformed.
pub(crate) fn decode(record: &CoordinatorRecord) -> Result<(Arc<str>, Option<Transaction>), DecodeError> {
    let key: TransactionLogKey =
        decode_versioned(&record.key, "transaction log key", KEY_VERSION..=KEY_VERSION)?;
    let transactional_id = Arc::from(key.transactional_id);
    let Some(value) = &record.value else { return Ok((transactional_id, None)) };
    let value: TransactionLogValue = decode_versioned(value, "transaction log value", VALUE_VERSIONS_READ)?;
    let status = TransactionStatus::from_code(value.transaction_status)
        .ok_or(DecodeError::unknown("transaction status", value.transaction_status as u8))?;
    let transaction = Transaction {
        producer_id: value.producer_id,
        previous_producer_id: value.previous_producer_id,
        next_producer_id: value.next_producer_id,
        producer_epoch: value.producer_epoch,
        last_producer_epoch: value.last_producer_epoch,
        timeout_ms: value.transaction_timeout_ms,
        status,
        partitions: flatten_partitions(value.transaction_partitions.unwrap_or_default()),
        started_ms: value.transaction_start_timestamp_ms,
        updated_ms: value.transaction_last_update_timestamp_ms,
        version: value.client_transaction_version,
    };
    Ok((transactional_id, Some(transaction)))
}

fn encode_key(transactional_id: &str) -> Bytes {
    encode_versioned(&TransactionLogKey { transactional_id: transactional_id.to_owned() }, KEY_VERSION)
}

fn encode_versioned<M: Message>(message: &M, version: i16) -> Bytes {
    let mut writer = Writer::new();
    writer.put_i16(version);
    message.encode(&mut writer, version).expect("ids and partitions are bounded when they are accepted");
    writer.finish_contiguous()
}

fn decode_versioned<M: Message>(
    bytes: &Bytes,
    description: &'static str,
    versions: std::ops::RangeInclusive<i16>,
) -> Result<M, DecodeError> {
    let mut reader = Reader::new(bytes.clone());
    let version = reader.read_i16()?;
    if !versions.contains(&version) {
        return Err(DecodeError::unknown(description, version as u16));
    }
    let message = M::decode(&mut reader, version)?;
    reader.finish()?;
    Ok(message)
}

fn group_by_topic(partitions: &Partitions) -> Vec<PartitionsSchema> {
    let mut topics: Vec<PartitionsSchema> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut() {
            Some(last) if *last.topic == **topic => last.partition_ids.push(partition.0),
            _ => topics.push(PartitionsSchema { topic: topic.to_string(), partition_ids: vec![partition.0] }),
        }
    }
    topics
}

fn flatten_partitions(topics: Vec<PartitionsSchema>) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in topics {
        let name: Arc<str> = Arc::from(topic.topic);
        partitions.extend(topic.partition_ids.into_iter().map(|id| (name.clone(), PartitionIndex(id))));
    }
    partitions
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::codec::DecodeErrorKind;

    fn sample_transaction() -> Transaction {
        let added = [("b", 2), ("a", 1), ("a", 0)].map(|(topic, id)| (Arc::from(topic), PartitionIndex(id)));
        Transaction::new(7, 60_000, 1_000).with_added_partitions(Partitions::from(added), 2, 1_500)
    }

    #[test]
    fn records_round_trip() {
        for transaction in [
            Transaction::new(7, 60_000, 1_000),
            sample_transaction(),
            sample_transaction().aborted_by_fencing(1_600),
            sample_transaction().to_prepared(true, 2, 9, 1_600),
            sample_transaction().to_prepared(true, 2, 9, 1_600).to_completed(1_700),
        ] {
            let record = encode("pay", &transaction);
            assert_eq!(decode(&record), Ok((Arc::from("pay"), Some(transaction))));
        }
        assert_eq!(decode(&encode_tombstone("pay")), Ok((Arc::from("pay"), None)));
    }

    #[test]
    fn layout_matches_kafka() {
        let record = encode("pay", &sample_transaction());
        assert_eq!(record.key[..], *b"\0\0\0\x03pay");
        let mut expected = Vec::new();
        expected.extend(1_i16.to_be_bytes());
        expected.extend(7_i64.to_be_bytes());
        expected.extend(0_i16.to_be_bytes());
        expected.extend(60_000_i32.to_be_bytes());
        expected.push(1);
        // A compact array of two topics, each with a compact array of partitions and no tagged fields.
        expected.extend(*b"\x03\x02a\x03\0\0\0\0\0\0\0\x01\0\x02b\x02\0\0\0\x02\0");
        expected.extend(1_500_i64.to_be_bytes());
        expected.extend(1_500_i64.to_be_bytes());
        // Tagged fields: the previous producer id and the transaction version; the others have their defaults.
        expected.extend(*b"\x02\0\x08\0\0\0\0\0\0\0\x07\x02\x02\0\x02");
        assert_eq!(record.value.as_deref(), Some(&expected[..]));
    }

    #[test]
    fn value_version_0_is_decoded() {
        let mut value = Vec::new();
        value.extend(0_i16.to_be_bytes());
        value.extend(7_i64.to_be_bytes());
        value.extend(3_i16.to_be_bytes());
        value.extend(60_000_i32.to_be_bytes());
        value.push(0);
        value.extend((-1_i32).to_be_bytes());
        value.extend(1_000_i64.to_be_bytes());
        value.extend((-1_i64).to_be_bytes());
        let record = CoordinatorRecord { key: encode_key("pay"), value: Some(value.into()) };
        let (_, transaction) = decode(&record).expect("version 0 is readable");
        let expected = Transaction { producer_epoch: 3, ..Transaction::new(7, 60_000, 1_000) };
        assert_eq!(transaction, Some(expected));
    }

    #[test]
    fn unknown_key_unknown_status_and_truncated_value_are_rejected() {
        let good = encode("pay", &sample_transaction());
        let other_key = CoordinatorRecord { key: Bytes::from_static(b"\0\x09\0\x01x"), ..good.clone() };
        assert!(matches!(decode(&other_key).unwrap_err().kind, DecodeErrorKind::Unknown { .. }));
        let mut status = good.value.clone().expect("a value").to_vec();
        status[16] = 6;
        let unknown = CoordinatorRecord { value: Some(status.into()), ..good.clone() };
        assert_eq!(decode(&unknown), Err(DecodeError::unknown("transaction status", 6_u8)));
        let value = good.value.clone().expect("a value");
        for length in 0..value.len() {
            let truncated = CoordinatorRecord { value: Some(value.slice(..length)), ..good.clone() };
            assert!(decode(&truncated).is_err(), "{length} bytes");
        }
    }
}
