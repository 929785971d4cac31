//! Collects the evidence without which nothing expires: the metadata is current, and a majority confirms the time.

use std::rc::Rc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::peer_calls::Callee;
use crate::state::cluster_clock::agreed_time;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::NodeMessage;

#[derive(Clone)]
pub(crate) struct ExpiryEvidence {
    pub(crate) context: ShardContext,
    pub(crate) controller: Rc<ControllerClient>,
}

impl ExpiryEvidence {
    /// Keeps the node's `ClusterClock` up to date, for timestamps, the expiry of offsets and the metrics.
    pub(crate) async fn confirm_forever(self) {
        let ShardContext { node, runtime, .. } = &self.context;
        node.membership.startup.await_registration().await;
        loop {
            self.confirm_time().await;
            runtime.sleep_until(runtime.now_ms() + limits::CLOCK_COMPARISON_INTERVAL_MS).await;
        }
    }

    /// Returns whether the replicas have every setting that was acknowledged before this call.
    pub(crate) async fn confirm_metadata(&self) -> bool {
        let ShardContext { node, runtime, .. } = &self.context;
        let deadline_ms = runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        is_injected(Mutant::ExpiryWithStaleMetadata)
            || (node.membership.startup.is_registered()
                && self.controller.pass_metadata_gate(deadline_ms).await.is_ok()
                && self.controller.await_topics_locally(node.image().offset, &[], deadline_ms).await)
    }

    /// Returns a time that has passed, and at which the replicas' settings were current.
    pub(crate) async fn confirm_time(&self) -> Option<i64> {
        let ShardContext { node, runtime, .. } = &self.context;
        let started_ms = runtime.coordinator_clock_ms();
        if !self.confirm_metadata().await {
            return None;
        }
        let voters = self.voters();
        let offset_ms = self.compare_clocks(&voters).await?;
        let confirmed_ms = started_ms.saturating_add(offset_ms);
        node.clock.confirm(confirmed_ms, (voters != [node.config.node]).then_some(offset_ms));
        Some(confirmed_ms)
    }

    /// Returns the nodes whose clocks count.
    fn voters(&self) -> Vec<NodeId> {
        let node = &self.context.node;
        if is_injected(Mutant::ExpiryByOwnClock) {
            return vec![node.config.node];
        }
        let quorum = node.image().target_quorum(&node.config.voters).into_iter();
        quorum.filter(|(_, votes)| *votes).map(|(member, _)| member.node).collect()
    }

    /// Returns the agreed time as an offset from the coordinator clock, as soon as a majority has one.
    async fn compare_clocks(&self, voters: &[NodeId]) -> Option<i64> {
        let own = self.read_clock(self.context.node.config.node).await?;
        let mut responses: FuturesUnordered<_> = voters.iter().map(|voter| self.read_clock(*voter)).collect();
        let mut clocks = Vec::new();
        while let Some(clock) = responses.next().await {
            clocks.extend(clock);
            if let Some(agreed) = agreed_time(&mut clocks, voters.len() / 2 + 1) {
                self.report_deviation(own.saturating_sub(agreed), "the majority's time applies instead");
                // The remaining calls must end, because each has an entry in the table of pending calls.
                self.context.runtime.spawn(Box::pin(responses.for_each(|_| async {})));
                return Some(agreed);
            }
        }
        let farthest = clocks.into_iter().max_by_key(|clock| clock.abs_diff(own))?;
        self.report_deviation(
            own.saturating_sub(farthest),
            "nothing expires until a majority of the clocks agrees",
        );
        None
    }

    /// Returns a node's wall clock as an offset from this node's coordinator clock. Network delays only lower it.
    fn read_clock(&self, of: NodeId) -> impl Future<Output = Option<i64>> + use<> {
        let ExpiryEvidence { context: ShardContext { node, runtime, .. }, controller } = self.clone();
        async move {
            let sent_ms = runtime.coordinator_clock_ms();
            let wall_ms = if of == node.config.node {
                runtime.wall_ms()
            } else {
                let until_ms = runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
                let request = |call_id, _| NodeMessage::ClockRequest { call_id };
                let response = controller.calls.call(Callee::Node(of), until_ms, request).await;
                let Some(CallResponse::Bytes(bytes)) = response else { return None };
                i64::from_be_bytes(bytes[..].try_into().ok()?)
            };
            // The process may have been paused meanwhile, or a test may have advanced the clock.
            let received_ms = runtime.coordinator_clock_ms();
            (received_ms.abs_diff(sent_ms) <= limits::INTERNAL_CALL_TIMEOUT_MS)
                .then(|| wall_ms.saturating_sub(received_ms))
        }
    }

    fn report_deviation(&self, deviation_ms: i64, consequence: &str) {
        let (clock, node) = (&self.context.node.clock, self.context.node.config.node.0);
        let has_deviated = clock.deviates();
        clock.set_deviation(deviation_ms);
        if clock.deviates() && !has_deviated {
            tracing::warn!(
                node,
                seconds_ahead = deviation_ms / 1_000,
                "the clock of this node deviates from those of other nodes, so {consequence}; synchronize the clocks"
            );
        }
    }
}
