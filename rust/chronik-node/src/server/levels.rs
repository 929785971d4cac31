//! The client side of `chronik-server level`: reads each node's release and level from its handshake, and raises the
//! level.

use chronik_log::StoredLevels;
use chronik_wire::level::{Level, LevelSupport};
use chronik_wire::types::NodeId;

use super::admin_client::{AdminClient, UNEXPECTED_RESPONSE};
use crate::error::NodeError;
use crate::peers::tcp::admin::{AdminRequest, AdminResponse};

/// The release and cluster level of one node, as reported by its handshake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeRelease {
    /// The node's ID.
    pub node: NodeId,
    /// The address of the node's Raft listener.
    pub address: String,
    /// The levels that the node's binary supports and those stored on its disk, or the reason why the node is
    /// unreachable.
    pub levels: Result<(LevelSupport, StoredLevels), String>,
}

impl AdminClient {
    /// Returns the release and level of every node in the cluster, sorted by node ID.
    ///
    /// # Errors
    /// No node responds.
    pub fn fetch_node_releases(&mut self) -> Result<Vec<NodeRelease>, NodeError> {
        let members = self.fetch_members().map_err(NodeError::Level)?;
        let query_node = |(node, address): (NodeId, String)| {
            let levels = match self.runtime.block_on(self.fetch_handshake(&address)) {
                Ok(theirs) if theirs.from == node => Ok((theirs.support, theirs.levels)),
                Ok(theirs) => Err(format!("node {} is at this address", theirs.from)),
                Err(error) => Err(error.to_string()),
            };
            NodeRelease { node, address, levels }
        };
        Ok(members.into_iter().map(query_node).collect())
    }

    /// Raises the cluster to the highest level that this binary supports.
    ///
    /// # Errors
    /// No node responds, or the cluster rejects the request; the message then names the nodes that prevent it.
    pub fn raise_level(&mut self) -> Result<(), NodeError> {
        let level = Level::LATEST;
        let is_capable =
            |node: &NodeRelease| node.levels.as_ref().is_ok_and(|(support, _)| support.includes(level));
        let Some(NodeRelease { address, .. }) = self.fetch_node_releases()?.into_iter().find(is_capable)
        else {
            return Err(NodeError::Level(format!(
                "no reachable node supports level {level}; upgrade all nodes first"
            )));
        };
        let problem = match self.request(&address, AdminRequest::RaiseLevel(level)) {
            Ok((_, AdminResponse::LevelRaised)) => return Ok(()),
            Ok((_, AdminResponse::Rejected(problem))) | Err(problem) => problem,
            Ok(_) => UNEXPECTED_RESPONSE.to_owned(),
        };
        Err(NodeError::Level(format!("cannot raise the level: {address}: {problem}")))
    }
}
