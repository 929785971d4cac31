//! Carries backup sessions. After [`AdminRequest::Backup`], a connection exchanges one request for one response until
//! it closes, which ends the session.
//!
//! A command that has only a node's data directory connects to that node's [local endpoint](super::backup_endpoint)
//! instead. The node then serves the session itself, or relays it to another node with its own credentials.

use std::io;
use std::rc::{Rc, Weak};

use chronik_broker::backup::{BackupRequest, BackupResponse, BackupSession};
use chronik_wire::coded::Coded;
use chronik_wire::types::NodeId;
use tokio::time::timeout;

use super::admin::{AdminRequest, AdminResponse, receive_frame};
use super::handshake::encode_frame;
use super::stream::{PeerStream, write_and_flush};
use super::{ANY_NODE, Handshake, HandshakeError, PeerSecurity, Peers, dial};
use crate::limits;
use crate::shard::Shard;

/// The caller's end of a backup session.
pub(crate) struct BackupConnection(PeerStream);

/// What executes the requests of an inbound session.
pub(super) enum BackupTarget {
    Own(BackupSession),
    Peer(BackupConnection),
}

impl BackupConnection {
    /// Opens a session on `node`, whose peer listener is at `address`. `own` must have no target node.
    pub(crate) async fn dial(
        node: NodeId,
        address: &str,
        own: &Handshake,
        security: &PeerSecurity,
    ) -> Result<BackupConnection, String> {
        let dialed = dial::dial(address, own, security).await;
        let (stream, theirs) = dialed.map_err(|error| format!("cannot connect to {address}: {error}"))?;
        if theirs.from != node {
            return Err(format!("node {} is at its address {address}", theirs.from));
        }
        Ok(BackupConnection::open(stream, &AdminRequest::Backup).await?.0)
    }

    /// Sends the first frame of a session, and returns the response that accepts it.
    pub(super) async fn open(
        stream: PeerStream,
        first: &impl Coded,
    ) -> Result<(BackupConnection, AdminResponse), String> {
        let mut connection = BackupConnection(stream);
        match connection.exchange(first).await? {
            AdminResponse::Rejected(reason) => Err(reason),
            response => Ok((connection, response)),
        }
    }

    /// Sends a request and returns its response. After an error, the connection must be dropped.
    pub(crate) async fn call(&mut self, request: &BackupRequest) -> Result<BackupResponse, String> {
        // The other nodes delay commits while a node does not respond to these.
        let limit = match request {
            BackupRequest::ListFiles(_) | BackupRequest::Read { .. } => limits::BACKUP_READ_TIMEOUT,
            _ => limits::BACKUP_REQUEST_TIMEOUT,
        };
        self.exchange_within(request, limit).await
    }

    async fn exchange<T: Coded>(&mut self, request: &impl Coded) -> Result<T, String> {
        self.exchange_within(request, limits::BACKUP_REQUEST_TIMEOUT).await
    }

    async fn exchange_within<T: Coded>(
        &mut self,
        request: &impl Coded,
        limit: std::time::Duration,
    ) -> Result<T, String> {
        let exchange = async {
            write_and_flush(&mut self.0, &encode_frame(request)).await?;
            Ok(T::get(&mut receive_frame(&mut self.0, limits::BACKUP_RESPONSE_BYTES_MAX).await?)?)
        };
        match timeout(limit, exchange).await {
            Ok(Err(HandshakeError::Socket(error))) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err("the connection was closed".to_owned())
            }
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no response within {} s", limit.as_secs())),
        }
    }
}

impl BackupTarget {
    /// Opens a session on `node`, which `shard` hosts.
    pub(super) fn own(node: NodeId, shard: &Weak<Shard>) -> Result<BackupTarget, String> {
        let hosted =
            shard.upgrade().and_then(|shard| shard.hosted_node(node)).ok_or("this node is stopping")?;
        Ok(BackupTarget::Own(hosted.broker.open_backup_session()))
    }

    /// Sends `accepted` and serves the session on `stream` until it ends, or rejects it if there is no target.
    pub(super) async fn serve(
        target: Result<BackupTarget, String>,
        accepted: AdminResponse,
        stream: &mut PeerStream,
    ) -> Result<(), HandshakeError> {
        let mut target = match target {
            Ok(target) => target,
            Err(reason) => return Ok(AdminResponse::Rejected(reason).send(stream).await?),
        };
        accepted.send(stream).await?;
        let error = loop {
            match timeout(limits::BACKUP_IDLE_TIMEOUT, target.serve_request(stream)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => break error,
                Err(_) => break io::Error::from(io::ErrorKind::TimedOut).into(),
            }
        };
        if let BackupTarget::Own(session) = &target {
            session.release().await;
        }
        Err(error)
    }

    async fn serve_request(&mut self, stream: &mut PeerStream) -> Result<(), HandshakeError> {
        let request =
            BackupRequest::get(&mut receive_frame(stream, limits::PEER_ADMIN_FRAME_BYTES_MAX).await?)?;
        let response = match self {
            BackupTarget::Own(session) => session.handle(request).await,
            BackupTarget::Peer(connection) => connection.call(&request).await.map_err(io::Error::other)?,
        };
        Ok(write_and_flush(stream, &encode_frame(&response)).await?)
    }
}

impl Peers {
    /// Opens a session on another node, on behalf of a command on this node's machine.
    pub(super) async fn relay_backup(self: Rc<Self>, node: NodeId) -> Result<BackupTarget, String> {
        let address = self.known.borrow().get(&node).map(|known| known.outbound.preferred_address());
        let address = address.ok_or("its address is unknown")?;
        let own = Handshake {
            from: ANY_NODE,
            incarnation: 0,
            address: String::new(),
            ..self.handshake_for(ANY_NODE)
        };
        BackupConnection::dial(node, &address, &own, &self.config.security).await.map(BackupTarget::Peer)
    }
}
