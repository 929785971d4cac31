//! `cluster describe`: shows the nodes, the controller, unhealthy partitions, background tasks and problems.

use std::collections::BTreeSet;

use chronik_wire::messages::describe_log_dirs::{METADATA_TOPIC, ReplicaReport};
use chronik_wire::messages::describe_quorum::{DescribeQuorumRequest, PartitionRequest, TopicRequest};
use chronik_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use chronik_wire::messages::metadata::{MetadataResponsePartition, MetadataResponseTopic};
use serde::Serialize;
use serde_json::{Value, json};

use crate::client::Client;
use crate::console::{Console, Report};
use crate::error::{Error, Result, best_effort};
use crate::partitions::{Reassignments, TopicPartition, index_reassignments};
use crate::problems::{self, Problem};
use crate::storage::{Storages, Task, replica_size};
use crate::survey::{NodeState, Survey};
use crate::{format, limits};

const BAR_WIDTH: usize = 10;
const OFFLINE: &str = "offline";
const UNDER_REPLICATED: &str = "under-replicated";
const HEALTHY: &str = "ok";

/// The output of `--json`. The counts are `None` if the responding node cannot list the topics.
#[derive(Serialize)]
struct ClusterState {
    cluster_id: Option<String>,
    controller: Option<i32>,
    voters: Vec<i32>,
    nodes: Vec<NodeRow>,
    topics: Option<usize>,
    partitions: Option<usize>,
    partitions_in_trouble: Vec<PartitionRow>,
    work: Vec<Task>,
    notes: BTreeSet<String>,
    problems: Vec<Problem>,
}

#[derive(Serialize)]
struct NodeRow {
    node: i32,
    state: NodeState,
    address: Option<String>,
    rack: Option<String>,
    leaders: Option<usize>,
    replicas: Option<usize>,
    bytes: Option<i64>,
}

#[derive(Serialize)]
struct PartitionRow {
    #[serde(flatten)]
    key: TopicPartition,
    state: &'static str,
    leader: Option<i32>,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
}

impl PartitionRow {
    fn new(
        survey: &Survey,
        topic: &MetadataResponseTopic,
        partition: &MetadataResponsePartition,
    ) -> PartitionRow {
        let key = TopicPartition::new(topic.name.as_deref().unwrap_or_default(), partition.partition_index);
        let group = &survey.partitions[&key];
        let (replicas, mut in_sync) = (partition.replica_nodes.clone(), partition.isr_nodes.clone());
        in_sync.retain(|node| {
            !matches!(group.state_on(*node), Some(ReplicaReport::STOPPED | ReplicaReport::NOT_VOTING))
        });
        let leader = (!survey.is_offline(group)).then_some(partition.leader_id);
        let state = match leader {
            None => OFFLINE,
            Some(_) if in_sync.len() < replicas.len() => UNDER_REPLICATED,
            Some(_) => HEALTHY,
        };
        PartitionRow { key, state, leader, replicas, in_sync }
    }
}

/// Returns the state of the cluster, without printing it.
///
/// # Errors
/// No node responds.
pub fn describe(client: &mut Client) -> Result<Report> {
    let state = read_state(client)?;
    Ok(Report::new(&state, format_state(client.console, &state)?))
}

/// Prints the state of the cluster.
///
/// # Errors
/// No node responds, the cluster has a problem, or a node has rejected the request for its state.
pub fn check(client: &mut Client) -> Result {
    let state = read_state(client)?;
    client.console.print(&Report::new(&state, format_state(client.console, &state)?))?;
    match (state.problems.len(), state.notes.first()) {
        (0, None) => Ok(()),
        (0, Some(note)) => Err(Error::Failed(format!("cannot check every node: {note}"))),
        (count, _) => Err(Error::Failed(format!("found {}", format::count(count, "problem")))),
    }
}

