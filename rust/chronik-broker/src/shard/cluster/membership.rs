//! Exchanges the messages of the bootstrap protocol, and lets this node's replicas vote once its disk is
//! known to be an initial member. `bootstrap` explains the protocol and why it is safe.
//!
//! The exchange runs on shard 0 and does not block startup: until it is complete, the node opens its replicas
//! as non-voting followers.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::{InitialMembers, NodeIdentity};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{Host, ReplicaError, VoterStatus};
use chronik_wire::types::{DirectoryId, NodeId};

use super::Cluster;
use crate::state::cluster::bootstrap::BootstrapAction;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::level_report::LevelReport;
use crate::state::internal_rpc::message::NodeMessage;
use crate::state::runtime::timeout_at;

/// The warning for a node whose disk is not the one that the cluster has registered under its id.
const UNADMITTED_DISK_WARNING: &str = "this node's disk is not the one registered with the cluster, \
     so the node is a non-voting follower that serves reads; unless it readmits itself, reattach the original disk \
     (not a copy of it) or run `chronik-server repair` (in Python: readmit())";

/// The incarnation in a `VoterStatusReply` that is sent without a request.
const UNSOLICITED_INCARNATION: u64 = 0;

/// Opens the identity file of the node's disk, and lets the replicas on all shards vote if the disk is an
/// initial member. A new disk gets the id `new_directory_id`. Runs on shard 0 before the first replica is
/// opened.
pub(crate) fn open_identity(
    node: NodeId,
    membership: &NodeMembership,
    hosts: &Hosts,
    new_directory_id: DirectoryId,
) -> Result<(), ReplicaError> {
    let disk = Arc::clone(hosts.own_host().borrow().disk());
    let opened = NodeIdentity::open(disk, new_directory_id, node)
        .and_then(|identity| membership.with_bootstrap(|bootstrap| bootstrap.open(identity)));
    opened.map_err(|source| ReplicaError::Identity { source })?;
    membership.publish_levels();
    if membership.is_initial_member() {
        hosts.run_on_all_shards(|host| host.set_voter_status(VoterStatus::Voter));
    }
    Ok(())
}

/// Sets the default voter status of `host` to learner, unless the node is already known to be an initial
/// member.
pub(crate) fn start_as_learner_unless_member(membership: &NodeMembership, host: &mut Host) {
    if !membership.is_initial_member() && !is_injected(Mutant::WipedDiskVotes) {
        host.set_voter_status(VoterStatus::Learner);
    }
}

impl Cluster {
    /// Sends a `VoterStatusRequest` to each node that the bootstrap still has to query. Does nothing once the
    /// bootstrap is complete.
    pub(crate) fn request_voter_status(&self) {
        let others = self.membership.other_nodes(&self.metadata.image());
        for peer in self.membership.with_bootstrap(|bootstrap| bootstrap.nodes_to_query(others)) {
            self.rpc.send(peer, NodeMessage::VoterStatusRequest { incarnation: self.config.incarnation });
        }
    }

    /// Sends this node's disk status to `from`, echoing the `incarnation` of the request.
    pub(crate) fn on_voter_status_request(&self, from: NodeId, incarnation: u64) {
        if let Some((directory, members)) =
            self.membership.with_bootstrap(|bootstrap| bootstrap.disk_status())
        {
            let levels = self.membership.level_report();
            self.rpc.send(from, NodeMessage::VoterStatusReply { incarnation, directory, members, levels });
        }
    }

    /// Passes the disk status of another node to the bootstrap protocol, and performs the resulting action.
    pub(crate) fn on_voter_status_reply(
        &self,
        from: NodeId,
        incarnation: u64,
        directory: DirectoryId,
        members: &InitialMembers,
        levels: LevelReport,
    ) {
        let action = self.membership.with_bootstrap(|bootstrap| {
            bootstrap.on_disk_status(from, incarnation, directory, members, levels)
        });
        self.membership.publish_levels();
        let node = self.config.node.0;
        self.view.notify();
        match action {
            Ok(BootstrapAction::Wait) => {}
            // The list of peers has changed since the bootstrap. This node's metadata replica was opened with the
            // wrong voters, and would wait for votes from members that never existed.
            Ok(BootstrapAction::Excluded(_)) if !self.has_configured_voters(members) => {
                tracing::info!(node, "the peers already form a cluster; restarting this node to join it");
                self.membership.startup.require_restart();
            }
            Ok(BootstrapAction::BroadcastMembers) => {
                let nodes: Vec<String> = self.config.voters.iter().map(|voter| voter.0.to_string()).collect();
                tracing::info!(node, "bootstrapped a new cluster with nodes {}", nodes.join(", "));
                self.broadcast_disk_status();
            }
            Ok(BootstrapAction::ResendMembers) => self.on_voter_status_request(from, UNSOLICITED_INCARNATION),
            Ok(BootstrapAction::BroadcastAndVote) => {
                self.broadcast_disk_status();
                self.start_voting();
            }
            Ok(BootstrapAction::StartVoting) => self.start_voting(),
            Ok(BootstrapAction::Excluded(Some(known))) => {
                tracing::warn!(node, %known, "{UNADMITTED_DISK_WARNING}")
            }
            Ok(BootstrapAction::Excluded(None)) => tracing::info!(node, "joining an existing cluster"),
            Err(error) => {
                tracing::error!(node, %error, "cannot write the cluster membership to disk; retrying");
            }
        }
    }

    /// Waits until the bootstrap is complete, and returns this node's disk id and whether that disk is an
    /// initial member. Returns `None` if `deadline_ms` passes first.
    pub(crate) async fn await_voter_status(&self, deadline_ms: u64) -> Option<(DirectoryId, bool)> {
        let mut view_changes = self.view.subscribe();
        loop {
            view_changes.borrow_and_update();
            let status = self.membership.with_bootstrap(|bootstrap| {
                let directory = bootstrap.directory().filter(|_| bootstrap.is_complete());
                directory.map(|directory| (directory, bootstrap.is_initial_member()))
            });
            if status.is_some() {
                return status;
            }
            timeout_at(&*self.runtime, deadline_ms, view_changes.changed()).await?.ok()?;
        }
    }

    /// Logs a warning at startup if the cluster has registered another disk for this node, unless the node
    /// was started to request admission.
    pub(crate) async fn warn_if_disk_unadmitted(self: Rc<Self>) {
        // A disk without metadata is new, and `on_voter_status_reply` logs the warning for it.
        if self.config.requests_admission || !self.membership.startup.had_metadata() {
            return;
        }
        let Some(registered_at) = self.membership.startup.await_registration().await else { return };
        let mut images = self.metadata.subscribe();
        if images.wait_for(|image| image.offset >= registered_at).await.is_ok() && !self.membership.has_vote()
        {
            tracing::warn!(node = self.config.node.0, "{UNADMITTED_DISK_WARNING}");
        }
    }

    fn has_configured_voters(&self, members: &InitialMembers) -> bool {
        let voters = &self.config.voters;
        voters.len() == members.len() && voters.iter().all(|voter| members.contains_key(voter))
    }

    fn start_voting(&self) {
        self.hosts.run_on_all_shards(|host| host.set_voter_status(VoterStatus::Voter));
    }

    fn broadcast_disk_status(&self) {
        for peer in self.peers() {
            self.on_voter_status_request(peer, UNSOLICITED_INCARNATION);
        }
    }
}
