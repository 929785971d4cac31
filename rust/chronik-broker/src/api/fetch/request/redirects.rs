//! Redirects a consumer to the leader if the follower in its rack cannot pass the read gate.
//!
//! After an error, kafka-python and KafkaJS stay at the follower for as long as Metadata lists it as online, which can be
//! minutes if only its link to the leader is slow or cut. A redirect is a success, so it needs confirmed watermarks, which only
//! the leader has. The follower requests them as soon as its gate is slow, because a congested link delays that response too.
//! Without them, the consumer gets the error.
//!
//! A redirect is sent only after a timeout, so two nodes that disagree about the leader cannot bounce a client back and forth
//! at network speed.

use std::collections::BTreeMap;

use chronik_replica::{GateErrorKind, Role};
use chronik_wire::messages::fetch::{FetchRequest, FetchTopic, PartitionData};
use chronik_wire::types::NodeId;
use futures_util::future::select_all;

use super::ActiveFetch;
use super::forwarding::{FORWARD_VERSION, results};
use crate::api::fetch::partition_state::{FetchState, PartitionFetch};
use crate::api::fetch::replica_steps::{WATERMARKS_ONLY, Watermarks};
use crate::limits;
use crate::state::runtime::timeout_at;

impl ActiveFetch {
    /// Returns the leader to which the consumer goes if the partition's gate times out, or has timed out.
    pub(super) fn redirect_target(&self, part: &PartitionFetch) -> Option<NodeId> {
        use GateErrorKind::{Behind, NoLeader};
        let (FetchState::Gated { permit, .. } | FetchState::GateFailed { permit, error: Behind | NoLeader }) =
            part.state()
        else {
            return None;
        };
        if permit.role != Role::Follower || self.options.racks.is_none() {
            return None;
        }
        let node = &self.context.broker.node;
        let (leader, _) = node.with_cluster_view(|view| view.live_leader(permit.target.key))?;
        (leader != node.config.node).then_some(leader)
    }

    /// Requests the watermarks of the partitions that have a [`ActiveFetch::redirect_target`].
    pub(super) fn request_watermarks(&mut self) {
        let mut by_leader: BTreeMap<NodeId, Vec<FetchTopic>> = BTreeMap::new();
        for part in &self.partitions {
            if let Some((leader, key)) = self.redirect_target(part).zip(part.key()) {
                let topic = FetchTopic {
                    topic_id: key.topic,
                    partitions: vec![part.request.clone()],
                    ..FetchTopic::default()
                };
                by_leader.entry(leader).or_default().push(topic);
            }
        }
        for (leader, topics) in by_leader {
            let request = FetchRequest { max_bytes: WATERMARKS_ONLY, topics, ..FetchRequest::default() };
            self.watermark_calls.push(self.context.forward_read(
                leader,
                FORWARD_VERSION,
                &request,
                self.gate_deadline.at_ms,
            ));
        }
    }

    /// Replaces the errors of the partitions at the given positions with redirects, as far as their watermarks arrive in time.
    pub(super) async fn redirect_to_leaders(&mut self, mut redirects: Vec<(usize, NodeId)>) {
        let runtime = &*self.context.broker.runtime;
        let deadline_ms = runtime.now_ms() + limits::GATE_WAIT_MS_MIN;
        let mut calls = std::mem::take(&mut self.watermark_calls);
        while !redirects.is_empty()
            && !calls.is_empty()
            && let Some((response, _, others)) = timeout_at(runtime, deadline_ms, select_all(calls)).await
        {
            calls = others;
            let confirmed: BTreeMap<_, _> = response
                .into_iter()
                .flat_map(results)
                .filter(|(_, data)| data.error_code.is_none())
                .collect();
            redirects.retain(|&(position, leader)| {
                let part = &mut self.partitions[position];
                let Some(data) = part.key().and_then(|key| confirmed.get(&key)) else { return true };
                let data = Watermarks::of(data).to_data(part.request.partition, &self.options);
                part.finish(PartitionData { preferred_read_replica: leader.0, ..data });
                false
            });
        }
    }
}
