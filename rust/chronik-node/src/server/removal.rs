//! The client behind `chronik-server remove`: starts, follows and cancels a removal through the cluster's peer listeners.

use std::collections::BTreeMap;
use std::time::Instant;

use chronik_wire::types::NodeId;

use super::joining::{admin_handshake, build_runtime};
use crate::error::NodeError;
use crate::limits;
use crate::network::address::HostPort;
use crate::peers::tcp::admin::{self, AdminRequest, AdminResponse};
use crate::peers::tcp::{ANY_NODE, PeerSecurity};

const UNEXPECTED_RESPONSE: &str = "the cluster sent an unexpected response";

/// Manages the removal of one node, through any other node of its cluster.
pub struct RemovalClient<'a> {
    node: NodeId,
    /// The given addresses and those learned from the cluster. The one that responded last comes first.
    addresses: Vec<String>,
    cluster_name: &'a str,
    security: PeerSecurity,
    runtime: tokio::runtime::Runtime,
}

impl<'a> RemovalClient<'a> {
    /// Creates a client for the removal of `node` from the cluster whose peer listeners are at `addresses`.
    ///
    /// # Errors
    /// The TLS or secret settings in `config` are invalid.
    pub fn new(
        node: NodeId,
        addresses: &[HostPort],
        cluster_name: &'a str,
        config: &BTreeMap<String, String>,
    ) -> Result<RemovalClient<'a>, NodeError> {
        let security = PeerSecurity::read(config).map_err(NodeError::InvalidOption)?;
        let mut client =
            RemovalClient { node, addresses: Vec::new(), cluster_name, security, runtime: build_runtime()? };
        client.add_addresses(addresses.iter().map(HostPort::to_string));
        Ok(client)
    }

    /// Removes the node, and logs warnings and progress. Returns when the node is no longer a member, however
    /// long its replicas take to move. The cluster then notifies the node's process, which exits.
    ///
    /// # Errors
    /// The cluster rejects the removal, the removal is cancelled, only offline partitions are left on the node, or
    /// no other node responds.
    pub fn remove(mut self) -> Result<(), NodeError> {
        let node = self.node;
        let failed = |problem: String| NodeError::Removal { node, problem };
        let AdminResponse::Accepted(warnings) =
            self.request_from_any_node(AdminRequest::StartRemoval(node)).map_err(failed)?
        else {
            return Err(failed(UNEXPECTED_RESPONSE.to_owned()));
        };
        tracing::info!(
            "removing node {node}; Ctrl-C stops only this command while the replicas keep moving: run it again to \
             finish the removal, or with --cancel to undo it"
        );
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        let (mut logged, mut logged_at) = (String::new(), Instant::now());
        loop {
            match self.request_from_any_node(AdminRequest::FinishRemoval(node)).map_err(failed)? {
                AdminResponse::Removed => return Ok(()),
                AdminResponse::Pending(progress) => {
                    if progress != logged || logged_at.elapsed() >= limits::REMOVAL_REPEAT_INTERVAL {
                        tracing::info!("{progress}");
                        (logged, logged_at) = (progress, Instant::now());
                    }
                }
                _ => return Err(failed(UNEXPECTED_RESPONSE.to_owned())),
            }
        }
    }

    /// Cancels the removal. The node's replicas move back to it in the background.
    ///
    /// # Errors
    /// The node is not being removed, or no other node responds.
    pub fn cancel(mut self) -> Result<(), NodeError> {
        let node = self.node;
        match self.request_from_any_node(AdminRequest::CancelRemoval(node)) {
            Ok(AdminResponse::Accepted(_)) => Ok(()),
            Ok(_) => Err(NodeError::Cancellation { node, problem: UNEXPECTED_RESPONSE.to_owned() }),
            Err(problem) => Err(NodeError::Cancellation { node, problem }),
        }
    }

    fn add_addresses(&mut self, addresses: impl Iterator<Item = String>) {
        for address in addresses {
            if !self.addresses.contains(&address) && self.addresses.len() < limits::JOIN_ADDRESSES_MAX {
                self.addresses.push(address);
            }
        }
    }

    /// Returns the response of the first node that handles the request. The error is the reason for a rejection, or the
    /// last failure if no node responds.
    fn request_from_any_node(&mut self, request: AdminRequest) -> Result<AdminResponse, String> {
        let mut failure = "no address was given; pass --join, or the --config of a node".to_owned();
        let mut position = 0;
        while let Some(address) = self.addresses.get(position).cloned() {
            match self.request_at(&address, request) {
                Ok(AdminResponse::Rejected(reason)) => return Err(reason),
                Ok(response) => {
                    self.addresses.swap(0, position);
                    return Ok(response);
                }
                Err(problem) => failure = format!("{address}: {problem}"),
            }
            position += 1;
        }
        Err(failure)
    }

    fn request_at(&mut self, address: &str, request: AdminRequest) -> Result<AdminResponse, String> {
        let (responder, nodes) = match self.send(address, AdminRequest::Join)? {
            (responder, AdminResponse::Members { nodes, .. }) => (responder, nodes),
            (_, AdminResponse::Rejected(reason)) => return Err(reason),
            _ => return Err(UNEXPECTED_RESPONSE.to_owned()),
        };
        let node = self.node;
        self.add_addresses(nodes.into_iter().filter(|(id, _)| *id != node).map(|(_, address)| address));
        if responder == node {
            return Err(format!("only node {node} itself is reachable"));
        }
        self.send(address, request).map(|(_, response)| response)
    }

    fn send(&self, address: &str, request: AdminRequest) -> Result<(NodeId, AdminResponse), String> {
        let own = admin_handshake(ANY_NODE, self.cluster_name, String::new());
        let response = self.runtime.block_on(admin::send_request(address, own, &self.security, &request));
        response.map_err(|error| {
            format!(
                "{error}; check that this is the Raft port of a running node, and that the settings \
            have the peer secret or certificate"
            )
        })
    }
}
