//! Joining the cluster: every start of a node registers its addresses, rack, incarnation and disk with the controller.
//! A node that was told to join also asks for its disk to be counted on, should the cluster know another one under its
//! id.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{Action, BrokerListeners, BrokerRegistration, ItemError, MetaImage};
use chronik_wire::types::Offset;

use super::Cluster;
use super::lost_disk::lost_disk_warning;
use super::node_membership::NodeMembership;
use crate::config::BrokerConfig;
use crate::internal_rpc::controller::ControllerClient;
use crate::limits;
use crate::metadata::state::MetadataState;
use crate::runtime::Runtime;
use crate::shard_context::ShardContext;

/// The registration of one start of a node.
pub(crate) struct Registration {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    membership: Arc<NodeMembership>,
    runtime: Rc<dyn Runtime>,
    cluster: Rc<Cluster>,
    controller: Rc<ControllerClient>,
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
        })
    }

    /// Registers this start of the node; repeats until the controller has answered.
    pub(crate) async fn register_with_retries(self: Rc<Self>) {
        loop {
            let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            if self.register(deadline_ms).await {
                return self.clear_stale_listeners().await;
            }
            let node = self.config.node.0;
            let missing = self.membership.with_bootstrap(|bootstrap| bootstrap.missing_nodes());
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

    /// Records every later rise of this node's level in the metadata. All nodes do so, so that the rise completes even
    /// if the node that began it fails.
    pub(crate) async fn record_level_forever(self: Rc<Self>) {
        let mut levels = self.membership.subscribe_levels();
        if self.membership.startup.await_registration().await.is_none() {
            return;
        }
        // The registration has recorded the level that the node had then; its image may not show that yet.
        let mut images = self.metadata.subscribe();
        if images.wait_for(|image| self.membership.startup.is_registered_by(image.offset)).await.is_err() {
            return;
        }
        loop {
            levels.mark_unchanged();
            let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            if !self.record_level(deadline_ms).await {
                self.runtime.sleep_until(deadline_ms).await;
            } else if levels.changed().await.is_err() {
                return;
            }
        }
    }

    /// Raises the level in the metadata to this node's level. False if the controller did not respond.
    async fn record_level(&self, deadline_ms: u64) -> bool {
        let level = self.membership.level();
        self.metadata.image().level >= level
            || self.controller.call(Action::RaiseLevel { level }, deadline_ms).await.is_ok()
    }

    /// After the readmission of a new disk, logs the partitions that were lost with the old one.
    async fn report_lost_partitions(self: Rc<Self>, readmitted_at: Offset) {
        let node = self.config.node;
        let mut images = self.metadata.subscribe();
        let is_readmitted = |image: &Arc<MetaImage>| image.offset >= readmitted_at;
        let Ok(image) = images.wait_for(is_readmitted).await.map(|image| Arc::clone(&image)) else { return };
        // Readmission gives each lost replica a new generation; partitions created since then begin at 0.
        if let Some(warning) = lost_disk_warning(&image, node, |member| member.generation != 0) {
            tracing::error!(node = node.0, "{warning}");
        }
    }

    /// Named listeners of an earlier start: only the metadata at the registration tells whether there were some.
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

    async fn register(self: &Rc<Self>, deadline_ms: u64) -> bool {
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
        // A new cluster reaches its level before its first broker, and so before its first partition.
        if !self.record_level(deadline_ms).await {
            return false;
        }
        // The cluster keeps the first id it was given; only a cluster without one needs to hear it.
        let needs_cluster_id = self.metadata.image().cluster_id.is_none();
        if needs_cluster_id && self.controller.call(set_cluster_id, deadline_ms).await.is_err() {
            return false;
        }
        let Ok(reply) = self.controller.call(register, deadline_ms).await else { return false };
        // What is refused would be refused again; the node serves its peers, and no client hears of it.
        let log_rejection = |error: &ItemError| {
            tracing::error!(
                node = config.node.0,
                %error,
                "registration rejected; fix the reported error and restart the node"
            );
        };
        match reply.body.rejection() {
            Some(error) => log_rejection(error),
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
                        self.runtime.spawn(Box::pin(Rc::clone(self).report_lost_partitions(reply.offset)));
                    }
                }
                self.membership.startup.set_registered(reply.offset);
            }
        }
        true
    }
}
