//! Finding out whether this node's disk is one of the cluster's, and letting its replicas vote once it is.
//!
//! Runs on shard 0, beside everything else: a node whose disk is new, or not among the cluster's, opens its replicas
//! and follows. What is agreed on, and why it is safe, is told in `bootstrap`.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::{InitialMembers, NodeIdentity};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{Host, ReplicaError, VoterStatus};
use chronik_wire::types::{DirectoryId, NodeId};

use super::Cluster;
use super::bootstrap::BootstrapAction;
use super::node_membership::NodeMembership;
use crate::hosts::Hosts;
use crate::internal_rpc::level_report::LevelReport;
use crate::internal_rpc::message::NodeMessage;
use crate::runtime::timeout_at;

/// What a node on another disk than the one it is known by can do, and how it becomes a full one.
const UNADMITTED_DISK_WARNING: &str = "this node's disk is not the one registered with the cluster, \
     so the node is a non-voting follower that serves reads; restart the node with --join \
     (in Python: readmit()) to admit the new disk, or reattach the original disk (not a copy of it)";

/// The start number in a statement that nobody asked for.
const UNSOLICITED_INCARNATION: u64 = 0;

/// Looks at the node's disk, which gets the id `new_directory_id` if it is new, and sets the voter status of the node's replicas
/// on all its shards accordingly. Runs on shard 0 before the first replica is opened.
pub(crate) fn open_identity(
    node: NodeId,
    membership: &NodeMembership,
    hosts: &Hosts,
    new_directory_id: DirectoryId,
) -> Result<(), ReplicaError> {
    let disk = Arc::clone(hosts.own().borrow().disk());
    let opened = NodeIdentity::open(disk, new_directory_id, node)
        .and_then(|identity| membership.with_bootstrap(|bootstrap| bootstrap.open(identity)));
    opened.map_err(|source| ReplicaError::Identity { source })?;
    membership.publish_levels(hosts);
    if membership.is_initial_member() {
        hosts.for_each(|host| host.set_voter_status(VoterStatus::Voter));
    }
    Ok(())
}

/// Until the node is known to be a member, its replicas follow.
pub(crate) fn start_as_learner_unless_member(membership: &NodeMembership, host: &mut Host) {
    if !membership.is_initial_member() && !is_injected(Mutant::WipedDiskVotes) {
        host.set_voter_status(VoterStatus::Learner);
    }
}

impl Cluster {
    /// Asks whoever may know what this node is; does nothing once it is known.
    pub(crate) fn request_voter_status(&self) {
        let others = self.membership.other_nodes(&self.metadata.image());
        for peer in self.membership.with_bootstrap(|bootstrap| bootstrap.nodes_to_query(others)) {
            self.rpc.send(peer, NodeMessage::VoterStatusRequest { incarnation: self.config.incarnation });
        }
    }

    /// Says what this node is, to another one that asked as `incarnation`.
    pub(crate) fn on_voter_status_request(&self, from: NodeId, incarnation: u64) {
        if let Some((directory, members)) =
            self.membership.with_bootstrap(|bootstrap| bootstrap.disk_status())
        {
            let levels = self.membership.level_report();
            self.rpc.send(from, NodeMessage::VoterStatusReply { incarnation, directory, members, levels });
        }
    }

    /// Another node says what it is.
    pub(crate) fn on_voter_status_reply(
        &self,
        from: NodeId,
        incarnation: u64,
        directory: DirectoryId,
        members: &InitialMembers,
        levels: Option<LevelReport>,
    ) {
        let levels = levels.unwrap_or(LevelReport::RELEASE_0_1);
        let action = self.membership.with_bootstrap(|bootstrap| {
            bootstrap.on_disk_status(from, incarnation, directory, members, levels)
        });
        self.membership.publish_levels(&self.hosts);
        let node = self.config.node.0;
        self.view.notify();
        match action {
            Ok(BootstrapAction::Wait) => {}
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
            Ok(BootstrapAction::Excluded(known)) => match known {
                Some(known) => tracing::warn!(node, %known, "{UNADMITTED_DISK_WARNING}"),
                // Its metadata begins with the wrong voters: it would wait for votes of members that there never were.
                None if self.config.voters.contains(&NodeId(node)) => {
                    tracing::info!(node, "the peers already form a cluster; restarting this node to join it");
                    self.membership.startup.require_restart();
                }
                None => tracing::info!(node, "joining an existing cluster"),
            },
            Err(error) => {
                tracing::error!(node, %error, "cannot write the cluster membership to disk; retrying");
            }
        }
    }

    /// Waits until it is known what this node's disk is, and says so: the disk, and whether it votes. `None` when
    /// nobody has said by `deadline_ms`.
    pub(crate) async fn await_voter_status(&self, deadline_ms: u64) -> Option<(DirectoryId, bool)> {
        let mut view_changes = self.view.subscribe();
        loop {
            view_changes.borrow_and_update();
            let status = self.membership.with_bootstrap(|bootstrap| {
                let directory = bootstrap.directory().filter(|_| bootstrap.is_decided());
                directory.map(|directory| (directory, bootstrap.is_initial_member()))
            });
            if status.is_some() {
                return status;
            }
            timeout_at(&*self.runtime, deadline_ms, view_changes.changed()).await?.ok()?;
        }
    }

    /// Says at every later start, too, that the cluster counts on another disk, unless this start asks it not to.
    pub(crate) async fn warn_if_disk_unadmitted(self: Rc<Self>) {
        // A disk without metadata is new, and what it is gets told when it is found out.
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

    fn start_voting(&self) {
        self.hosts.for_each(|host| host.set_voter_status(VoterStatus::Voter));
    }

    fn broadcast_disk_status(&self) {
        for peer in self.peers() {
            self.on_voter_status_request(peer, UNSOLICITED_INCARNATION);
        }
    }
}
