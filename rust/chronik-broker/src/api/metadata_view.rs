//! The cluster as it is reported to one client: the live brokers, their addresses, and the partition leaders.
//!
//! Each response that describes the cluster is built from one view, which is taken after the read gate of the
//! metadata group. On a connection to the pinned address, the view lists only this node, as the leader of
//! every partition that it hosts or can forward to a leader. If the gate could not be passed, this node may be
//! partitioned from the others, so it omits itself from the brokers and lists all the others.
//!
//! A response takes its brokers, its controller and its leaders under one lock of the [`ClusterView`]. Another shard
//! could otherwise mark a node as down in between, and the response would name a leader without an address.

use std::sync::Arc;

use chronik_metadata::{Assignment, Broker as Registration, Endpoint, MetaImage, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use crate::api::request::Context;
use crate::state::cluster::view::ClusterView;

/// The cluster metadata from which one response is built.
pub(crate) struct MetadataView {
    pub(crate) image: Arc<MetaImage>,
    /// Whether the read gate was passed. Only then can the response state that a topic does not exist, or
    /// that this node is live.
    pub(crate) has_passed_gate: bool,
    /// The node that serves the request.
    node: NodeId,
    pinned: bool,
    listener: Option<Arc<str>>,
}

/// A broker as it is listed in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListedBroker {
    pub(crate) id: NodeId,
    pub(crate) endpoint: Endpoint,
    pub(crate) rack: Option<String>,
    pub(crate) is_live: bool,
}

/// A partition as it is listed in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListedPartition {
    pub(crate) error_code: ErrorCode,
    pub(crate) index: i32,
    pub(crate) leader_id: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) replicas: Vec<i32>,
    pub(crate) isr: Vec<i32>,
    pub(crate) offline: Vec<i32>,
}

impl ListedPartition {
    /// Returns the partition as a node lists it that cannot confirm its metadata.
    pub(crate) fn without_leader(self) -> ListedPartition {
        ListedPartition {
            error_code: ErrorCode::LEADER_NOT_AVAILABLE,
            leader_id: UNKNOWN,
            isr: Vec::new(),
            ..self
        }
    }
}

/// The value that the Kafka protocol uses for an unknown node id or leader epoch.
const UNKNOWN: i32 = -1;

impl MetadataView {
    /// Tries to pass the metadata read gate, and returns the view for the request.
    pub(crate) async fn for_request(context: &Context) -> MetadataView {
        let gate_result =
            context.broker.controller.pass_metadata_gate_by(context.metadata_gate_deadline()).await;
        if let Err(error) = &gate_result {
            tracing::debug!(
                node = context.broker.node.config.node.0,
                %error,
                "responding with possibly stale metadata"
            );
        }
        MetadataView {
            image: context.broker.node.image(),
            has_passed_gate: gate_result.is_ok(),
            node: context.broker.node.config.node,
            pinned: context.connection.pinned,
            listener: context.connection.listener.clone(),
        }
    }

    /// Returns the brokers to list, sorted by id: the live ones, and with `include_down` also those that are
    /// down. On the pinned address, it returns only this node. If the read gate was not passed, it returns
    /// all other brokers as live, or this node if it is the only one.
    pub(crate) fn list_brokers(&self, view: &ClusterView, include_down: bool) -> Vec<ListedBroker> {
        let own = self.node;
        if self.pinned {
            let listener_endpoint =
                self.listener.as_deref().and_then(|name| self.image.endpoint_of(own, Some(name)));
            return self
                .image
                .brokers
                .get(&own)
                .map(|own| pinned_broker(own, listener_endpoint))
                .into_iter()
                .collect();
        }
        let live = view.reachable_nodes();
        let to_listed = |registration: &Registration, is_live| ListedBroker {
            id: registration.id,
            endpoint: self
                .image
                .endpoint_of(registration.id, self.listener.as_deref())
                .unwrap_or(&registration.endpoint)
                .clone(),
            rack: registration.rack.clone(),
            is_live,
        };
        let registered = self.image.brokers.values();
        if self.has_passed_gate {
            return registered
                .map(|registration| to_listed(registration, live.contains(&registration.id)))
                .filter(|listed| listed.is_live || include_down)
                .collect();
        }
        let is_only_broker = self.image.brokers.len() <= 1;
        registered
            .filter(|registration| registration.id != own || is_only_broker)
            .map(|registration| to_listed(registration, true))
            .collect()
    }

