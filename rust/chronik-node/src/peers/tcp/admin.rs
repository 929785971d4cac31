//! Admin requests on the peer listener, which joining nodes and the `chronik-server` subcommands send: list
//! the members, raise the cluster level, remove a node, open a backup session, or send a Kafka request.
//!
//! A connection whose handshake has no target node carries a single request and its response, and is then
//! closed, unless it continues as in `backup` or `kafka`. This module defines their size-limited wire format and the
//! client side. The server side is in `inbound_handlers`.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use chronik_log::InitialMembers;
use chronik_log::limits::IDENTITY_MEMBERS_MAX;
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::coded::formats::{AtMost, Short};
use chronik_wire::coded::{Coded, Format, coded_enum};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::handshake::encode_frame;
use super::stream::write_and_flush;
use super::{Handshake, HandshakeError, PeerSecurity, dial};
use crate::limits;

/// A request to a running cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AdminRequest {
    /// Requests the disks with which the cluster was bootstrapped, and the addresses of its nodes.
    Join,
    /// Raises the cluster level to the given one.
    RaiseLevel(Level),
    /// Starts to remove a node.
    StartRemoval(NodeId),
    /// Finishes a removal, or reports its progress after a short wait.
    FinishRemoval(NodeId),
    /// Cancels a removal.
    CancelRemoval(NodeId),
    /// Turns the connection into a backup session.
    Backup,
    /// Announces a Kafka request, which follows the response.
    Kafka,
}

/// The response to an [`AdminRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AdminResponse {
    /// The response to `Join`.
    Members {
        /// The disks that the cluster was bootstrapped with.
        initial_members: InitialMembers,
        /// The `host:port` of every node's peer listener, except that of the responding node.
        nodes: BTreeMap<NodeId, String>,
    },
    /// The response to `Remove` and `FinishRemoval` when the node is no longer a member.
    Removed,
    /// The response to `StartRemoval`, `CancelRemoval`, `Backup` and `Kafka`, with warnings for the operator.
    Accepted(Vec<String>),
    /// The response to `FinishRemoval` while the removal is in progress. The text describes the remaining
    /// work and what it is waiting for.
    Pending(String),
    /// The response to `RaiseLevel` when the cluster has reached the level.
    LevelRaised,
    /// The request was rejected for the given reason, which may be transient.
    Rejected(String),
}

coded_enum!(AdminRequest, "admin request" {
    0 => Join,
    2 => StartRemoval(node),
    3 => FinishRemoval(node),
    4 => CancelRemoval(node),
    8 => RaiseLevel(level),
    16 => Backup,
    17 => Kafka,
});

coded_enum!(AdminResponse, "admin response" {
    0 => Members { initial_members as AtMost<IDENTITY_MEMBERS_MAX>, nodes as ShortStrings },
    1 => Removed,
    2 => Rejected(reason as Short),
    3 => Accepted(warnings as ShortStrings),
    4 => Pending(progress as Short),
    8 => LevelRaised,
});

/// A list or a map whose strings have the format [`Short`].
struct ShortStrings;

impl Format<Vec<String>> for ShortStrings {
    const BYTES_MIN: usize = 4;

    fn put(value: &Vec<String>, out: &mut Vec<u8>) {
        (value.len() as u32).put(out);
        value.iter().for_each(|text| Short::put(text, out));
    }

    fn get(from: &mut Reader) -> Result<Vec<String>, DecodeError> {
        (0..from.read_u32()?).map(|_| Short::get(from)).collect()
    }
}

impl Format<BTreeMap<NodeId, String>> for ShortStrings {
    const BYTES_MIN: usize = 4;

    fn put(value: &BTreeMap<NodeId, String>, out: &mut Vec<u8>) {
        (value.len() as u32).put(out);
        for (node, text) in value {
            node.put(out);
            Short::put(text, out);
        }
    }

    fn get(from: &mut Reader) -> Result<BTreeMap<NodeId, String>, DecodeError> {
        (0..from.read_u32()?).map(|_| Ok((NodeId::get(from)?, Short::get(from)?))).collect()
    }
}

