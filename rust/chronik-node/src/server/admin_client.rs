//! The client with which commands and joining nodes reach a running cluster through its Raft listeners.
//!
//! `removal.rs` and `levels.rs` add the operations of their commands.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use chronik_log::{InitialMembers, StoredLevels};
use chronik_wire::level::{Level, LevelSupport};
use chronik_wire::types::NodeId;

use super::options::NodeOptions;
use crate::error::NodeError;
use crate::limits;
use crate::network::address::HostPort;
use crate::peers::tcp::admin::{self, AdminRequest, AdminResponse};
use crate::peers::tcp::kafka::{self, AdminCallError};
use crate::peers::tcp::{ANY_NODE, Admission, Handshake, HandshakeError, PeerSecurity, hash_identifier};

pub(super) const UNEXPECTED_RESPONSE: &str = "the node sent an unexpected response";

/// A blocking client that authenticates as a node does. Each request has its own connection.
pub struct AdminClient {
    /// The given addresses and those learned from the cluster. The one that responded last comes first.
    addresses: Vec<String>,
    pub(super) handshake: Handshake,
    pub(super) security: PeerSecurity,
    pub(super) runtime: tokio::runtime::Runtime,
}

/// The members of a cluster, as one of them reports them.
pub(super) struct Members {
    pub(super) responder: NodeId,
    pub(super) initial: InitialMembers,
    /// The address of every node's Raft listener, including the responder's.
    pub(super) addresses: BTreeMap<NodeId, String>,
}

impl AdminClient {
    /// Creates a client for the cluster that has a Raft listener at one of `addresses`.
    ///
    /// # Errors
    /// The TLS or secret settings in `options` are invalid.
    pub fn new(addresses: &[HostPort], options: &NodeOptions) -> Result<AdminClient, NodeError> {
        let security = PeerSecurity::read(&options.config).map_err(NodeError::InvalidOption)?;
        AdminClient::with_security(addresses, &options.cluster_name, security)
    }

    pub(super) fn with_security(
        addresses: &[HostPort],
        cluster_name: &str,
        security: PeerSecurity,
    ) -> Result<AdminClient, NodeError> {
        // The handshake has no target node, and incarnation 0, which no running node has.
        let handshake = Handshake {
            cluster_key: hash_identifier(cluster_name),
            cluster_id: 0,
            from: ANY_NODE,
            to: ANY_NODE,
            incarnation: 0,
            address: String::new(),
            admission: Admission::Accepted,
            support: LevelSupport::CURRENT,
            levels: StoredLevels::at(Level::OLDEST),
            origin: None,
            lane: None,
        };
        let mut client =
            AdminClient { addresses: Vec::new(), handshake, security, runtime: build_runtime()? };
        client.add_addresses(addresses.iter().map(HostPort::to_string));
        Ok(client)
    }

    /// Returns the address of every node's Raft listener.
    ///
    /// # Errors
    /// No node responds. The message has the reason for each address.
    pub fn fetch_members(&mut self) -> Result<BTreeMap<NodeId, String>, String> {
        self.with_any_node(|_, members| Ok(members.addresses))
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

    /// Calls `attempt` with the members that each responding node reports, until an attempt succeeds. The error has the
    /// reason for each address.
    pub(super) fn with_any_node<T>(
        &mut self,
        attempt: impl Fn(&AdminClient, Members) -> Result<T, String>,
    ) -> Result<T, String> {
        if self.addresses.is_empty() {
            return Err("no address was given; pass --join, or the --config of a node".to_owned());
        }
        let mut problems = Vec::new();
        while let Some(address) = self.addresses.get(problems.len()).cloned() {
            match self.request_members(&address).and_then(|members| attempt(self, members)) {
                Ok(result) => {
                    self.addresses.swap(0, problems.len());
                    return Ok(result);
                }
                Err(problem) => problems.push(format!("{address}: {problem}")),
            }
        }
        Err(format!(
            "cannot reach the cluster ({}); check that these are Raft ports of running nodes, and that the settings \
             have the cluster's peer secret or certificate",
            problems.join("; ")
        ))
    }

    /// Returns the id of the node at `address` and its response, which may be a rejection.
    pub(super) fn request(
        &self,
        address: &str,
        request: AdminRequest,
    ) -> Result<(NodeId, AdminResponse), String> {
        let response = admin::send_request(address, self.handshake.clone(), &self.security, &request);
        self.runtime.block_on(response).map_err(|error| error.to_string())
    }

    pub(super) async fn fetch_handshake(&self, address: &str) -> Result<Handshake, HandshakeError> {
        admin::fetch_handshake(address, self.handshake.clone(), &self.security).await
    }

    fn request_members(&mut self, address: &str) -> Result<Members, String> {
        match self.request(address, AdminRequest::Join)? {
            (responder, AdminResponse::Members { initial_members, mut nodes }) => {
                nodes.insert(responder, address.to_owned());
                self.add_addresses(nodes.values().cloned());
                Ok(Members { responder, initial: initial_members, addresses: nodes })
            }
            (_, AdminResponse::Rejected(reason)) => Err(reason),
            _ => Err(UNEXPECTED_RESPONSE.to_owned()),
        }
    }

    fn add_addresses(&mut self, addresses: impl Iterator<Item = String>) {
        for address in addresses {
            if !self.addresses.contains(&address) && self.addresses.len() < limits::JOIN_ADDRESSES_MAX {
                self.addresses.push(address);
            }
        }
    }
}

impl std::fmt::Debug for AdminClient {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("AdminClient").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}

pub(super) fn build_runtime() -> Result<tokio::runtime::Runtime, NodeError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| NodeError::System { what: "a timer", source })
}
