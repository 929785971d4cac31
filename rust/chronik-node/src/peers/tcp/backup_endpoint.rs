//! The local backup endpoint, through which `chronik-server backup --data-dir` reaches the node that runs on that
//! directory. A single node has no peer listener, and the command may not have the cluster's secret or certificates.
//!
//! The node listens on a loopback port, and writes the port and a random secret to a file that only its user can
//! read. Both sides prove that they know the secret, as peers do. The caller then names the node whose
//! [session](super::backup) it requests.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::mem::DropGuard;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use chronik_broker::security::SharedSecret;
use chronik_wire::coded::Coded;
use chronik_wire::messages::describe_log_dirs::Finding;
use chronik_wire::types::NodeId;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::admin::{AdminResponse, receive_frame};
use super::backup::{BackupConnection, BackupTarget};
use super::secret::PeerSecret;
use super::stream::PeerStream;
use super::{HandshakeError, Peers};
use crate::network::ports::{BoundPort, ListeningPort};
use crate::shard::Shard;
use crate::shard::task_scope::TaskScope;
use crate::system::random::secret_text;
use crate::{limits, platform};

/// The name of the file in the data directory. It has the port and the secret, separated by a space.
const FILE_NAME: &str = "backup.endpoint";

/// The address and the secret of a node's local endpoint.
#[derive(Debug, Clone)]
pub(crate) struct BackupEndpoint {
    address: SocketAddr,
    secret: PeerSecret,
}

impl BackupEndpoint {
    fn new(port: u16, secret: &str) -> BackupEndpoint {
        let secret = PeerSecret { secret: SharedSecret::new(secret), previous: None, is_required: true };
        BackupEndpoint { address: (Ipv4Addr::LOCALHOST, port).into(), secret }
    }

