//! Measures how long a group of 50 members takes to rebalance after a member joins, with the KIP-848
//! protocol, in which the coordinator computes the assignment.

use std::time::{Duration, Instant};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::ConsumerGroupHeartbeatRequest;
use chronik_wire::messages::consumer_group_heartbeat::TopicPartitions;

use crate::child::ChildServer;
use crate::client::Client;
use crate::coordinators::{self, GROUP, response_error};
use crate::error::BenchError;
use crate::figure::Figure;
use crate::latencies::median;
use crate::topics;

const GROUP_NAME: &str = "fifty-consumers";
const TOPIC: &str = "fifty-consumers";
const MEMBERS: usize = 50;
const PARTITIONS: usize = 100;
/// How many times a member leaves and joins in one round. The median join is the round's result.
const JOINS_PER_ROUND: usize = 4;
const REBALANCE_TIMEOUT_MS: i32 = 30_000;
const VERSION_MAX: i16 = 1;
/// The member epochs with which a heartbeat joins and leaves the group.
const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
/// The maximum number of heartbeats per member until the group must be stable.
const HEARTBEATS_MAX: usize = 50;
/// How long to wait for a coordinator to become active.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(10);

/// A group member with its own connection.
struct Member {
    client: Client,
    id: String,
    epoch: i32,
    /// The partitions assigned to this member.
    owned: Vec<TopicPartitions>,
    /// Whether the next heartbeat must report the owned partitions, which acknowledges the assignment.
    must_ack_assignment: bool,
}

/// Measures the time from a joining member's first heartbeat until all members have acknowledged their
/// assignments. The members send heartbeats back to back, whereas real consumers wait for the coordinator's
/// heartbeat interval.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let server = ChildServer::start(&["cluster"])?;
    let mut admin = Client::connect(server.address()?)?;
    topics::create(&mut admin, TOPIC, PARTITIONS as i32, 3, &[])?;
    let coordinator = coordinators::find_coordinator(&mut admin, GROUP_NAME, GROUP)?;
    let mut members = Vec::new();
    for number in 0..MEMBERS {
        members.push(Member::new(&coordinator, number)?);
    }
    heartbeat_until_balanced(&mut members)?;
    let mut joins_s = Vec::new();
    for _ in 0..JOINS_PER_ROUND {
        if let Some(mut leaving) = members.pop() {
            leaving.epoch = LEAVE_EPOCH;
            leaving.heartbeat()?;
        }
        heartbeat_until_balanced(&mut members)?;
        let joining = Member::new(&coordinator, MEMBERS)?;
        let begin = Instant::now();
        members.push(joining);
        heartbeat_until_balanced(&mut members)?;
        joins_s.push(begin.elapsed().as_secs_f64());
    }
    Ok(vec![Figure::new("Rebalance of 50 members, KIP-848", median(joins_s), "s")])
}

/// Sends heartbeats from all members until the partitions are assigned evenly and acknowledged.
fn heartbeat_until_balanced(members: &mut [Member]) -> Result<(), BenchError> {
    for _ in 0..HEARTBEATS_MAX {
        members.iter_mut().try_for_each(Member::send_heartbeat)?;
        members.iter_mut().try_for_each(Member::receive_heartbeat)?;
        let partition_counts = || members.iter().map(Member::partition_count);
        let (least, most) = (partition_counts().min().unwrap_or(0), partition_counts().max().unwrap_or(0));
        let epoch = members.first().map(|member| member.epoch);
        let is_reconciled = |member: &Member| Some(member.epoch) == epoch && !member.must_ack_assignment;
        if partition_counts().sum::<usize>() == PARTITIONS
            && most - least <= 1
            && members.iter().all(is_reconciled)
        {
            return Ok(());
        }
    }
    Err(BenchError::Unexpected(format!(
        "the group was not stable after {HEARTBEATS_MAX} heartbeats per member"
    )))
}

impl Member {
    fn new(coordinator: &str, number: usize) -> Result<Member, BenchError> {
        Ok(Member {
            client: Client::connect(coordinator)?,
            id: format!("member-{number}"),
            epoch: JOIN_EPOCH,
            owned: Vec::new(),
            must_ack_assignment: true,
        })
    }

    /// Returns the number of partitions assigned to this member.
    fn partition_count(&self) -> usize {
        self.owned.iter().map(|topic| topic.partitions.len()).sum()
    }

    fn send_heartbeat(&mut self) -> Result<(), BenchError> {
        let joins = self.epoch == JOIN_EPOCH;
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP_NAME.into(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: if joins { REBALANCE_TIMEOUT_MS } else { -1 },
            subscribed_topic_names: joins.then(|| vec![TOPIC.into()]),
            topic_partitions: std::mem::take(&mut self.must_ack_assignment).then(|| self.owned.clone()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        self.client.send_request(
            self.client.negotiate_version::<ConsumerGroupHeartbeatRequest>(VERSION_MAX)?,
            &request,
        )
    }

    fn receive_heartbeat(&mut self) -> Result<(), BenchError> {
        let version = self.client.negotiate_version::<ConsumerGroupHeartbeatRequest>(VERSION_MAX)?;
        let deadline = Instant::now() + COORDINATOR_TIMEOUT;
        let response = loop {
            let response = self.client.receive_response::<ConsumerGroupHeartbeatRequest>(version)?;
            match response.error_code {
                ErrorCode::NONE => break response,
                code if coordinators::is_retriable(code) && Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(1));
                    self.must_ack_assignment |= self.epoch == JOIN_EPOCH;
                    self.send_heartbeat()?;
                }
                code => return Err(response_error("ConsumerGroupHeartbeat", code)),
            }
        };
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            self.owned = assignment.topic_partitions;
            self.must_ack_assignment = true;
        }
        Ok(())
    }

    fn heartbeat(&mut self) -> Result<(), BenchError> {
        self.send_heartbeat()?;
        self.receive_heartbeat()
    }
}
