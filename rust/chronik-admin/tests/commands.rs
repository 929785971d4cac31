//! Runs the commands against canned responses, for the states that a real cluster does not reach on demand.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::cell::RefCell;
use std::time::Duration;

use bytes::Bytes;
use chronik_admin::{
    Client, Console, ElectOptions, EncodedRequest, Error, RebalanceOptions, Report, Result, Transport,
    format, limits,
};
use chronik_wire::api::ApiKey;
use chronik_wire::codec::Message;
use chronik_wire::header::encode_response_without_length;
use chronik_wire::messages::describe_log_dirs::*;
use chronik_wire::messages::metadata::*;
use chronik_wire::messages::{
    DescribeQuorumResponse, ElectLeadersResponse, ListPartitionReassignmentsResponse,
};

const PARTITION_BYTES: i64 = 1536;

/// Nodes 1 and 2, and a topic whose partitions are all on node 1.
struct FakeCluster {
    partitions: i32,
    free_bytes: i64,
    /// The number of Metadata responses that still name no controller.
    without_controller: u32,
    requests: Vec<ApiKey>,
    /// What every node reports, or `None` for nodes of release 0.6.
    findings: Option<Vec<Finding>>,
}

impl FakeCluster {
    fn new(partitions: i32) -> FakeCluster {
        FakeCluster {
            partitions,
            free_bytes: i64::MAX,
            without_controller: 0,
            requests: Vec::new(),
            findings: None,
        }
    }

    fn run<T>(&mut self, screen: &Screen, command: impl FnOnce(&mut Client) -> Result<T>) -> Result<T> {
        command(&mut Client::new(self, screen, Duration::from_secs(600)))
    }

