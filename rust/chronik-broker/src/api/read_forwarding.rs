//! Forwards the reads of a pinned address for the partitions that its node does not host, or whose leader is behind a cut
//! link.
//!
//! A client of the pinned address knows only this node. The node authorizes its request and charges its quota as
//! usual, and sends one request to each other node that it needs, with the client's principal. That node passes its own
//! read gate after the client's request has arrived, so a forwarded read is as linearizable as a local one.
//!
//! This module splits and merges the requests that only look up offsets or producers. Fetch is in
//! `fetch/request/forwarding`.

use std::collections::BTreeMap;
use std::future::Future;

use chronik_metadata::MetaImage;
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicNameOrId};
use chronik_wire::messages::{DescribeProducersRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest};
use chronik_wire::types::{NodeId, PartitionKey};
use futures_util::future::join_all;

use crate::api::request::{Context, HandlerResult};
use crate::shard::internal_rpc::peer_calls::Callee;
use crate::shard::metadata::lookup::find_partition;
use crate::state::runtime::LocalFuture;

/// A request whose partitions are independent, so that different nodes can serve them.
pub(crate) trait PartitionLookups: Request + ErrorResponse + 'static {
    /// Moves the partitions for which `route` returns a node into one request per node.
    fn split_off(&mut self, route: impl Fn(&str, i32) -> Option<NodeId>) -> BTreeMap<NodeId, Self>;

    /// Adds the partitions of `other` to `response`, which has an entry for each of their topics.
    fn merge(response: &mut Self::Response, other: Self::Response);
}

/// Implements [`PartitionLookups`], given the fields of a topic that hold its name and its requested partitions.
macro_rules! partition_lookups {
    ($request:ty, $name:ident, $partitions:ident, |$partition:ident| $index:expr) => {
        impl PartitionLookups for $request {
            fn split_off(&mut self, route: impl Fn(&str, i32) -> Option<NodeId>) -> BTreeMap<NodeId, Self> {
                let (mut topics, mut requests) = (std::mem::take(&mut self.topics), BTreeMap::new());
                for topic in &mut topics {
                    let mut routed: BTreeMap<_, Vec<_>> = BTreeMap::new();
                    for $partition in std::mem::take(&mut topic.$partitions) {
                        routed.entry(route(&topic.$name, $index)).or_default().push($partition);
                    }
                    let local = routed.remove(&None).unwrap_or_default();
                    for (node, partitions) in
                        routed.into_iter().filter_map(|(node, list)| Some((node?, list)))
                    {
                        let mut forwarded = topic.clone();
                        forwarded.$partitions = partitions;
                        requests.entry(node).or_insert_with(|| self.clone()).topics.push(forwarded);
                    }
                    topic.$partitions = local;
                }
                self.topics = topics;
                requests
            }

            fn merge(response: &mut Self::Response, other: Self::Response) {
                // Both list their topics in the order of the request.
                let mut own = response.topics.iter_mut();
                for topic in other.topics {
                    if let Some(own) = own.find(|own| own.$name == topic.$name) {
                        own.partitions.extend(topic.partitions);
                    }
                }
            }
        }
    };
}

partition_lookups!(ListOffsetsRequest, name, partitions, |requested| requested.partition_index);
partition_lookups!(OffsetForLeaderEpochRequest, topic, partitions, |requested| requested.partition);
partition_lookups!(DescribeProducersRequest, name, partition_indexes, |index| index);

impl Context {
    /// Returns the partition's leader if only a detour reaches it. The local replica then receives no entries, and
    /// cannot pass its read gate.
    fn leader_behind_cut_link(&self, key: PartitionKey) -> Option<NodeId> {
        let node = &self.broker.node;
        // A link that becomes slow is silent for its new one-way delay, and the detour outlasts that silence by less
        // than a peer timeout. The replica must serve the read itself if a round trip fits into the wait at its gate.
        let slow_link_ms = node.config.gate_cap_ms / 2 + node.config.peer_timeout_ms;
        node.with_cluster_view(|view| {
            let (leader, _) = view.live_leader(key)?;
            (view.detour_since_ms(leader)? + slow_link_ms < self.arrived_ms).then_some(leader)
        })
    }

    /// Returns the node to which this request's read of a partition is forwarded, or `None` if it is served here. That
    /// is the leader. Without one, it is another replica, which lets the read wait for the election. A read that
    /// `may_be_stale` stays at a local replica even if that is cut off from its leader.
    pub(super) fn forwarding_node(
        &self,
        image: &MetaImage,
        key: PartitionKey,
        may_be_stale: bool,
    ) -> Option<NodeId> {
        let node = &self.broker.node;
        let replicas = &self.connection.pinned.then(|| image.assignment(key))??.replicas;
        if replicas.contains(&node.config.node) {
            return self.leader_behind_cut_link(key).filter(|_| !may_be_stale);
        }
        node.with_cluster_view(|view| {
            let leader = view.live_leader(key).map(|(leader, _)| leader);
            let rank = |replica: &NodeId| (Some(*replica) != leader, !view.is_reachable(*replica));
            replicas.iter().copied().min_by_key(rank)
        })
    }

    /// Sends a read to `to` on behalf of the client. The future yields `None` if that node is down, or has not
    /// responded in time to a request that may wait there until `deadline_ms`.
    pub(super) fn forward_read<Q: Request + 'static>(
        &self,
        to: NodeId,
        version: i16,
        request: &Q,
        deadline_ms: u64,
    ) -> LocalFuture<Option<Q::Response>> {
        let (callee, origin) = (Callee::WhileReachable(to), self.forwarding_origin());
        Box::pin(self.broker.peers.call(callee, origin, (version, request), deadline_ms))
    }

    /// Forwards the partitions that have a [`Context::forwarding_node`], and serves the others with `serve`.
    pub(crate) async fn serve_or_forward<Q, F>(
        self,
        mut request: Q,
        serve: impl FnOnce(Context, Q) -> F,
    ) -> HandlerResult<Q::Response>
    where
        Q: PartitionLookups,
        F: Future<Output = Q::Response>,
    {
        let (image, version) = (self.broker.node.image(), self.version);
        let route = |topic: &str, partition| {
            let found = find_partition(&image, &TopicNameOrId::Name(topic.to_owned()), partition)?;
            self.forwarding_node(&image, found.key, false)
        };
        let remote = if self.connection.pinned { request.split_off(route) } else { BTreeMap::new() };
        let forwarded = join_all(remote.into_iter().map(|(node, request)| {
            let response = self.forward_read(node, version, &request, self.gate_deadline_ms());
            async move {
                response
                    .await
                    .unwrap_or_else(|| request.error_response(version, ErrorCode::NOT_LEADER_OR_FOLLOWER))
            }
        }));
        let (mut response, forwarded) = tokio::join!(serve(self, request), forwarded);
        forwarded.into_iter().for_each(|other| Q::merge(&mut response, other));
        Ok(Some(response))
    }
}
