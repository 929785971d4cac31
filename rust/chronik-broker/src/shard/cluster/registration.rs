//! Registers this node with the controller.
//!
//! At every start, a node declares its cluster settings, and registers its addresses, rack, incarnation and disk.
//! A node that was started with
//! `--auto-readmit always` also requests that its disk be admitted in place of any other disk that the cluster has recorded
//! under its id (see `lost_disk`).
//!
//! The offset of the registration in the metadata log shows when the node has caught up: an image at or
//! beyond that offset contains every change that was committed before the node started.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{
    Action, BrokerListeners, BrokerRegistration, CommandReply, ItemError, MetaImage, PolicyDeclaration,
    UNCONFIRMED_ACLS,
};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, Offset};

use super::Cluster;
use super::lost_disk::lost_disk_warning;
use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::{ControllerClient, ControllerError};
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::config::BrokerConfig;
use crate::state::metadata::MetadataState;
use crate::state::runtime::Runtime;

/// Registers one incarnation of this node, and keeps the cluster level in the metadata up to date.
pub(crate) struct Registration {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    membership: Arc<NodeMembership>,
    runtime: Rc<dyn Runtime>,
    cluster: Rc<Cluster>,
    controller: Rc<ControllerClient>,
    has_declared_policy: Cell<bool>,
}

impl Registration {
    pub(crate) fn new(
        context: ShardContext,
        cluster: Rc<Cluster>,
        controller: Rc<ControllerClient>,
    ) -> Rc<Registration> {
        let ShardContext { node, runtime, .. } = context;
        Rc::new(Registration {
            config: Arc::clone(&node.config),
            metadata: Arc::clone(&node.metadata),
            membership: Arc::clone(&node.membership),
            runtime,
            cluster,
            controller,
            has_declared_policy: Cell::new(false),
        })
    }

    /// Registers this incarnation, retrying until the controller responds.
    pub(crate) async fn register_with_retries(self: Rc<Self>) {
        loop {
            let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            if self.try_register(deadline_ms).await {
                return self.clear_stale_listeners().await;
            }
            let node = self.config.node.0;
            let missing = self.membership.with_bootstrap(|bootstrap| bootstrap.nodes_missing_disk_status());
            if missing.is_empty() {
                tracing::warn!(node, "cannot reach a majority of the nodes; still trying to join");
            } else {
                tracing::warn!(
                    node,
                    ?missing,
                    "cannot reach an existing cluster; bootstrapping a new one requires all of its nodes \
                     to run at the same time"
                );
            }
        }
    }

    /// Has the replicas replaced that were assigned to this node while it ran on a disk that was never admitted, such
    /// as an empty mount point. They cannot vote on the admitted disk.
    pub(crate) async fn replace_replicas_of_other_disks(self: Rc<Self>) {
        let Some(registered_at) = self.membership.startup.await_registration().await else { return };
        if self.metadata.subscribe().wait_for(|image| image.offset >= registered_at).await.is_err() {
            return;
        }
        let (id, directory) = (self.config.node, self.membership.directory());
        loop {
            let image = self.metadata.image();
            let members = image.partitions_on_node(id).filter_map(|(_, _, assignment)| assignment.member(id));
            let count = members.filter(|member| Some(member.directory) != directory).count();
            if count == 0 || !image.is_eligible_voter(id) {
                return;
            }
            let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            if self.controller.call(Action::ReadmitBroker { id }, deadline_ms).await.is_ok() {
                return tracing::warn!(
                    node = id.0,
                    count,
                    "replacing the replicas that were created while this node ran on another disk; rebuild those \
                     with a replication factor below 3 with `chronik-server repair`"
                );
            }
            self.runtime.sleep_until(deadline_ms).await;
        }
    }