    fn metadata(&mut self) -> MetadataResponse {
        let broker =
            |node_id| MetadataResponseBroker { node_id, host: "host".to_owned(), port: 9092, rack: None };
        let partition = |partition_index| MetadataResponsePartition {
            partition_index,
            leader_id: 1,
            replica_nodes: vec![1],
            isr_nodes: vec![1],
            ..Default::default()
        };
        let partitions = (0..self.partitions).map(partition).collect();
        let controller_id = if self.without_controller > 0 { -1 } else { 1 };
        self.without_controller = self.without_controller.saturating_sub(1);
        MetadataResponse {
            cluster_id: Some("id".to_owned()),
            brokers: vec![broker(1), broker(2)],
            controller_id,
            topics: vec![MetadataResponseTopic {
                name: Some("t".to_owned()),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    fn log_dirs(&self, node: Option<i32>) -> DescribeLogDirsResponse {
        let replica = |partition_index| DescribeLogDirsPartition {
            partition_index,
            partition_size: PARTITION_BYTES,
            ..Default::default()
        };
        let partitions = (0..self.partitions).filter(|_| node == Some(1)).map(replica).collect();
        let topics = vec![DescribeLogDirsTopic { name: "t".to_owned(), partitions }];
        let directory = DescribeLogDirsResult { topics, usable_bytes: self.free_bytes, ..Default::default() };
        DescribeLogDirsResponse {
            results: vec![directory],
            diagnosed_by: node.filter(|_| self.findings.is_some()).unwrap_or(-1),
            findings: self.findings.clone().unwrap_or_default(),
            ..Default::default()
        }
    }
}

fn encode(api: ApiKey, response: &impl Message) -> (i16, Bytes) {
    let version = *api.versions().end();
    let (chunks, _) = encode_response_without_length(api, version, 0, response).unwrap();
    (version, Bytes::from(chunks.concat()).split_off(4))
}

impl Transport for FakeCluster {
    fn call(
        &mut self,
        node: Option<i32>,
        request: &EncodedRequest,
        _: Option<Duration>,
    ) -> Result<(i16, Bytes)> {
        let api = request.api;
        self.requests.push(api);
        Ok(match api {
            ApiKey::Metadata => encode(api, &self.metadata()),
            ApiKey::DescribeLogDirs => encode(api, &self.log_dirs(node)),
            ApiKey::DescribeQuorum => encode(api, &DescribeQuorumResponse::default()),
            ApiKey::ElectLeaders => encode(api, &ElectLeadersResponse::default()),
            ApiKey::ListPartitionReassignments => encode(api, &ListPartitionReassignmentsResponse::default()),
            _ => panic!("unexpected {api} request"),
        })
    }
}

/// Records the lines of the output and the prompts, and declines every prompt.
#[derive(Default)]
struct Screen(RefCell<Vec<String>>);

impl Console for Screen {
    fn program(&self) -> &'static str {
        "test"
    }

    fn print(&self, report: &Report) -> Result {
        report.lines.iter().try_for_each(|line| self.notice(line))
    }

    fn notice(&self, text: &str) -> Result {
        self.0.borrow_mut().push(text.to_owned());
        Ok(())
    }

    fn confirm(&self, prompt: &str) -> Result<bool> {
        self.notice(prompt).map(|()| false)
    }

    fn is_terminal(&self) -> Result<bool> {
        Ok(true)
    }

    fn can_show_progress(&self) -> Result<bool> {
        Ok(false)
    }

    fn show_progress(&self, _: i64, _: i64) -> Result {
        Ok(())
    }

    fn clear_progress(&self) -> Result {
        Ok(())
    }

    fn sleep(&self, _: Duration) -> Result {
        Ok(())
    }
}

#[test]
fn a_plan_that_would_fill_a_disk_is_rejected() {
    let rebalance_with = |free_bytes| {
        let options = RebalanceOptions { dry_run: true, ..Default::default() };
        FakeCluster { free_bytes, ..FakeCluster::new(4) }
            .run(&Screen::default(), |client| chronik_admin::rebalance(client, &options))
    };
    let needed = limits::FREE_BYTES_MIN + 2 * PARTITION_BYTES;
    assert_eq!(rebalance_with(needed), Ok(()));
    assert_eq!(rebalance_with(-1), Ok(()), "the free space is unknown");
    let error = rebalance_with(needed - 1).unwrap_err().to_string();
    assert!(error.contains("node 2 needs 128.0 MiB") && error.ends_with("or use --exclude 2"), "{error}");
}

#[test]
fn a_declined_plan_changes_nothing() {
    let screen = Screen::default();
    let result =
        FakeCluster::new(2).run(&screen, |client| chronik_admin::rebalance(client, &Default::default()));
    assert_eq!(result, Err(Error::Failed("cancelled; nothing was changed".to_owned())));
    let expected = "\
TOPIC  PARTITION  REPLICAS  NEW-REPLICAS  COPY-TO  SIZE
t              0  1         2             2        1.5 KiB

NODE  RACK  REPLICAS  NEW-REPLICAS  LEADERS  NEW-LEADERS
   1  -            2             1        2            1
   2  -            0             1        0            1

1 replica to move (1.5 KiB), 1 leader to change
Reassign 1 partition?";
    assert_eq!(screen.0.borrow().join("\n"), expected);
}

#[test]
fn an_election_waits_for_a_controller() {
    let mut cluster = FakeCluster { without_controller: 3, ..FakeCluster::new(1) };
    cluster.run(&Screen::default(), |client| chronik_admin::elect(client, &ElectOptions::default())).unwrap();
    assert_eq!(cluster.requests, [&[ApiKey::Metadata; 4][..], &[ApiKey::ElectLeaders]].concat());
}

#[test]
fn each_finding_is_reported_once_even_if_its_kind_is_unknown() {
    let finding = |kind: &str| Finding { kind: kind.to_owned(), node: 2, cause: kind.to_owned() };
    let findings = Some([Finding::CLOCK_DEVIATION, "of a later release"].map(finding).to_vec());
    let screen = Screen::default();
    let result = FakeCluster { findings, ..FakeCluster::new(1) }.run(&screen, chronik_admin::check);
    assert_eq!(result, Err(Error::Failed("found 2 problems".to_owned())));
    assert!(screen.0.borrow().join("\n").contains("problem: clock_deviation\nremedy:  synchronize"));
}

#[test]
fn no_repair_is_requested_if_no_node_reports_its_replicas() {
    let mut cluster = FakeCluster::new(1);
    let result = cluster.run(&Screen::default(), |client| chronik_admin::repair(client, &Default::default()));
    assert!(result.unwrap_err().to_string().contains("no node has reported its replicas"));
    assert!(!cluster.requests.contains(&ApiKey::ElectLeaders));
}

#[test]
fn the_largest_number_of_partitions_is_described() {
    let mut cluster = FakeCluster::new(chronik_metadata::limits::PARTITIONS_MAX as i32);
    let report = cluster.run(&Screen::default(), chronik_admin::describe).unwrap();
    assert_eq!(report.lines[..2], ["cluster id: controller 1", "1 topic, 50,000 partitions: all in sync"]);
}

#[test]
fn sizes_and_bars_are_formatted_as_in_the_python_commands() {
    assert_eq!(
        [1023_u64, 1024, 5 << 30, 1 << 50].map(format::size),
        ["1023 B", "1.0 KiB", "5.0 GiB", "1024.0 TiB"]
    );
    assert_eq!(
        [(1, 2), (9, 3), (0, 0)].map(|(done, total)| format::bar(done, total, 4)),
        ["[##--]  50%", "[####] 100%", "[----]   0%"]
    );
}
