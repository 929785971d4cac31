//! Salvages a corrupt replica of a running node, after the operator has accepted the loss. It can be called on any shard.

use std::sync::Arc;

use chronik_log::{LogError, Salvage, is_marked_diverged};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::shard::blocking;
use crate::shard::context::ShardContext;
use crate::shard::directory_names::directory_name;

/// Returns what a salvage of this node's replica would keep, or `None` if the node has no corrupt replica of `key`.
pub(crate) async fn plan(context: &ShardContext, key: PartitionKey) -> Result<Option<Salvage>, LogError> {
    let ShardContext { node, hosts, runtime } = context;
    let image = node.image();
    let Some(member) = image.assignment(key).and_then(|known| known.member(node.config.node)) else {
        return Ok(None);
    };
    let (disk, dir) = (Arc::clone(hosts.own_host().borrow().disk()), directory_name(key, member.generation));
    let is_running =
        hosts.run_on_host(key, move |host| host.is_opening(key) || host.voting_state(key).is_some());
    if is_running.await != Ok(false) && !node.scrub.has_finding(key) {
        return Ok(None);
    }
    blocking::run(&**runtime, move || {
        if is_marked_diverged(&*disk, &dir)? { Ok(None) } else { Salvage::plan(&disk, &dir).map(Some) }
    })
    .await
    .unwrap_or(Ok(None))
}

/// Sets the corrupt replica aside and restarts it with its readable part. Returns false if there is no such replica.
/// If the partition has other replicas, the caller must hold an election from this one before any of them runs.
pub(crate) async fn apply(context: &ShardContext, key: PartitionKey) -> Result<bool, LogError> {
    let ShardContext { node, hosts, .. } = context;
    if node.scrub.has_finding(key) {
        // The log must not grow after it has been planned.
        let _ = hosts
            .run_on_host(key, move |host| host.stop_corrupt_replica(key, "the operator has accepted a loss"))
            .await;
        // The finding ends only while the replica is stopped. It would otherwise be taken for one of the salvaged log.
        node.scrub.await_repair_attempt(key).await;
    }
    let Some(salvage) = plan(context, key).await? else { return Ok(false) };
    node.replicas.report_loss(key, salvage.kept_offsets().end);
    node.replicas.request_salvage(hosts.shard(key), key, salvage).await
}

/// Applies a salvage to a log that is closed, and returns the directory of the copy that is set aside. It blocks.
pub(crate) fn apply_and_log(node: NodeId, salvage: Salvage) -> Result<String, LogError> {
    let (kept, dir) = (salvage.kept_offsets(), salvage.dir().to_owned());
    let copy = salvage.apply()?;
    tracing::warn!(
        node = node.0,
        dir,
        start = kept.start.0,
        end = kept.end.0,
        copy,
        "accepting data loss: the replica keeps only the offsets from start to end, and its old files are set aside"
    );
    Ok(copy)
}