impl AdminRequest {
    /// Returns how long the client waits for the response.
    pub(crate) fn timeout(&self) -> Duration {
        match self {
            AdminRequest::RaiseLevel(_) => limits::RAISE_LEVEL_TIMEOUT + limits::PEER_ADMIN_REQUEST_TIMEOUT,
            AdminRequest::Join | AdminRequest::Backup | AdminRequest::Kafka => {
                limits::PEER_ADMIN_REQUEST_TIMEOUT
            }
            AdminRequest::StartRemoval(_)
            | AdminRequest::FinishRemoval(_)
            | AdminRequest::CancelRemoval(_) => limits::ADMIN_TIMEOUT + limits::PEER_ADMIN_REQUEST_TIMEOUT,
        }
    }

    /// Writes the request as one frame.
    pub(crate) async fn send(&self, stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        write_and_flush(stream, &encode_frame(self)).await
    }

    /// Reads and decodes one request.
    pub(crate) async fn receive(
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<AdminRequest, HandshakeError> {
        Ok(Coded::get(&mut receive_frame(stream, limits::PEER_ADMIN_FRAME_BYTES_MAX).await?)?)
    }
}

impl AdminResponse {
    /// Writes the response as one frame.
    pub(crate) async fn send(&self, stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        write_and_flush(stream, &encode_frame(self)).await
    }

