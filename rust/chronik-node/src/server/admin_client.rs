//! Reaches the nodes of a running cluster through their Raft listeners, for `chronik-server level` and `cluster`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use chronik_wire::types::NodeId;

use super::joining::{admin_handshake, build_runtime};
use crate::error::NodeError;
use crate::network::address::HostPort;
use crate::peers::tcp::admin::{self, AdminRequest, AdminResponse};
use crate::peers::tcp::kafka::{self, AdminCallError};
use crate::peers::tcp::{ANY_NODE, Handshake, HandshakeError, PeerSecurity};

/// A blocking client that authenticates as a node does. Each request has its own connection.
pub struct AdminClient {
    addresses: Vec<String>,
    handshake: Handshake,
    security: PeerSecurity,
    runtime: tokio::runtime::Runtime,
}

impl AdminClient {
    /// Creates a client for the cluster that has a Raft listener at one of `addresses`.
    ///
    /// # Errors
    /// The TLS or secret settings in `config` are invalid.
    pub fn new(
        addresses: &[HostPort],
        cluster_name: &str,
        config: &BTreeMap<String, String>,
    ) -> Result<AdminClient, NodeError> {
        Ok(AdminClient {
            addresses: addresses.iter().map(HostPort::to_string).collect(),
            handshake: admin_handshake(ANY_NODE, cluster_name, String::new()),
            security: PeerSecurity::read(config).map_err(NodeError::InvalidOption)?,
            runtime: build_runtime()?,
        })
    }

    /// Returns the address of every node's Raft listener.
    ///
    /// # Errors
    /// No node responds. The message has the reason for each address.
    pub fn fetch_members(&self) -> Result<BTreeMap<NodeId, String>, String> {
        let mut problems = Vec::new();
        for address in &self.addresses {
            match self.request(address, AdminRequest::Join) {
                Ok((node, AdminResponse::Members { mut nodes, .. })) => {
                    nodes.insert(node, address.clone());
                    return Ok(nodes);
                }
                Ok(_) => problems.push(format!("{address} sent an unexpected response")),
                Err(problem) => problems.push(problem),
            }
        }
        Err(format!("cannot reach the cluster: {}", problems.join("; ")))
    }

    /// Sends a request frame of one of the [`ADMIN_APIS`](crate::ADMIN_APIS) to `node`, and returns the response
    /// frame. Neither frame includes its length.
    ///
    /// # Errors
    /// [`AdminCallError`].
    pub fn call_kafka(
        &self,
        node: NodeId,
        address: &str,
        frame: &Bytes,
        timeout: Duration,
    ) -> Result<Bytes, AdminCallError> {
        self.runtime.block_on(kafka::call((node, address), &self.handshake, &self.security, frame, timeout))
    }

    pub(super) fn fetch_handshake(&self, address: &str) -> Result<Handshake, HandshakeError> {
        self.runtime.block_on(admin::fetch_handshake(address, self.handshake.clone(), &self.security))
    }

    pub(super) fn request(
        &self,
        address: &str,
        request: AdminRequest,
    ) -> Result<(NodeId, AdminResponse), String> {
        match self.runtime.block_on(admin::send_request(
            address,
            self.handshake.clone(),
            &self.security,
            &request,
        )) {
            Ok((_, AdminResponse::Rejected(reason))) => Err(format!("{address}: {reason}")),
            Ok(response) => Ok(response),
            Err(error) => Err(format!("{address}: {error}")),
        }
    }
}

impl std::fmt::Debug for AdminClient {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("AdminClient").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}
