//! Returns the leadership of each partition to its preferred replica (`auto.leader.rebalance.enable`).
//!
//! The preferred node requests the transfer itself, because only that node knows whether it is stopping. Writes
//! pause until the new leader has the whole log, so the replica first passes its read gate, which proves that
//! it is up to date. Candidates are found in the cluster view, so only the groups that change their leader are
//! woken, a batch at a time.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_replica::Host;
use chronik_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::peer_requests::PeerRequests;

const ELECT_LEADERS_VERSION: i16 = 2;

/// Takes back the leaderships of one node.
pub(crate) struct LeaderBalancer {
    pub(crate) context: ShardContext,
    pub(crate) peers: Rc<PeerRequests>,
}

impl LeaderBalancer {
    /// Checks the leaders at the configured interval until the node stops.
    pub(crate) async fn run(self) {
        let ShardContext { node, runtime, .. } = &self.context;
        let Some(interval_ms) = node.settings().balancing.leader_check_interval_ms else { return };
        loop {
            runtime.sleep_until(runtime.now_ms().saturating_add(interval_ms)).await;
            let mut elected = 0;
            for (leader, keys) in self.find_displaced_partitions() {
                for batch in keys.chunks(limits::LEADER_BALANCE_BATCH_MAX) {
                    let ready = self.select_ready_replicas(batch).await;
                    elected += self.request_leadership(leader, &ready).await;
                }
            }
            if elected > 0 {
                tracing::info!(
                    node = node.config.node.0,
                    partitions = elected,
                    "took back the preferred leaderships"
                );
            }
        }
    }

    /// Returns the partitions that prefer this node and have it in their ISR, by the other node that leads them.
    fn find_displaced_partitions(&self) -> BTreeMap<NodeId, Vec<PartitionKey>> {
        let node = &self.context.node;
        let (own, image) = (node.config.node, node.image());
        let mut by_leader: BTreeMap<NodeId, Vec<PartitionKey>> = BTreeMap::new();
        // Scrubbing moves leadership away from a corrupt replica, and the rest of that disk is suspect too.
        let has_corrupt_replicas = node.scrub.get().is_some_and(|status| status.corrupt_replicas > 0);
        if has_corrupt_replicas || !node.membership.has_caught_up() {
            return by_leader;
        }
        for (key, assignment) in image.topics().flat_map(|topic| topic.keyed_partitions()) {
            if assignment.replicas.first() != Some(&own) || assignment.is_reassigning() {
                continue;
            }
            let leader = node.with_cluster_view(|view| {
                let (leader, _) = view.live_leader(key)?;
                (leader != own && view.leadership(key)?.isr.contains(&own)).then_some(leader)
            });
            if let Some(leader) = leader {
                by_leader.entry(leader).or_default().push(key);
            }
        }
        by_leader
    }

    /// Returns the partitions whose local replicas are up to date, unless this node is stopping or its disk is
    /// full or stalled.
    async fn select_ready_replicas(&self, keys: &[PartitionKey]) -> Vec<PartitionKey> {
        let ShardContext { hosts, runtime, .. } = &self.context;
        let may_lead = |host: &Host| !host.is_stopping() && !host.is_disk_full() && !host.is_disk_stalled();
        let deadline_ms = runtime.now_ms() + limits::LEADER_BALANCE_CATCH_UP_MS;
        let mut gates = Vec::new();
        for &key in keys {
            let enter = move |host: &mut Host| may_lead(host).then(|| host.enter_gate(key, deadline_ms));
            gates.push((key, hosts.run_on_host(key, enter)));
        }
        let mut ready = Vec::new();
        for (key, gate) in gates {
            if let Ok(Some(gate)) = gate.await
                && matches!(gate.await, Ok(Ok(_)))
            {
                ready.push(key);
            }
        }
        // A shutdown may have begun during the wait.
        if may_lead(&hosts.own_host().borrow()) { ready } else { Vec::new() }
    }

    /// Requests preferred elections from `leader`, and returns how many succeeded. The next check retries the rest.
    async fn request_leadership(&self, leader: NodeId, keys: &[PartitionKey]) -> usize {
        if keys.is_empty() {
            return 0;
        }
        let image = self.context.node.image();
        let topics = keys.chunk_by(|a, b| a.topic == b.topic).filter_map(|keys| {
            let topic = image.topic_by_id(keys.first()?.topic)?.name.to_string();
            Some(TopicPartitions { topic, partitions: keys.iter().map(|key| key.partition.0).collect() })
        });
        let request = ElectLeadersRequest {
            topic_partitions: Some(topics.collect()),
            timeout_ms: limits::INTERNAL_CALL_TIMEOUT_MS as i32,
            ..ElectLeadersRequest::default()
        };
        let deadline_ms = self.context.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        let response = self.peers.call_node(leader, ELECT_LEADERS_VERSION, &request, deadline_ms).await;
        let topics = response.into_iter().flat_map(|response| response.replica_election_results);
        topics.flat_map(|topic| topic.partition_result).filter(|result| !result.error_code.is_error()).count()
    }
}
