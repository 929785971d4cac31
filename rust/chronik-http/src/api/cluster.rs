//! The cluster as a whole: its nodes, and the long work that they do.

use chronik_broker::security::{ANONYMOUS, USER};
use serde_json::{Value, json};

use super::topics::is_internal;
use crate::context::RequestContext;
use crate::leaders::controller;
use crate::partitions;
use crate::request::Request;
use crate::response::HttpError;

pub(super) fn overview(context: &RequestContext<'_>) -> Value {
    let all: Vec<_> = context.topics().flat_map(|topic| partitions::of(context, topic)).collect();
    let live = context.live_nodes();
    let nodes = context.image.brokers.values().map(|broker| {
        json!({
            "id": broker.id.0,
            "host": broker.endpoint.host,
            "port": broker.endpoint.port,
            "rack": broker.rack,
            "alive": live.contains(&broker.id),
            "leaders": all.iter().filter(|partition| partition.leader == Some(broker.id)).count(),
            "replicas": all.iter().filter(|partition| partition.assignment.replicas.contains(&broker.id)).count(),
        })
    });
    let internal = || context.topics().filter(|topic| is_internal(topic));
    let principal = &context.client.principal;
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "cluster_id": context.image.cluster_id,
        "node": context.id().0,
        "controller": controller(context.state()).map(|node| node.0),
        "user": principal.strip_prefix(USER).filter(|_| principal != ANONYMOUS),
        "nodes": nodes.collect::<Value>(),
        "topics": context.topics().count(),
        "partitions": all.len(),
        "internal_topics": internal().count(),
        "internal_partitions": internal().map(|topic| topic.partitions.len()).sum::<usize>(),
        "offline_partitions": all.iter().filter(|partition| partition.leader.is_none()).count(),
        "under_replicated_partitions": all.iter().filter(|partition| partition.is_under_replicated()).count(),
    })
}

pub(super) async fn progress(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let mut all = Vec::new();
    for node in context.live_nodes() {
        match context.log_dirs(node, Vec::new()).await {
            Some(response) => all.extend(response.progress),
            // Its shards answer nobody while they open logs.
            None if node == context.id() => {
                all.extend(context.state().background_tasks.progress(node, &context.image))
            }
            None => {}
        }
    }
    all.retain(|work| work.topic.is_empty() || context.visibility.may_describe_topic(&work.topic));
    let work = request.part_of(&all)?.iter().map(|work| {
        json!({
            "node": work.node,
            "kind": work.kind,
            "topic": Some(&work.topic).filter(|topic| !topic.is_empty()),
            "partition": Some(work.partition).filter(|partition| *partition >= 0),
            "done": work.done,
            "total": work.total,
            "unit": work.unit,
        })
    });
    Ok(json!({ "total": all.len(), "work": work.collect::<Value>() }))
}