    /// Returns the node id of the controller, or -1 if the controller is unknown or down, or the read gate
    /// was not passed. On the pinned address, this node stands for the controller.
    pub(crate) fn controller_id(&self, view: &ClusterView, controller: Option<NodeId>) -> i32 {
        if self.pinned && self.has_passed_gate {
            return self.node.0;
        }
        match controller {
            Some(node) if self.has_passed_gate && view.is_reachable(node) => node.0,
            _ => UNKNOWN,
        }
    }

    /// Returns up to `count` partitions of `topic`, starting at index `from`.
    pub(crate) fn list_partitions(
        &self,
        view: &ClusterView,
        topic: &Topic,
        from: usize,
        count: usize,
    ) -> Vec<ListedPartition> {
        let indexed = (0..).zip(&topic.partitions).skip(from).take(count);
        indexed.map(|(index, assignment)| self.describe_partition(view, topic, index, assignment)).collect()
    }

    fn describe_partition(
        &self,
        view: &ClusterView,
        topic: &Topic,
        index: i32,
        assignment: &Assignment,
    ) -> ListedPartition {
        let key = PartitionKey::new(topic.id, PartitionIndex(index));
        let own = self.node;
        let known = view.leadership(key);
        let leader_epoch = known.map_or(UNKNOWN, |known| known.epoch.0);
        let leader = view.live_leader(key).map(|(leader, _)| leader);
        if self.pinned {
            // aiokafka reads no partition for as long as the offset lookup of one with a listed leader fails.
            let is_served = leader.is_some() || assignment.replicas.contains(&own);
            let only_this_node = Vec::from_iter(is_served.then_some(own.0));
            return ListedPartition {
                error_code: if is_served { ErrorCode::NONE } else { ErrorCode::LEADER_NOT_AVAILABLE },
                index,
                leader_id: if is_served { own.0 } else { UNKNOWN },
                leader_epoch,
                replicas: only_this_node.clone(),
                isr: only_this_node,
                offline: Vec::new(),
            };
        }
        // As in Kafka, a removed broker stays listed as an offline replica until it is replaced, so that every tool
        // counts the partition as under-replicated.
        let vacancies =
            || assignment.vacancies().filter(|node| !assignment.replicas.contains(node)).map(|node| node.0);
        let mut isr = leader.and(known).map_or_else(Vec::new, |known| known.isr.clone());
        isr.sort_by_key(|node| assignment.replicas.iter().position(|replica| replica == node));
        ListedPartition {
            error_code: if leader.is_some() { ErrorCode::NONE } else { ErrorCode::LEADER_NOT_AVAILABLE },
            index,
            leader_id: leader.map_or(UNKNOWN, |leader| leader.0),
            leader_epoch,
            replicas: assignment.replicas.iter().map(|node| node.0).chain(vacancies()).collect(),
            isr: isr.into_iter().map(|node| node.0).collect(),
            offline: assignment
                .replicas
                .iter()
                .filter(|node| !view.is_online(**node))
                .map(|node| node.0)
                .chain(vacancies())
                .collect(),
        }
    }
}

/// Returns this node's entry for a client of the pinned address. It prefers the endpoint of the connection's
/// named listener, then the pinned address, then the default address.
fn pinned_broker(own: &Registration, listener_endpoint: Option<&Endpoint>) -> ListedBroker {
    ListedBroker {
        id: own.id,
        endpoint: listener_endpoint.or(own.pinned.as_ref()).unwrap_or(&own.endpoint).clone(),
        rack: own.rack.clone(),
        is_live: true,
    }
}
