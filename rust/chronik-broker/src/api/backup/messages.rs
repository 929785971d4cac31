//! The requests and responses of a backup session, and their encoding.

use bytes::Bytes;
use chronik_wire::coded::{coded_enum, coded_struct};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

/// The only file of the pinned metadata partition. It is a snapshot of the controller's state in memory, so a corrupt
/// metadata log does not affect a backup.
pub const METADATA_IMAGE_FILE: &str = "image";

/// A request to a backup session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupRequest {
    /// Keeps the session open.
    Ping,
    /// Releases all pinned logs, and delays transaction commits and DeleteRecords requests until `Resume`, the end of
    /// the session, or a timeout. The response follows when the commits in flight are complete, or after a timeout.
    Pause,
    /// Ends the pause. Fails if it had already ended.
    Resume,
    /// Passes the read gates of this node's replicas of `keys`, and returns their `Positions`. With `pin`, the session
    /// keeps each log as it is at that position. `metadata_offset` is that of the metadata that assigns the replicas
    /// to this node, which may not have applied it yet.
    PassGates { keys: Vec<PartitionKey>, metadata_offset: Offset, pin: bool },
    /// Returns the `Files` of a pinned log.
    ListFiles(PartitionKey),
    /// Returns the `Data` in a range of a pinned file.
    Read { key: PartitionKey, name: String, position: u64, length: u32 },
    /// Reports that the file is written.
    Finish { data_bytes: u64, is_complete: bool },
}

/// The response to a [`BackupRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupResponse {
    Done,
    /// For each requested partition, the position or the reason why the replica did not pass its gate.
    Positions(Vec<Result<ReplicaPosition, String>>),
    /// The name and length of each file.
    Files(Vec<(String, u64)>),
    Data(Bytes),
    Failed(String),
}

/// The state of a replica after it has passed its read gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaPosition {
    /// The Raft term, and its leader.
    pub term: u64,
    pub leader: Option<NodeId>,
    pub log_start: Offset,
    pub high_watermark: Offset,
}

coded_enum!(BackupRequest, "backup request" {
    0 => Ping,
    1 => Pause,
    2 => Resume,
    3 => PassGates { keys, metadata_offset, pin },
    4 => ListFiles(key),
    5 => Read { key, name, position, length },
    6 => Finish { data_bytes, is_complete },
});

coded_enum!(BackupResponse, "backup response" {
    0 => Done,
    1 => Positions(positions),
    2 => Files(files),
    3 => Data(bytes),
    4 => Failed(reason),
});

coded_struct!(ReplicaPosition { term: u64, leader: Option<NodeId>, log_start: Offset, high_watermark: Offset });

#[cfg(test)]
mod tests {
    use chronik_wire::codec::Reader;
    use chronik_wire::coded::Coded;

    use super::*;

    fn check<T: Coded + PartialEq + std::fmt::Debug>(value: &T, parts: &[&[u8]]) {
        let mut bytes = Vec::new();
        value.put(&mut bytes);
        assert_eq!(bytes, parts.concat(), "{value:?}");
        assert_eq!(&T::get(&mut Reader::new(bytes.clone().into())).unwrap(), value);
        assert!(
            (0..bytes.len()).all(|length| T::get(&mut Reader::new(bytes[..length].to_vec().into())).is_err())
        );
    }

    #[test]
    fn every_kind_has_its_recorded_bytes() {
        let (key, key_bytes) = (PartitionKey::META, &[&1_u128.to_be_bytes()[..], &[0; 4]].concat());
        let (one, seven) = (&1_u32.to_be_bytes(), &7_u64.to_be_bytes());
        check(&BackupRequest::Ping, &[&[0]]);
        check(&BackupRequest::Pause, &[&[1]]);
        check(&BackupRequest::Resume, &[&[2]]);
        let gates = BackupRequest::PassGates { keys: vec![key], metadata_offset: Offset(7), pin: true };
        check(&gates, &[&[3], one, key_bytes, seven, &[1]]);
        check(&BackupRequest::ListFiles(key), &[&[4], key_bytes]);
        let read = BackupRequest::Read { key, name: "a".to_owned(), position: 7, length: 1 };
        check(&read, &[&[5], key_bytes, one, b"a", seven, one]);
        check(&BackupRequest::Finish { data_bytes: 7, is_complete: true }, &[&[6], seven, &[1]]);
        check(&BackupResponse::Done, &[&[0]]);
        let position = ReplicaPosition {
            term: 7,
            leader: Some(NodeId(1)),
            log_start: Offset(7),
            high_watermark: Offset(7),
        };
        check(
            &BackupResponse::Positions(vec![Ok(position)]),
            &[&[1], one, &[1], seven, &[1], one, seven, seven],
        );
        check(&BackupResponse::Files(vec![("a".to_owned(), 7)]), &[&[2], one, one, b"a", seven]);
        check(&BackupResponse::Data("a".into()), &[&[3], one, b"a"]);
        check(&BackupResponse::Failed("a".to_owned()), &[&[4], one, b"a"]);
    }
}
