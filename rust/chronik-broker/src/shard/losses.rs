//! Tells the cluster of the losses that the operator has accepted, and aborts the transactions that they leave open.
//!
//! The coordinators adjust to a recorded loss by themselves (see `coordinators::runner`). A transaction stays open if its
//! partition has lost the marker, or its coordinator has lost the transaction. It is *abandoned* if no coordinator
//! intends to end it, and its producer has written nothing since before the coordinators were asked.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::{Action, LogEnds};
use chronik_replica::{Host, ProducerState};
use chronik_wire::codec::Reader;
use chronik_wire::coded::Coded;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionKey};
use futures_util::future::join_all;

use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::coordinators::local::LocalCoordinator;
use crate::shard::internal_rpc::controller::{ControllerClient, ControllerError};
use crate::shard::internal_rpc::replica_queries::ReplicaQueries;
use crate::state::internal_rpc::message::NodeMessage;
use crate::state::node_state::NodeState;

type OpenTransaction = (PartitionKey, ProducerState);

/// Records that partitions continue at `ends`. A cluster below level 9 cannot.
pub(crate) async fn record(
    node: &NodeState,
    controller: &ControllerClient,
    ends: LogEnds,
    deadline_ms: u64,
) -> Result<(), ControllerError> {
    if !ends.is_empty() && node.image().level >= Level::V9 {
        let reply = controller.call(Action::RecordLoss { ends }, deadline_ms).await?;
        controller.await_image(deadline_ms, |image| image.offset >= reply.offset).await;
    }
    Ok(())
}

/// Records the losses of this node's replicas, which it may have accepted before it could reach the controller.
pub(crate) async fn record_local_losses_forever(context: ShardContext, controller: Rc<ControllerClient>) {
    let ShardContext { node, runtime, .. } = &context;
    let mut lost = node.replicas.lost_ends.subscribe();
    while lost.wait_for(|ends| !ends.is_empty()).await.is_ok() {
        let ends: LogEnds = {
            let all = lost.borrow();
            all.iter()
                .take(limits::UNCLEAN_ELECTIONS_PER_COMMAND_MAX)
                .map(|(key, end)| (*key, *end))
                .collect()
        };
        let deadline_ms = runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        if controller.pass_metadata_gate(deadline_ms).await.is_ok()
            && record(node, &controller, ends.clone(), deadline_ms).await.is_ok()
        {
            node.replicas.lost_ends.send_modify(|all| all.retain(|key, end| ends.get(key) != Some(end)));
        } else {
            runtime.sleep_until(runtime.now_ms() + limits::REPAIR_POLL_MS).await;
        }
    }
}

/// Aborts the abandoned transactions of the partitions that this node leads, once the cluster has had a loss.
pub(crate) async fn abort_abandoned_transactions_forever(
    context: ShardContext,
    controller: Rc<ControllerClient>,
    queries: Rc<ReplicaQueries>,
) {
    let ShardContext { node, hosts, runtime } = &context;
    if node.metadata.subscribe().wait_for(|image| image.losses.count > 0).await.is_err() {
        return;
    }
    let mut previous = BTreeSet::new();
    loop {
        runtime.sleep_until(runtime.now_ms() + limits::ABANDONED_TRANSACTIONS_CHECK_MS).await;
        let shards = join_all(hosts.query_all_shards(|host| open_transactions(host))).await;
        let open: BTreeSet<OpenTransaction> = shards.into_iter().flatten().flatten().collect();
        // Most transactions end within one interval, and need no query.
        let idle: Vec<_> = open.intersection(&previous).copied().collect();
        previous = open;
        for candidates in idle.chunks(limits::TRANSACTIONS_PER_QUERY_MAX) {
            let abandoned = find_abandoned(&context, &controller, &queries, candidates).await;
            join_all(abandoned.into_iter().flatten().map(|transaction| abort(&context, transaction))).await;
        }
    }
}

fn open_transactions(host: &Host) -> Vec<OpenTransaction> {
    let blocked = host
        .replicas()
        .filter(|replica| replica.is_leader() && replica.last_stable_offset() < replica.high_watermark());
    blocked
        .flat_map(|replica| {
            let producers = host.producers(replica.key()).into_iter().flatten();
            producers
                .filter(|state| state.open_transaction_start.is_some())
                .map(|state| (replica.key(), state))
        })
        .collect()
}

/// Returns the candidates that no coordinator will end, or `None` unless every coordinator responds.
async fn find_abandoned(
    ShardContext { node, runtime, .. }: &ShardContext,
    controller: &ControllerClient,
    queries: &ReplicaQueries,
    candidates: &[OpenTransaction],
) -> Option<Vec<OpenTransaction>> {
    let deadline_ms = runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
    controller.pass_metadata_gate(deadline_ms).await.ok()?;
    let open: Vec<_> = candidates.iter().map(|(key, state)| (*key, state.producer)).collect();
    let ask = async |coordinator: PartitionKey| {
        let ((leader, _), open) =
            (node.with_cluster_view(|view| view.live_leader(coordinator))?, open.clone());
        if leader == node.config.node {
            return LocalCoordinator::active_on(node, coordinator)?.unfinished_among(open).await;
        }
        let request =
            move |call_id| NodeMessage::TransactionsRequest { call_id, coordinator, open: open.clone() };
        Coded::get(&mut Reader::new(queries.query(leader, deadline_ms, request).await?)).ok()
    };
    let replies =
        join_all(LocalCoordinator::transaction_state_partitions(&node.image()).into_iter().map(ask)).await;
    let unfinished: BTreeSet<_> =
        replies.into_iter().collect::<Option<Vec<_>>>()?.into_iter().flatten().collect();
    Some(
        candidates
            .iter()
            .filter(|(key, state)| !unfinished.contains(&(*key, state.producer)))
            .copied()
            .collect(),
    )
}

/// Responds to a `TransactionsRequest`.
pub(crate) async fn serve_unfinished(
    node: Arc<NodeState>,
    (from, call_id): (NodeId, u64),
    coordinator: PartitionKey,
    open: Vec<(PartitionKey, i64)>,
) {
    let unfinished = async { LocalCoordinator::active_on(&node, coordinator)?.unfinished_among(open).await };
    let reply = unfinished.await.map(|unfinished| {
        let mut bytes = Vec::new();
        unfinished.put(&mut bytes);
        Bytes::from(bytes)
    });
    node.rpc.send(from, NodeMessage::ReplicaReply { call_id, reply });
}

async fn abort(ShardContext { node, hosts, runtime }: &ShardContext, (key, state): OpenTransaction) {
    let (wall_ms, deadline_ms) = (runtime.wall_ms(), runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
    let queued =
        hosts.run_on_host(key, move |host| host.abort_if_unchanged(key, state, wall_ms, deadline_ms));
    if let Ok(outcome) = queued.await
        && let Ok(Ok(_)) = outcome.await
    {
        let image = node.image();
        tracing::warn!(
            node = node.config.node.0,
            topic = image.topic_by_id(key.topic).map(|topic| &*topic.name),
            partition = key.partition.0,
            producer = state.producer,
            "aborted a transaction that a loss of records has left open"
        );
    }
}
