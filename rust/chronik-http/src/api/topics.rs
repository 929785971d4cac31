//! `/api/topics` and `/api/topic`: the list of topics, and the partitions of one topic.

use chronik_metadata::Topic;
use chronik_wire::messages::describe_log_dirs::DescribeLogDirsPartition;
use serde_json::{Value, json};

use crate::context::RequestContext;
use crate::request::Request;
use crate::response::{HttpError, Status};
use crate::{limits, partitions};

pub(super) fn is_internal(topic: &Topic) -> bool {
    topic.is_internal()
}

pub(super) async fn list(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let (name_filter, with_internal) =
        (request.name_filter(), request.query_param("internal").as_deref() == Some("true"));
    let has_state: Option<fn(&partitions::PartitionStatus<'_>) -> bool> =
        match request.query_param("state").as_deref() {
            None | Some("") => None,
            Some("offline") => Some(|partition| partition.leader.is_none()),
            Some("under-replicated") => Some(|partition| partition.is_under_replicated()),
            Some(other) => {
                let text = format!("invalid state {other:?}; expected offline or under-replicated");
                return Err(Status::BAD_REQUEST.with_message(text));
            }
        };
    let all: Vec<&Topic> = context
        .visible_topics()
        .filter(|topic| name_filter(&topic.name) && (with_internal || !is_internal(topic)))
        .filter(|topic| {
            has_state.is_none_or(|has| partitions::statuses_for_topic(context, topic).iter().any(has))
        })
        .collect();
    let shown: Vec<_> = request
        .paginate(&all)?
        .iter()
        .map(|topic| (topic, partitions::statuses_for_topic(context, topic)))
        .collect();
    let leader = |partition: &partitions::PartitionStatus<'_>| Some((partition.leader?, partition.key));
    let leaders = shown.iter().flat_map(|(_, partitions)| partitions).filter_map(leader);
    let replicas =
        partitions::describe_replicas(context, leaders.take(limits::COUNTED_PARTITIONS_MAX).collect()).await;
    // Log sizes require DESCRIBE on the cluster, as in DescribeLogDirs.
    let shows_sizes = context.visibility.may_describe_cluster();
    let topics = shown.iter().map(|(topic, partitions)| {
        // A total is null if the offsets of any partition are unknown, because a partial sum would look like
        // lost records.
        let total = |amount: fn(&DescribeLogDirsPartition) -> i64| {
            let logs = partitions.iter().map(|partition| replicas.get(&leader(partition)?));
            logs.map(|log| log.filter(|log| log.high_watermark >= 0).map(amount)).sum::<Option<i64>>()
        };
        json!({
            "records": total(|log| (log.high_watermark - log.log_start_offset).max(0)),
            "bytes": total(|log| log.partition_size).filter(|_| shows_sizes),
            "name": *topic.name,
            "internal": is_internal(topic),
            "partitions": partitions.len(),
            "replication_factor": topic.partitions.first().map_or(0, |first| first.target_members().count()),
            "offline": partitions.iter().filter(|partition| partition.leader.is_none()).count(),
            "under_replicated": partitions.iter().filter(|partition| partition.is_under_replicated()).count(),
        })
    });
    Ok(json!({ "total": all.len(), "topics": topics.collect::<Value>() }))
}

pub(super) async fn describe(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let topic = context.authorized_topic(&request.required_param("name")?)?;
    let all = partitions::statuses_for_topic(context, topic);
    let shown = request.paginate(&all)?;
    let replica_keys = shown
        .iter()
        .flat_map(|partition| partition.assignment.replicas.iter().map(|node| (*node, partition.key)));
    let replicas = partitions::describe_replicas(context, replica_keys.collect()).await;
    // Log sizes require DESCRIBE on the cluster, as in DescribeLogDirs.
    let shows_sizes = context.visibility.may_describe_cluster();
    let partitions = shown.iter().map(|partition| {
        let replica = |node| replicas.get(&(node, partition.key));
        let leader = partition.leader.and_then(replica);
        let replicas = partition.assignment.replicas.iter().map(|node| {
            let log = replica(*node);
            json!({
                "node": node.0,
                "bytes": log.filter(|_| shows_sizes).map(|log| log.partition_size),
                "lag": leader.zip(log).map(|(leader, log)| (leader.high_watermark - log.high_watermark).max(0)),
            })
        });
        json!({
            "partition": partition.key.partition.0,
            "leader": partition.leader.map(|leader| leader.0),
            "epoch": partition.epoch,
            "in_sync": partition.isr.iter().map(|node| node.0).collect::<Value>(),
            "start_offset": leader.map(|leader| leader.log_start_offset),
            "end_offset": leader.map(|leader| leader.high_watermark),
            "replicas": replicas.collect::<Value>(),
        })
    });
    let partitions: Value = partitions.collect();
    Ok(
        json!({ "name": *topic.name, "id": topic.id.to_base64(), "total": all.len(), "partitions": partitions }),
    )
}
