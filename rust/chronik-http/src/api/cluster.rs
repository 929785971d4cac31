//! The cluster as a whole: its nodes, and the long work that they do.

use chronik_broker::security::{ANONYMOUS, USER};
use serde_json::{Value, json};

use super::topics::is_internal;
use crate::leaders::controller;
use crate::partitions;
use crate::request::Request;
use crate::response::HttpError;
use crate::visit::Visit;

pub(super) fn overview(visit: &Visit<'_>) -> Value {
    let all: Vec<_> = visit.topics().flat_map(|topic| partitions::of(visit, topic)).collect();
    let live = visit.live_nodes();
    let nodes = visit.image.brokers.values().map(|broker| {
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
    let internal = || visit.topics().filter(|topic| is_internal(topic));
    let principal = &visit.client.principal;
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "cluster_id": visit.image.cluster_id,
        "node": visit.id().0,
        "controller": controller(visit.state()).map(|node| node.0),
        "user": principal.strip_prefix(USER).filter(|_| principal != ANONYMOUS),
        "nodes": nodes.collect::<Value>(),
        "topics": visit.topics().count(),
        "partitions": all.len(),
        "internal_topics": internal().count(),
        "internal_partitions": internal().map(|topic| topic.partitions.len()).sum::<usize>(),
        "offline_partitions": all.iter().filter(|partition| partition.leader.is_none()).count(),
        "under_replicated_partitions": all.iter().filter(|partition| partition.is_under_replicated()).count(),
    })
}

pub(super) async fn progress(visit: &Visit<'_>, request: &Request) -> Result<Value, HttpError> {
    let mut all = Vec::new();
    for node in visit.live_nodes() {
        match visit.log_dirs(node, Vec::new()).await {
            Some(response) => all.extend(response.progress),
            // Its shards answer nobody while they open logs.
            None if node == visit.id() => all.extend(visit.state().long_work.progress(node, &visit.image)),
            None => {}
        }
    }
    all.retain(|work| work.topic.is_empty() || visit.visibility.of_topic(&work.topic));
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