    /// Marks the ACLs as unconfirmed whenever the operator has let this node vote with a metadata log that may lack entries.
    pub(crate) async fn mark_acls_after_accepted_losses(self: Rc<Self>) {
        let startup = &self.membership.startup;
        let (mut is_due, mut images) = (startup.may_lack_revocations.subscribe(), self.metadata.subscribe());
        while is_due.wait_for(|is_due| *is_due).await.is_ok() {
            let Some(registered_at) = startup.await_registration().await else { return };
            if images.wait_for(|image| image.offset >= registered_at).await.is_err() {
                return;
            }
            let (image, deadline_ms) =
                (self.metadata.image(), self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
            if image.level >= Level::V9 && image.may_control_access() {
                if self.controller.call(Action::mark_acls_unconfirmed(), deadline_ms).await.is_err() {
                    self.runtime.sleep_until(deadline_ms).await;
                    continue;
                }
                tracing::warn!(node = self.config.node.0, "{UNCONFIRMED_ACLS}");
            }
            startup.may_lack_revocations.send_replace(false);
        }
    }

    /// Records each later increase of this node's active level in the metadata. Every node does this, so the
    /// level change completes even if the node that started it fails.
    pub(crate) async fn raise_metadata_level_forever(self: Rc<Self>) {
        let mut levels = self.membership.subscribe_levels();
        if self.membership.startup.await_registration().await.is_none() {
            return;
        }
        // `register` has already recorded the level that the node had at that time. Wait until the image
        // reflects it.
        let mut images = self.metadata.subscribe();
        if images.wait_for(|image| self.membership.startup.is_registered_as_of(image.offset)).await.is_err() {
            return;
        }
        loop {
            levels.mark_unchanged();
            let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            if !self.raise_metadata_level(deadline_ms).await {
                self.runtime.sleep_until(deadline_ms).await;
            } else if levels.changed().await.is_err() {
                return;
            }
        }
    }

    /// Raises the level in the metadata to this node's active level. Returns false if the controller call
    /// failed.
    async fn raise_metadata_level(&self, deadline_ms: u64) -> bool {
        let level = self.membership.active_level();
        self.metadata.image().level >= level
            || self.controller.call(Action::RaiseLevel { level }, deadline_ms).await.is_ok()
    }

    /// Declares this incarnation's cluster settings once. Returns the reply if it is a rejection.
    async fn declare_policy(
        &self,
        directory: DirectoryId,
        deadline_ms: u64,
    ) -> Result<Option<CommandReply>, ControllerError> {
        if self.has_declared_policy.get() || is_injected(Mutant::OwnPolicyApplies) {
            return Ok(None);
        }
        let (node, settings) = (self.config.node, self.config.cluster_settings());
        let is_founder = self.membership.initial_members().get(&node) == Some(&directory);
        let action = Action::DeclarePolicy(PolicyDeclaration { node, directory, is_founder, settings });
        let reply = self.controller.call(action, deadline_ms).await?;
        self.has_declared_policy.set(true);
        Ok(reply.body.rejection().is_some().then_some(reply))
    }

    /// The settings come first, so that a node whose settings are rejected does not become a member.
    async fn declare_and_register(
        &self,
        directory: DirectoryId,
        register: Action,
        deadline_ms: u64,
    ) -> Result<CommandReply, ControllerError> {
        match self.declare_policy(directory, deadline_ms).await? {
            Some(rejection) => Ok(rejection),
            None => self.controller.call(register, deadline_ms).await,
        }
    }

    /// Logs the partitions that were lost with the old disk, after a new disk has been readmitted.
    async fn log_lost_partitions(self: Rc<Self>, readmitted_at: Offset) {
        let node = self.config.node;
        let mut images = self.metadata.subscribe();
        let is_readmitted = |image: &Arc<MetaImage>| image.offset >= readmitted_at;
        let Ok(image) = images.wait_for(is_readmitted).await.map(|image| Arc::clone(&image)) else { return };
        // Readmission gives each lost replica a new member generation, so generation 0 identifies a replica
        // that was created since then and was not lost.
        if let Some(warning) = lost_disk_warning(&image, node, |member| member.generation != 0) {
            tracing::error!(node = node.0, "{warning}");
        }
    }

    /// Removes the named listeners that an earlier incarnation registered, if this incarnation has none. It
    /// waits for the registration to be applied, because an older image may not show those listeners.
    async fn clear_stale_listeners(&self) {
        let config = &self.config;
        if !config.listeners.is_empty() {
            return;
        }
        let is_registered = |image: &MetaImage| {
            let broker = image.brokers.get(&config.node);
            broker.is_some_and(|broker| broker.incarnation == config.incarnation)
        };
        loop {
            let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            if !self.controller.await_image(deadline_ms, is_registered).await {
                continue;
            }
            let no_listeners = BrokerListeners { id: config.node, endpoints: BTreeMap::new() };
            if self.metadata.image().listeners_of(config.node).is_none()
                || self.controller.call(Action::NameListeners(no_listeners), deadline_ms).await.is_ok()
            {
                return;
            }
        }
    }

    /// Makes one attempt to register. Returns false if it must be retried; a rejection by the controller is
    /// final.
    async fn try_register(self: &Rc<Self>, deadline_ms: u64) -> bool {
        let config = &self.config;
        let Some((directory, votes)) = self.cluster.await_voter_status(deadline_ms).await else {
            return false;
        };
        let set_cluster_id = Action::SetClusterId { cluster_id: config.cluster_id_proposal.clone() };
        let register = Action::RegisterBroker(BrokerRegistration {
            id: config.node,
            incarnation: config.incarnation,
            endpoint: config.advertised.clone(),
            pinned: config.pinned.clone(),
            peer: config.peer.clone(),
            rack: config.rack.clone(),
            directory,
            votes,
        });
        // Record the cluster level in the metadata first, so that a new cluster has its level before its
        // first broker and its first partition.
        if !self.raise_metadata_level(deadline_ms).await {
            return false;
        }
        // The cluster keeps the first id that is proposed, so propose one only if the image has none.
        let needs_cluster_id = self.metadata.image().cluster_id.is_none();
        if needs_cluster_id && self.controller.call(set_cluster_id, deadline_ms).await.is_err() {
            return false;
        }
        let Ok(reply) = self.declare_and_register(directory, register, deadline_ms).await else {
            return false;
        };
        // A retry would be rejected too, so only report the error.
        let log_rejection = |error: &ItemError| {
            tracing::error!(
                node = config.node.0,
                %error,
                "registration rejected; fix the reported error and restart the node"
            );
        };
        match reply.body.rejection() {
            Some(error) => {
                log_rejection(error);
                self.membership.startup.set_rejected(error.to_string());
            }
            None => {
                if !config.listeners.is_empty() {
                    let listeners = BrokerListeners { id: config.node, endpoints: config.listeners.clone() };
                    let set_listeners = Action::NameListeners(listeners);
                    let Ok(reply) = self.controller.call(set_listeners, deadline_ms).await else {
                        return false;
                    };
                    reply.body.rejection().into_iter().for_each(log_rejection);
                }
                if config.requests_admission {
                    let admitted =
                        self.metadata.image().quorum_member(config.node).map(|member| member.directory);
                    let is_new_disk =
                        admitted.map_or(!self.membership.startup.had_metadata(), |known| known != directory);
                    let readmit = Action::ReadmitBroker { id: config.node };
                    let Ok(reply) = self.controller.call(readmit, deadline_ms).await else { return false };
                    reply.body.rejection().into_iter().for_each(log_rejection);
                    if is_new_disk {
                        self.runtime.spawn(Box::pin(Rc::clone(self).log_lost_partitions(reply.offset)));
                    }
                }
                self.membership.startup.set_registered(reply.offset);
            }
        }
        true
    }
}