fn read_state(client: &mut Client) -> Result<ClusterState> {
    let mut survey = Survey::collect(client)?;
    survey.metadata.topics.sort_by(|a, b| (a.is_internal, &a.name).cmp(&(b.is_internal, &b.name)));
    let topics = survey.metadata.topics.iter();
    let mut partitions: Vec<PartitionRow> = topics
        .flat_map(|topic| topic.partitions.iter().map(|row| PartitionRow::new(&survey, topic, row)))
        .collect();
    let problems = problems::find(&survey);
    let (controller, voters) =
        if survey.has_topics { read_quorum(client)? } else { (-1, survey.quorum.voters()) };
    let Survey { metadata, has_topics, storages, notes, .. } = survey;
    let replicas = || partitions.iter().flat_map(|row| &row.replicas);
    let mut nodes = Vec::new();
    for (node, state) in survey.nodes {
        nodes.push(NodeRow {
            node,
            state,
            address: client.nodes.get(&node).map(|broker| format!("{}:{}", broker.host, broker.port)),
            rack: client.rack(node),
            leaders: has_topics.then(|| partitions.iter().filter(|row| row.leader == Some(node)).count()),
            replicas: has_topics.then(|| replicas().filter(|replica| **replica == node).count()),
            bytes: storages.get(&node).map(|storage| storage.sizes.values().sum()),
        });
    }
    let partition_count = partitions.len();
    partitions.retain(|row| row.state != HEALTHY);
    partitions.sort_by_key(|row| row.state != OFFLINE);
    Ok(ClusterState {
        cluster_id: metadata.cluster_id,
        controller: (controller >= 0).then_some(controller),
        voters,
        nodes,
        topics: has_topics.then_some(metadata.topics.len()),
        partitions: has_topics.then_some(partition_count),
        work: collect_tasks(client, &storages, &partitions)?,
        partitions_in_trouble: partitions,
        notes,
        problems,
    })
}

/// Returns the controller and the voters from DescribeQuorum, or else the controller from Metadata and no voters.
///
/// DescribeQuorum is preferred because Apache Kafka's Metadata response names an arbitrary broker as the controller.
fn read_quorum(client: &mut Client) -> Result<(i32, Vec<i32>)> {
    let partitions = vec![PartitionRequest { partition_index: 0 }];
    let topics = vec![TopicRequest { topic_name: METADATA_TOPIC.to_owned(), partitions }];
    let response = best_effort(client.request(client.controller, &DescribeQuorumRequest { topics }))?;
    let mut quorums =
        response.into_iter().flat_map(|response| response.topics).flat_map(|topic| topic.partitions);
    let Some(quorum) = quorums.find(|quorum| quorum.error_code.is_none()) else {
        return Ok((client.controller, Vec::new()));
    };
    let mut voters: Vec<i32> = quorum.current_voters.iter().map(|voter| voter.replica_id).collect();
    voters.sort_unstable();
    Ok((quorum.leader_id, voters))
}

/// Returns the tasks that the nodes report, and estimated tasks for out-of-sync replicas.
///
/// If no node reports a task for an unhealthy partition, the progress of each of its out-of-sync replicas is estimated
/// as the replica's size relative to the leader's.
fn collect_tasks(client: &mut Client, storages: &Storages, unhealthy: &[PartitionRow]) -> Result<Vec<Task>> {
    let mut tasks: Vec<Task> = storages.values().flat_map(|storage| storage.tasks.clone()).collect();
    let reported: BTreeSet<TopicPartition> = tasks.iter().filter_map(Task::key).collect();
    let mut lagging = Vec::new();
    for row in unhealthy.iter().filter(|row| !reported.contains(&row.key)) {
        let Some(leader) = row.leader.filter(|leader| storages.contains_key(leader)) else { continue };
        let nodes =
            row.replicas.iter().filter(|node| storages.contains_key(node) && !row.in_sync.contains(node));
        lagging.extend(nodes.map(|node| (*node, &row.key, leader)));
    }
    let running = if lagging.is_empty() { Reassignments::new() } else { read_reassignments(client)? };
    for (node, key, leader) in lagging {
        let is_moving = running.get(key).is_some_and(|moving| moving.adding_replicas.contains(&node));
        let total = replica_size(storages, leader, key);
        tasks.push(Task {
            node,
            kind: if is_moving { "moving" } else { "catching_up" }.to_owned(),
            topic: Some(key.topic.clone()),
            partition: Some(key.partition),
            done: replica_size(storages, node, key).min(total),
            total,
            unit: "bytes".to_owned(),
        });
    }
    Ok(tasks)
}

