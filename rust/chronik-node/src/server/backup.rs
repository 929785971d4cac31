//! The client behind `chronik-server backup`: keeps one backup session open on each node of a running cluster.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use chronik_broker::backup::{BackupRequest, BackupResponse};
use chronik_wire::types::NodeId;
use futures_util::future::join_all;

use super::admin_client::{AdminClient, Members, build_runtime};
use super::options::NodeOptions;
use crate::limits;
use crate::network::address::HostPort;
use crate::peers::tcp::backup::BackupConnection;
use crate::peers::tcp::backup_endpoint::BackupEndpoint;
use crate::peers::tcp::{Handshake, PeerSecurity, hash_identifier};

/// The backup sessions on the nodes of one cluster. Errors are messages for the user.
pub struct BackupClient {
    route: Route,
    contacts: Vec<NodeId>,
    connections: BTreeMap<NodeId, BackupConnection>,
    pinged_at: Instant,
    runtime: tokio::runtime::Runtime,
}

enum Route {
    /// Through the node that runs on a local data directory.
    Local(BackupEndpoint),
    /// Directly to the peer listeners.
    Peers { addresses: BTreeMap<NodeId, String>, handshake: Box<Handshake>, security: PeerSecurity },
}

impl BackupClient {
    /// Connects to `node`, which runs on `data_dir`. Returns `None` if it has no local endpoint.
    ///
    /// # Errors
    /// The endpoint cannot be read, or the node does not respond.
    pub fn through_data_directory(data_dir: &Path, node: NodeId) -> Result<Option<BackupClient>, String> {
        let endpoint = BackupEndpoint::read(data_dir).map_err(|error| {
            format!("cannot read the node's backup endpoint: {error}; run the command as the node's user")
        })?;
        let Some(endpoint) = endpoint else { return Ok(None) };
        let runtime = build_runtime().map_err(|error| error.to_string())?;
        let (connection, peers) = runtime.block_on(endpoint.connect(node)).map_err(|cause| {
            format!(
                "node {node} does not respond ({cause}); run the command on the node's machine, in its \
                 container if it has one, after the node has started"
            )
        })?;
        let (contacts, connections) =
            ([node].into_iter().chain(peers).collect(), BTreeMap::from([(node, connection)]));
        Ok(Some(BackupClient {
            route: Route::Local(endpoint),
            contacts,
            connections,
            pinged_at: Instant::now(),
            runtime,
        }))
    }

    /// Connects to the cluster that has a peer listener at one of `seeds`, and the id `cluster_id` if that is given.
    ///
    /// # Errors
    /// The TLS or secret settings are invalid, or no node responds.
    pub fn through_peer_listeners(
        options: &NodeOptions,
        seeds: &[HostPort],
        cluster_id: Option<&str>,
    ) -> Result<BackupClient, String> {
        let mut client = AdminClient::new(seeds, options).map_err(|error| error.to_string())?;
        client.handshake.cluster_id = cluster_id.map_or(0, hash_identifier);
        let Members { responder, addresses, .. } = client.with_any_node(|_, members| Ok(members))?;
        let others = addresses.keys().copied().filter(|node| *node != responder);
        let contacts = [responder].into_iter().chain(others).collect();
        let AdminClient { handshake, security, runtime, .. } = client;
        let route = Route::Peers { addresses, handshake: Box::new(handshake), security };
        Ok(BackupClient { route, contacts, connections: BTreeMap::new(), pinged_at: Instant::now(), runtime })
    }

    /// Returns the nodes that were known when the client connected.
    pub fn contacts(&self) -> &[NodeId] {
        &self.contacts
    }

    /// Sends each request to its node, all concurrently, and returns the responses in the same order. A node without a
    /// session gets a new one, and an error ends the session.
    pub fn call(&mut self, requests: Vec<(NodeId, BackupRequest)>) -> Vec<Result<BackupResponse, String>> {
        // Copying from one node can take hours, during which the others must keep their pinned logs.
        if self.pinged_at.elapsed() >= limits::BACKUP_PING_INTERVAL {
            self.pinged_at = Instant::now();
            self.call(self.connections.keys().map(|node| (*node, BackupRequest::Ping)).collect());
        }
        let (route, connections) = (&self.route, &mut self.connections);
        let calls = requests.into_iter().map(|(node, request)| {
            let connection = connections.remove(&node);
            async move {
                let mut connection = match connection {
                    Some(connection) => connection,
                    None => route.connect(node).await?,
                };
                connection.call(&request).await.map(|response| (node, connection, response))
            }
        });
        let results = self.runtime.block_on(join_all(calls));
        let mut keep = |(node, connection, response)| {
            self.connections.insert(node, connection);
            response
        };
        results.into_iter().map(|result| result.map(&mut keep)).collect()
    }
}

impl Route {
    async fn connect(&self, node: NodeId) -> Result<BackupConnection, String> {
        match self {
            Route::Local(endpoint) => Ok(endpoint.connect(node).await?.0),
            Route::Peers { addresses, handshake, security } => {
                let address = addresses.get(&node).ok_or("its address is unknown")?;
                BackupConnection::dial(node, address, handshake, security).await
            }
        }
    }
}

impl std::fmt::Debug for BackupClient {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("BackupClient").field("contacts", &self.contacts).finish_non_exhaustive()
    }
}