    /// Reads the endpoint of the node that runs on `data_dir`. Returns `None` if that node has none.
    pub(crate) fn read(data_dir: &Path) -> io::Result<Option<BackupEndpoint>> {
        let text = match std::fs::read_to_string(data_dir.join(FILE_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            text => text?,
        };
        Ok(text
            .split_once(' ')
            .and_then(|(port, secret)| Some(BackupEndpoint::new(port.parse().ok()?, secret))))
    }

    /// Opens a session on `node`. Also returns the peers of the endpoint's own node.
    pub(crate) async fn connect(&self, node: NodeId) -> Result<(BackupConnection, Vec<NodeId>), String> {
        let authenticate = async {
            let socket = platform::connect(self.address).await?;
            socket.set_nodelay(true)?;
            let mut stream = PeerStream::Plain(socket);
            self.secret.authenticate_as_dialer(&mut stream).await.map(|()| stream)
        };
        let timed_out = |_| Err(io::Error::from(io::ErrorKind::TimedOut).into());
        let stream = timeout(limits::PEER_HANDSHAKE_TIMEOUT, authenticate).await.unwrap_or_else(timed_out);
        let stream = stream.map_err(|error| format!("cannot connect to {}: {error}", self.address))?;
        match BackupConnection::open(stream, &node).await? {
            (connection, AdminResponse::Members { nodes, .. }) => {
                Ok((connection, nodes.into_keys().collect()))
            }
            _ => Err("the node sent an unexpected response".to_owned()),
        }
    }

    /// Starts the endpoint of `node`, which runs on `data_dir`. `shard` must be its first shard. A failure is reported
    /// by `cluster describe` and does not end the start, because a node must also start on a full disk.
    pub(crate) fn start(node: NodeId, data_dir: &Path, shard: &Rc<Shard>) {
        if let (Err(error), Some(hosted)) =
            (BackupEndpoint::listen(node, data_dir, shard), shard.hosted_node(node))
        {
            let problem = format!(
                "cannot open the backup endpoint: {error}; fix the cause and restart the node, or run `chronik-server \
                 backup` with --join and a Raft address"
            );
            tracing::warn!("{problem}");
            hosted.state.readiness.set_io_problem(Finding::NO_BACKUP_ENDPOINT, Some(problem));
        }
    }

    fn listen(node: NodeId, data_dir: &Path, shard: &Rc<Shard>) -> io::Result<()> {
        let Some(hosted) = shard.hosted_node(node) else { return Ok(()) };
        let port = BoundPort::bind_address((Ipv4Addr::LOCALHOST, 0).into())?;
        let secret = secret_text();
        let endpoint = BackupEndpoint::new(port.address().port(), &secret);
        let (listeners, path) = (port.listen()?, data_dir.join(FILE_NAME));
        // A file that a crash has left may have other links or permissions, so it is not overwritten.
        let _ = std::fs::remove_file(&path);
        // The removal may fail: the command ignores the file unless a node has locked the directory.
        let file = Rc::new(DropGuard::new(path, |path| _ = std::fs::remove_file(path)));
        platform::create_private_file(&file)?
            .write_all(format!("{} {secret}", endpoint.address.port()).as_bytes())?;
        for listener in listeners {
            let accept =
                endpoint.clone().accept(listener, node, Rc::clone(&hosted.scope), Rc::downgrade(shard));
            let file = Rc::clone(&file);
            hosted.scope.spawn(async move {
                let _published = file;
                accept.await;
            });
        }
        Ok(())
    }

    async fn accept(self, listener: ListeningPort, own: NodeId, scope: Rc<TaskScope>, shard: Weak<Shard>) {
        let slots = Arc::new(Semaphore::new(limits::BACKUP_LOCAL_CONNECTIONS_MAX));
        while let Ok(slot) = Arc::clone(&slots).acquire_owned().await {
            let Ok((socket, _)) = listener.accept().await else {
                tokio::time::sleep(limits::ACCEPT_PAUSE).await;
                continue;
            };
            let (secret, shard) = (self.secret.clone(), Weak::clone(&shard));
            scope.spawn(async move {
                if let Err(error) = serve(socket, slot, &secret, own, shard).await {
                    tracing::debug!(%error, "backup connection ended");
                }
            });
        }
    }
}

async fn serve(
    socket: TcpStream,
    slot: OwnedSemaphorePermit,
    secret: &PeerSecret,
    own: NodeId,
    shard: Weak<Shard>,
) -> Result<(), HandshakeError> {
    socket.set_nodelay(true)?;
    let mut stream = PeerStream::Plain(socket);
    let opening = async {
        secret.authenticate_as_listener(&mut stream).await?;
        Ok::<_, HandshakeError>(NodeId::get(&mut receive_frame(&mut stream, NodeId::BYTES_MIN).await?)?)
    };
    let Ok(node) = timeout(limits::PEER_HANDSHAKE_TIMEOUT, opening).await else { return Ok(()) };
    let node = node?;
    // The nodes of an embedded cluster share their shards. A session is a task of its node, so that it ends with it.
    let hosted = shard.upgrade().and_then(|shard| shard.hosted_node(node).or_else(|| shard.hosted_node(own)));
    let Some(hosted) = hosted else { return Ok(()) };
    let (is_local, peers) = (hosted.node == node, Peers::of(&hosted));
    hosted.scope.spawn(async move {
        let _slot = slot;
        let nodes = peers.as_ref().map_or_else(BTreeMap::new, |peers| peers.member_addresses());
        let target = match peers {
            _ if is_local => BackupTarget::own(node, &shard),
            Some(peers) => peers.relay_backup(node).await,
            None => {
                Err(format!("it is stopped, or node {own} has no Raft listener through which to reach it"))
            }
        };
        let accepted = AdminResponse::Members { initial_members: BTreeMap::new(), nodes };
        if let Err(error) = BackupTarget::serve(target, accepted, &mut stream).await {
            tracing::debug!(%error, "backup session ended");
        }
    });
    Ok(())
}