/// Without a controller there are none, so a replica that is being added is shown as catching up, which is also true.
fn read_reassignments(client: &mut Client) -> Result<Reassignments> {
    let timeout_ms = limits::BEST_EFFORT_TIMEOUT.as_millis() as i32;
    let response =
        client.request(client.controller, &ListPartitionReassignmentsRequest { timeout_ms, topics: None });
    Ok(best_effort(response)?.map(index_reassignments).unwrap_or_default())
}

fn format_state(console: &dyn Console, state: &ClusterState) -> Result<Vec<String>> {
    let mut title = format!("cluster {}: ", state.cluster_id.as_deref().unwrap_or("-"));
    title +=
        &state.controller.map_or_else(|| "no controller".to_owned(), |node| format!("controller {node}"));
    if !state.voters.is_empty() {
        title += &format!(", voters {}", format::join(&state.voters, ","));
    }
    let mut lines = vec![title, format_health(state)];
    lines.extend(state.notes.iter().cloned());
    let with_size = |node: &NodeRow| {
        let mut row = json!(node);
        row["size"] = json!(node.bytes.map(format::size));
        row
    };
    let nodes: Vec<Value> = state.nodes.iter().map(with_size).collect();
    let mut tables = vec![
        console.format_table(&nodes, &["node", "state", "address", "rack", "leaders", "replicas", "size"])?,
    ];
    if !state.work.is_empty() {
        tables.push(format_tasks(console, &state.work, state.work.len())?);
    }
    if !state.partitions_in_trouble.is_empty() {
        let rows: Vec<Value> = state.partitions_in_trouble.iter().map(|row| json!(row)).collect();
        let columns = ["topic", "partition", "state", "leader", "replicas", "in_sync"];
        tables.push(format_truncated_table(console, &rows, rows.len(), &columns)?);
    }
    for table in tables {
        lines.push(String::new());
        lines.extend(table);
    }
    lines.extend(state.problems.iter().flat_map(Problem::lines));
    Ok(lines)
}

fn format_health(state: &ClusterState) -> String {
    let (Some(topics), Some(partitions)) = (state.topics, state.partitions) else {
        return "topics and partitions: unknown".to_owned();
    };
    let counts = state.partitions_in_trouble.chunk_by(|a, b| a.state == b.state);
    let health =
        format::join(counts.map(|rows| format!("{} {}", format::number(rows.len()), rows[0].state)), ", ");
    let health = if health.is_empty() { "all in sync" } else { &health };
    format!("{}, {}: {health}", format::count(topics, "topic"), format::count(partitions, "partition"))
}

/// Returns the table of `tasks`, which are the first of `total` tasks.
///
/// # Errors
/// Those of the console.
pub fn format_tasks(console: &dyn Console, tasks: &[Task], total: usize) -> Result<Vec<String>> {
    let to_row = |task: &Task| {
        let amount = match task.unit.as_str() {
            "bytes" => format::size(task.total),
            unit => format!("{} {unit}", format::number(task.total)),
        };
        json!({
            "node": task.node,
            "task": task.kind.replace('_', " "),
            "partition": task.key().map(|key| key.to_string()),
            "progress": format::bar(task.done, task.total, BAR_WIDTH),
            "of": amount,
        })
    };
    let rows: Vec<Value> = tasks.iter().map(to_row).collect();
    format_truncated_table(console, &rows, total, &["node", "task", "partition", "progress", "of"])
}

fn format_truncated_table(
    console: &dyn Console,
    rows: &[Value],
    total: usize,
    columns: &[&str],
) -> Result<Vec<String>> {
    let shown = if console.is_terminal()? { rows.len().min(limits::SHOWN_ROWS_MAX) } else { rows.len() };
    let mut lines = console.format_table(&rows[..shown], columns)?;
    if shown < total {
        let remedy = if rows.len() == total { " with --json" } else { "" };
        lines.push(format!("({} more{remedy})", format::number(total - shown)));
    }
    Ok(lines)
}
