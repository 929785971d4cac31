//! Formats records of the internal topics as text, for `chronik-server dump`.

use crate::coordinator::CoordinatorRecord;
use crate::groups::record::GroupRecord;
use crate::registry;
use crate::share::record::ShareRecord;
use crate::transactions::record as transaction_record;
use chronik_metadata::{INTERNAL_TOPICS, SCHEMAS_TOPIC};
use chronik_wire::codec::DecodeError;

/// Returns a readable description of a coordinator record; `None` if the topic is not a coordinator's or the
/// record type is unknown.
///
/// # Errors
/// The record does not decode.
pub fn describe_record(topic: &str, record: &CoordinatorRecord) -> Result<Option<String>, DecodeError> {
    let [groups, transactions, share_groups] = INTERNAL_TOPICS;
    if topic == groups {
        return Ok(GroupRecord::decode(record)?.map(|record| format!("{record:?}")));
    }
    if topic == transactions {
        let (transactional_id, transaction) = transaction_record::decode(record)?;
        return Ok(Some(format!("{transactional_id:?}: {transaction:?}")));
    }
    if topic == share_groups {
        return Ok(Some(format!("{:?}", ShareRecord::decode(record)?)));
    }
    if topic == SCHEMAS_TOPIC {
        return Ok(Some(format!("{:?}", registry::Record::decode(record)?)));
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use chronik_wire::messages::group_records::OffsetCommitValue;

    #[test]
    fn records_are_described_by_the_decoder_of_their_topic() {
        let value = Some(OffsetCommitValue { offset: 7, ..Default::default() });
        let offset = GroupRecord::Offset { group: "g".into(), topic: "t".into(), partition: 3, value };
        let description = describe_record("__consumer_offsets", &offset.encode()).unwrap().unwrap();
        assert!(
            description.starts_with("Offset { group: \"g\", topic: \"t\", partition: 3, value: Some("),
            "{description}"
        );
        let tombstone = transaction_record::encode_tombstone("till");
        assert_eq!(describe_record("__transaction_state", &tombstone).unwrap().unwrap(), "\"till\": None");
        assert_eq!(describe_record("orders", &offset.encode()), Ok(None));
        let invalid = CoordinatorRecord { key: Bytes::from_static(b"?"), value: None };
        assert!(describe_record("__consumer_offsets", &invalid).is_err());
    }
}