    /// Reads and decodes one response.
    pub(crate) async fn receive(
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<AdminResponse, HandshakeError> {
        Ok(Coded::get(&mut receive_frame(stream, limits::PEER_ADMIN_FRAME_BYTES_MAX).await?)?)
    }
}

/// Sends `request` to the node at `address`, and returns that node's ID and its response. `own` is the
/// sender's handshake, which must have no target node.
pub(crate) async fn send_request(
    address: &str,
    own: Handshake,
    security: &PeerSecurity,
    request: &AdminRequest,
) -> Result<(NodeId, AdminResponse), HandshakeError> {
    let (mut stream, theirs) = dial::dial(address, &own, security).await?;
    theirs.check_not_at_lower_level()?;
    let exchange = async {
        request.send(&mut stream).await?;
        AdminResponse::receive(&mut stream).await
    };
    let timed_out = |_| Err(HandshakeError::Socket(io::ErrorKind::TimedOut.into()));
    let response = tokio::time::timeout(request.timeout(), exchange).await.unwrap_or_else(timed_out)?;
    Ok((theirs.from, response))
}

/// Exchanges handshakes with the node at `address` without sending a request, and returns that node's
/// handshake.
pub(crate) async fn fetch_handshake(
    address: &str,
    own: Handshake,
    security: &PeerSecurity,
) -> Result<Handshake, HandshakeError> {
    Ok(dial::dial(address, &own, security).await?.1)
}

pub(super) async fn receive_frame(
    stream: &mut (impl AsyncRead + Unpin),
    bytes_max: usize,
) -> Result<Reader, HandshakeError> {
    let length = stream.read_u32().await? as usize;
    if length > bytes_max {
        return Err(HandshakeError::NotAPeer);
    }
    // Grow the buffer as bytes arrive instead of allocating the announced length.
    let mut frame = Vec::new();
    stream.take(length as u64).read_to_end(&mut frame).await?;
    if frame.len() < length {
        return Err(HandshakeError::Socket(io::ErrorKind::UnexpectedEof.into()));
    }
    Ok(Reader::new(frame.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::types::DirectoryId;
    use proptest::prelude::*;

    fn run<T>(future: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
    }

    fn any_response() -> impl Strategy<Value = AdminResponse> {
        let initial_members = prop::collection::btree_map(
            any::<i32>().prop_map(NodeId),
            any::<u128>().prop_map(DirectoryId),
            0..5,
        );
        let nodes = prop::collection::btree_map(any::<i32>().prop_map(NodeId), "[a-z.:0-9]{0,40}", 0..5);
        prop_oneof![
            (initial_members, nodes).prop_map(|(initial_members, nodes)| AdminResponse::Members {
                initial_members: initial_members.into_iter().collect(),
                nodes: nodes.into_iter().collect()
            }),
            Just(AdminResponse::Removed),
            prop::collection::vec(".{0,60}", 0..3).prop_map(AdminResponse::Accepted),
            ".{0,60}".prop_map(AdminResponse::Pending),
            Just(AdminResponse::LevelRaised),
            ".{0,60}".prop_map(AdminResponse::Rejected),
        ]
    }

    proptest! {
        #[test]
        fn requests_and_responses_round_trip(response in any_response(), node in any::<i32>()) {
            let mut bytes = Vec::new();
            run(response.send(&mut bytes)).unwrap();
            prop_assert_eq!(run(AdminResponse::receive(&mut &bytes[..])).unwrap(), response);
            let others = [AdminRequest::Join, AdminRequest::RaiseLevel(Level::V2)];
            let about = [
                AdminRequest::StartRemoval,
                AdminRequest::FinishRemoval,
                AdminRequest::CancelRemoval,
            ];
            for request in about.map(|about| about(NodeId(node))).into_iter().chain(others) {
                let mut bytes = Vec::new();
                run(request.send(&mut bytes)).unwrap();
                prop_assert_eq!(run(AdminRequest::receive(&mut &bytes[..])).unwrap(), request);
            }
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let _ = run(AdminResponse::receive(&mut &bytes[..]));
            let _ = run(AdminRequest::receive(&mut &bytes[..]));
            let _ = AdminResponse::get(&mut Reader::new(bytes.into()));
        }
    }

    #[test]
    fn admin_wire_format_is_stable() {
        let mut bytes = Vec::new();
        run(AdminRequest::StartRemoval(NodeId(4)).send(&mut bytes)).unwrap();
        assert_eq!(bytes, b"\0\0\0\x05\x02\0\0\0\x04");
        bytes.clear();
        let initial_members = InitialMembers::from([(NodeId(1), DirectoryId(5))]);
        let nodes = BTreeMap::from([(NodeId(2), "h:1".to_owned())]);
        run(AdminResponse::Members { initial_members, nodes }.send(&mut bytes)).unwrap();
        assert_eq!(bytes[..13], *b"\0\0\0\x26\0\0\0\0\x01\0\0\0\x01");
        assert_eq!(bytes[13..29], 5_u128.to_be_bytes());
        assert_eq!(bytes[29..], *b"\0\0\0\x01\0\0\0\x02\0\x03h:1");
    }

    #[test]
    fn every_other_kind_has_its_recorded_bytes() {
        for (request, body) in [
            (AdminRequest::Join, &b"\0"[..]),
            (AdminRequest::StartRemoval(NodeId(9)), b"\x02\0\0\0\x09"),
            (AdminRequest::FinishRemoval(NodeId(9)), b"\x03\0\0\0\x09"),
            (AdminRequest::CancelRemoval(NodeId(9)), b"\x04\0\0\0\x09"),
            (AdminRequest::RaiseLevel(Level::V2), b"\x08\0\x02"),
            (AdminRequest::Backup, b"\x10"),
            (AdminRequest::Kafka, b"\x11"),
        ] {
            let mut bytes = Vec::new();
            run(request.send(&mut bytes)).unwrap();
            assert_eq!(&bytes[4..], body, "{request:?}");
        }
        for (response, body) in [
            (AdminResponse::Removed, &b"\x01"[..]),
            (AdminResponse::Rejected("no".to_owned()), b"\x02\0\x02no"),
            (AdminResponse::Accepted(vec!["ok".to_owned()]), b"\x03\0\0\0\x01\0\x02ok"),
            (AdminResponse::Pending("wait".to_owned()), b"\x04\0\x04wait"),
            (AdminResponse::LevelRaised, b"\x08"),
        ] {
            let mut bytes = Vec::new();
            run(response.send(&mut bytes)).unwrap();
            assert_eq!(&bytes[4..], body, "{response:?}");
        }
    }

    #[test]
    fn oversized_frame_is_rejected() {
        let result = run(AdminResponse::receive(&mut &u32::MAX.to_be_bytes()[..]));
        assert!(matches!(result, Err(HandshakeError::NotAPeer)), "{result:?}");
    }
}
