//! The client side of `chronik-server remove`: starts, follows and cancels a removal through any other node.

use std::time::Instant;

use chronik_wire::types::NodeId;

use super::admin_client::{AdminClient, UNEXPECTED_RESPONSE};
use crate::error::NodeError;
use crate::limits;
use crate::peers::tcp::admin::{AdminRequest, AdminResponse};

impl AdminClient {
    /// Removes the node, and logs warnings and progress. Returns when the node is no longer a member, however
    /// long its replicas take to move. The cluster then notifies the node's process, which exits.
    ///
    /// # Errors
    /// The cluster rejects the removal, the removal is cancelled, only offline partitions are left on the node, or
    /// no other node responds.
    pub fn remove_node(&mut self, node: NodeId) -> Result<(), NodeError> {
        let failed = |problem: String| NodeError::Removal { node, problem };
        let AdminResponse::Accepted(warnings) =
            self.request_from_other_node(node, AdminRequest::StartRemoval(node)).map_err(failed)?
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
            match self.request_from_other_node(node, AdminRequest::FinishRemoval(node)).map_err(failed)? {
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
    pub fn cancel_removal(&mut self, node: NodeId) -> Result<(), NodeError> {
        match self.request_from_other_node(node, AdminRequest::CancelRemoval(node)) {
            Ok(AdminResponse::Accepted(_)) => Ok(()),
            Ok(_) => Err(NodeError::Cancellation { node, problem: UNEXPECTED_RESPONSE.to_owned() }),
            Err(problem) => Err(NodeError::Cancellation { node, problem }),
        }
    }

    /// Returns the response of the first node other than `node` that handles the request. A rejection is an error.
    fn request_from_other_node(
        &mut self,
        node: NodeId,
        request: AdminRequest,
    ) -> Result<AdminResponse, String> {
        let (_, response) = self.with_any_node(|client, members| {
            if members.responder == node {
                return Err(format!("this is node {node} itself, and another node must handle its removal"));
            }
            client.request(&members.addresses[&members.responder], request)
        })?;
        match response {
            AdminResponse::Rejected(reason) => Err(reason),
            response => Ok(response),
        }
    }
}
