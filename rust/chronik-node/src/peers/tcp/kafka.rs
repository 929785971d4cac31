//! Carries the Kafka requests of `chronik-server cluster`. After [`AdminRequest::Kafka`] has been accepted, a connection
//! exchanges one request frame for its response frame, or for the reason why there is none.
//!
//! The request bypasses ACLs. That grants nothing new, because whoever passes the handshake could also connect as a
//! node, whose forwarded requests bypass them too. Nevertheless, only the APIs of [`ADMIN_APIS`] are served.

use std::io;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use chronik_broker::Connection;
use chronik_wire::api::ApiKey;
use chronik_wire::coded::Coded;
use chronik_wire::types::NodeId;
use tokio::time::timeout;

use super::admin::{AdminRequest, AdminResponse, receive_frame};
use super::handshake::encode_frame;
use super::stream::{PeerStream, write_and_flush};
use super::{Handshake, HandshakeError, PeerSecurity, dial};
use crate::limits;
use crate::shard::Shard;

/// The Kafka APIs that the Raft listener serves, each with a version that the previous release supports too.
pub const ADMIN_APIS: [(ApiKey, i16); 8] = [
    (ApiKey::AlterPartitionReassignments, 0),
    (ApiKey::DescribeConfigs, 4),
    (ApiKey::DescribeLogDirs, 4),
    (ApiKey::DescribeQuorum, 1),
    (ApiKey::ElectLeaders, 2),
    (ApiKey::IncrementalAlterConfigs, 1),
    (ApiKey::ListPartitionReassignments, 0),
    (ApiKey::Metadata, 12),
];

/// A response frame without its length, or the reason why there is none.
type Outcome = Result<Bytes, String>;

/// Why a Kafka request through a Raft listener has no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminCallError {
    /// The node is unreachable, or cannot serve the request now.
    #[error("{0}")]
    Unavailable(String),
    /// The node will not serve the request until it, or this binary, is upgraded.
    #[error("{0}")]
    Unsupported(String),
}

impl From<HandshakeError> for AdminCallError {
    fn from(error: HandshakeError) -> AdminCallError {
        AdminCallError::Unavailable(error.to_string())
    }
}

/// Sends a request frame to `node`, whose peer listener is at `address`, and returns the response frame. Neither frame
/// includes its length. `own` must have no target node.
pub(crate) async fn call(
    (node, address): (NodeId, &str),
    own: &Handshake,
    security: &PeerSecurity,
    frame: &Bytes,
    limit: Duration,
) -> Result<Bytes, AdminCallError> {
    let (mut stream, theirs) = dial::dial(address, own, security).await?;
    if theirs.from != node {
        return Err(AdminCallError::Unavailable(format!("node {} is at this address", theirs.from)));
    }
    theirs.check_not_at_lower_level().map_err(|error| AdminCallError::Unsupported(error.to_string()))?;
    let exchange = async {
        AdminRequest::Kafka.send(&mut stream).await.map_err(HandshakeError::from)?;
        if let AdminResponse::Rejected(reason) = AdminResponse::receive(&mut stream).await? {
            return Err(AdminCallError::Unsupported(reason));
        }
        exchange_frames(&mut stream, frame).await?.map_err(AdminCallError::Unavailable)
    };
    let timed_out = |_| Err(AdminCallError::Unavailable(format!("no response within {} s", limit.as_secs())));
    timeout(limit, exchange).await.unwrap_or_else(timed_out)
}

async fn exchange_frames(stream: &mut PeerStream, frame: &Bytes) -> Result<Outcome, HandshakeError> {
    write_and_flush(stream, &encode_frame(frame)).await?;
    Ok(Outcome::get(&mut receive_frame(stream, limits::PEER_KAFKA_RESPONSE_BYTES_MAX).await?)?)
}

/// Accepts [`AdminRequest::Kafka`], and serves the request that follows on `node`, which `shard` hosts.
pub(super) async fn serve(
    node: NodeId,
    shard: &Weak<Shard>,
    stream: &mut PeerStream,
) -> Result<(), HandshakeError> {
    let timed_out = |_| io::Error::from(io::ErrorKind::TimedOut);
    AdminResponse::Accepted(Vec::new()).send(stream).await?;
    let request = receive_frame(stream, limits::PEER_ADMIN_FRAME_BYTES_MAX);
    let frame =
        Bytes::get(&mut timeout(limits::PEER_KAFKA_TRANSFER_TIMEOUT, request).await.map_err(timed_out)??)?;
    let response = encode_frame(&execute(node, shard, frame).await);
    Ok(timeout(limits::PEER_KAFKA_TRANSFER_TIMEOUT, write_and_flush(stream, &response))
        .await
        .map_err(timed_out)??)
}

async fn execute(node: NodeId, shard: &Weak<Shard>, frame: Bytes) -> Outcome {
    let key = frame.first_chunk().map_or(-1, |key| i16::from_be_bytes(*key));
    if !ADMIN_APIS.iter().any(|(api, _)| *api as i16 == key) {
        return Err(format!("the Raft listener does not serve API key {key}; use a Kafka listener"));
    }
    let hosted = shard.upgrade().and_then(|shard| shard.hosted_node(node));
    let broker = hosted.map(|hosted| Rc::clone(&hosted.broker)).ok_or("this node is stopping")?;
    let chunks =
        broker.handle(&Connection::in_process(), frame).await.map_err(|reason| reason.to_string())?;
    Ok(chunks.unwrap_or_default().concat().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_listed_apis_reach_the_broker() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let error_for = |frame: &[u8]| {
            runtime.block_on(execute(NodeId(1), &Weak::new(), Bytes::copy_from_slice(frame))).unwrap_err()
        };
        for api in ApiKey::ALL {
            let is_listed = ADMIN_APIS.iter().any(|(listed, _)| listed == api);
            assert_eq!(
                error_for(&(*api as i16).to_be_bytes()) == "this node is stopping",
                is_listed,
                "{api}"
            );
        }
        assert!(error_for(&[0]).contains("does not serve API key -1"));
        assert!(ADMIN_APIS.iter().all(|(api, version)| api.versions().contains(version)));
    }
}
