//! `/api/cluster` and `/api/progress`: the nodes of the cluster, and the progress of their background tasks.

use chronik_broker::security::{ANONYMOUS, USER};
use serde_json::{Value, json};

use super::topics::is_internal;
use crate::context::RequestContext;
use crate::leaders::effective_controller;
use crate::partitions;
use crate::request::Request;
use crate::response::HttpError;

pub(super) fn describe(context: &RequestContext<'_>) -> Value {
    let all: Vec<_> =
        context.visible_topics().flat_map(|topic| partitions::statuses_for_topic(context, topic)).collect();
    let live = context.live_nodes();
    let nodes = context.image.brokers.values().map(|broker| {
        json!({
            "id": broker.id.0,
            "host": broker.endpoint.host,
            "port": broker.endpoint.port,
            "rack": broker.rack,
            "alive": live.contains(&broker.id),
            "disk_stalled": context.node.state().disk.is_node_stalled(broker.id),
            "leaders": all.iter().filter(|partition| partition.leader == Some(broker.id)).count(),
            "replicas": all.iter().filter(|partition| partition.assignment.replicas.contains(&broker.id)).count(),
        })
    });
    let internal = || context.visible_topics().filter(|topic| is_internal(topic));
    let principal = &context.client.principal;
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "cluster_id": context.image.cluster_id,
        "node": context.node_id().0,
        "controller": effective_controller(context.state()).map(|node| node.0),
        "user": principal.strip_prefix(USER).filter(|_| principal != ANONYMOUS),
        "nodes": nodes.collect::<Value>(),
        "topics": context.visible_topics().count(),
        "partitions": all.len(),
        "internal_topics": internal().count(),
        "internal_partitions": internal().map(|topic| topic.partitions.len()).sum::<usize>(),
        "offline_partitions": all.iter().filter(|partition| partition.leader.is_none()).count(),
        "under_replicated_partitions": all.iter().filter(|partition| partition.is_under_replicated()).count(),
    })
}

pub(super) async fn list_background_tasks(
    context: &RequestContext<'_>,
    request: &Request,
) -> Result<Value, HttpError> {
    let mut all = Vec::new();
    for node in context.live_nodes() {
        match context.describe_log_dirs(node, Vec::new()).await {
            Some(response) => all.extend(response.progress),
            // The local shards do not serve requests while they open logs, so read the progress directly.
            None if node == context.node_id() => {
                all.extend(context.state().background_tasks.progress(node, &context.image))
            }
            None => {}
        }
    }
    all.retain(|task| task.topic.is_empty() || context.visibility.may_describe_topic(&task.topic));
    let tasks = request.paginate(&all)?.iter().map(|task| {
        json!({
            "node": task.node,
            "kind": task.kind,
            "topic": Some(&task.topic).filter(|topic| !topic.is_empty()),
            "partition": Some(task.partition).filter(|partition| *partition >= 0),
            "done": task.done,
            "total": task.total,
            "unit": task.unit,
        })
    });
    Ok(json!({ "total": all.len(), "work": tasks.collect::<Value>() }))
}
