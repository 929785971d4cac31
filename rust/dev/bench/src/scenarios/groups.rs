//! Measures consumer groups with the classic protocol: the rebalance of one group of 50 members, and 1,000
//! groups of one member each.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use chronik_wire::messages::sync_group::SyncGroupRequestAssignment;
use chronik_wire::messages::{ListGroupsRequest, OffsetCommitRequest};

use crate::child::ChildServer;
use crate::client::Client;
use crate::coordinators::{self, GROUP, response_error};
use crate::error::BenchError;
use crate::figure::Figure;
use crate::latencies::median;
use crate::member::ClassicMember;
use crate::topics;

const MEMBERS: usize = 50;
/// How many times a member leaves and joins in one round. The median join is the round's result.
const JOINS_PER_ROUND: usize = 4;
const GROUPS: usize = 1_000;
/// The highest versions used, which are the last non-flexible ones.
const COMMIT_VERSION_MAX: i16 = 7;
const LIST_VERSION_MAX: i16 = 2;
/// How long to wait for a coordinator to become active.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs both measurements on one cluster.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let server = ChildServer::start(&["cluster"])?;
    Ok(vec![measure_rebalance(&server)?, measure_many_groups(&server)?])
}

/// A group member with its own connection.
struct GroupMember {
    member: ClassicMember,
    client: Client,
}

/// A group whose members react to a rebalance immediately, without waiting for a heartbeat interval.
struct Group {
    coordinator: String,
    name: String,
    members: Vec<GroupMember>,
}

/// Measures the time from when a joining member connects until every member has its assignment.
fn measure_rebalance(server: &ChildServer) -> Result<Figure, BenchError> {
    let mut admin = Client::connect(server.address()?)?;
    let coordinator = coordinators::find_coordinator(&mut admin, "fifty", GROUP)?;
    let mut group = Group { coordinator, name: "fifty".into(), members: Vec::new() };
    for _ in 0..MEMBERS {
        group.add_member()?;
    }
    let mut joins_s = Vec::new();
    for _ in 0..JOINS_PER_ROUND {
        group.remove_member()?;
        let begin = Instant::now();
        group.add_member()?;
        joins_s.push(begin.elapsed().as_secs_f64());
    }
    Ok(Figure::new("Rebalance of 50 members, classic protocol", median(joins_s), "s"))
}

impl Group {
    /// Adds a member and completes the rebalance. The other members learn of it from their heartbeats.
    fn add_member(&mut self) -> Result<(), BenchError> {
        let mut client = Client::connect(&self.coordinator)?;
        let mut member = ClassicMember::new(&self.name);
        obtain_member_id(&mut member, &mut client)?;
        if self.members.is_empty() {
            self.members.push(GroupMember { member, client });
            return self.complete_rebalance(0);
        }
        member.send_join(&mut client)?;
        self.members.push(GroupMember { member, client });
        let known = self.members.len() - 1;
        self.rejoin_members(known)?;
        self.complete_rebalance(known)
    }

    /// Removes the newest member and completes the rebalance.
    fn remove_member(&mut self) -> Result<(), BenchError> {
        let Some(mut member) = self.members.pop() else { return Ok(()) };
        member.member.leave(&mut member.client)?;
        self.rejoin_members(self.members.len())?;
        self.complete_rebalance(self.members.len())
    }

    /// Sends a heartbeat from each of the first `known` members, expects REBALANCE_IN_PROGRESS, and sends
    /// their JoinGroup requests.
    fn rejoin_members(&mut self, known: usize) -> Result<(), BenchError> {
        let mut known: Vec<&mut GroupMember> = self.members.iter_mut().take(known).collect();
        for GroupMember { member, client } in &mut known {
            member.send_heartbeat(client)?;
        }
        for GroupMember { member, client } in &mut known {
            if member.receive_heartbeat(client)? {
                return Err(BenchError::Unexpected(
                    "a heartbeat did not return REBALANCE_IN_PROGRESS".into(),
                ));
            }
            member.send_join(client)?;
        }
        Ok(())
    }

    /// Receives all JoinGroup responses, runs SyncGroup and checks the assignments. All members have already
    /// sent JoinGroup, unless `rejoined` is 0: then this sends it for the group's only member.
    fn complete_rebalance(&mut self, rejoined: usize) -> Result<(), BenchError> {
        if let (0, Some(GroupMember { member, client })) = (rejoined, self.members.first_mut()) {
            member.send_join(client)?;
        }
        let mut assignments = BTreeMap::new();
        for (index, GroupMember { member, client }) in self.members.iter_mut().enumerate() {
            let Some(joined) = member.receive_join(client)? else {
                return Err(BenchError::Unexpected("a rejoining member received MEMBER_ID_REQUIRED".into()));
            };
            if joined.leader == member.id {
                assignments.insert(
                    index,
                    build_assignments(joined.members.into_iter().map(|member| member.member_id)),
                );
            }
        }
        let generation = self.members.first().map(|member| member.member.generation);
        for (index, GroupMember { member, client }) in self.members.iter_mut().enumerate() {
            if Some(member.generation) != generation {
                return Err(BenchError::Unexpected("the members joined different generations".into()));
            }
            member.send_sync(client, assignments.remove(&index).unwrap_or_default())?;
        }
        for GroupMember { member, client } in &mut self.members {
            if member.receive_sync(client)? != member.id.as_bytes() {
                return Err(BenchError::Unexpected("a member received the wrong assignment".into()));
            }
        }
        Ok(())
    }
}

/// Builds assignments in which each member receives its own id, so that it can verify them.
fn build_assignments(members: impl Iterator<Item = String>) -> Vec<SyncGroupRequestAssignment> {
    members
        .map(|member_id| {
            let assignment = Bytes::copy_from_slice(member_id.as_bytes());
            SyncGroupRequestAssignment { member_id, assignment }
        })
        .collect()
}

/// Sends JoinGroup until the coordinator is active and assigns a member id.
fn obtain_member_id(member: &mut ClassicMember, client: &mut Client) -> Result<(), BenchError> {
    let deadline = Instant::now() + COORDINATOR_TIMEOUT;
    loop {
        member.send_join(client)?;
        match member.receive_join(client) {
            Ok(None) => return Ok(()),
            Ok(Some(_)) => {
                return Err(BenchError::Unexpected("a new member joined without MEMBER_ID_REQUIRED".into()));
            }
            Err(BenchError::ErrorResponse { code, .. })
                if coordinators::is_retriable(code) && Instant::now() < deadline =>
            {
                std::thread::sleep(Duration::from_millis(1));
            }
            Err(error) => return Err(error),
        }
    }
}

/// Measures how long 1,000 groups take to join, sync and commit.
fn measure_many_groups(server: &ChildServer) -> Result<Figure, BenchError> {
    let mut admin = Client::connect(server.address()?)?;
    topics::create(&mut admin, "thousand", 1, 3, &[])?;
    let mut by_coordinator: BTreeMap<String, Vec<ClassicMember>> = BTreeMap::new();
    for number in 0..GROUPS {
        let name = format!("group-{number}");
        let coordinator = coordinators::find_coordinator(&mut admin, &name, GROUP)?;
        by_coordinator.entry(coordinator).or_default().push(ClassicMember::new(&name));
    }
    let mut connections = Vec::new();
    for (coordinator, members) in by_coordinator {
        connections.push((Client::connect(&coordinator)?, members));
    }
    let begin = Instant::now();
    for (client, members) in &mut connections {
        join_sync_and_commit(client, members)?;
    }
    let seconds = begin.elapsed().as_secs_f64();
    match count_listed_groups(server)? {
        GROUPS => Ok(Figure::new("1,000 groups join, sync and commit", seconds, "s")),
        listed => Err(BenchError::Unexpected(format!("ListGroups returned {listed} of {GROUPS} groups"))),
    }
}

/// Joins, syncs and commits an offset for each single-member group. Each step is pipelined over all groups.
fn join_sync_and_commit(client: &mut Client, members: &mut [ClassicMember]) -> Result<(), BenchError> {
    if let Some(first) = members.first_mut() {
        obtain_member_id(first, client)?;
    }
    for member in members.iter().skip(1) {
        member.send_join(client)?;
    }
    for member in members.iter_mut().skip(1) {
        member.receive_join(client)?;
    }
    members.iter().try_for_each(|member| member.send_join(client))?;
    for member in members.iter_mut() {
        if member.receive_join(client)?.is_none() {
            return Err(BenchError::Unexpected(format!(
                "group {} did not accept its member id",
                member.group
            )));
        }
    }
    for member in members.iter() {
        member.send_sync(client, build_assignments(std::iter::once(member.id.clone())))?;
    }
    members.iter().try_for_each(|member| member.receive_sync(client).map(drop))?;
    let version = client.negotiate_version::<OffsetCommitRequest>(COMMIT_VERSION_MAX)?;
    members.iter().try_for_each(|member| client.send_request(version, &commit_request(member)))?;
    for _ in members.iter() {
        let response = client.receive_response::<OffsetCommitRequest>(version)?;
        let codes = response.topics.iter().flat_map(|topic| &topic.partitions);
        if let Some(error_code) =
            codes.map(|partition| partition.error_code).find(|code| *code != ErrorCode::NONE)
        {
            return Err(response_error("OffsetCommit", error_code));
        }
    }
    Ok(())
}

fn commit_request(member: &ClassicMember) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition { committed_offset: 0, ..Default::default() };
    OffsetCommitRequest {
        group_id: member.group.clone(),
        generation_id_or_member_epoch: member.generation,
        member_id: member.id.clone(),
        topics: vec![OffsetCommitRequestTopic {
            name: "thousand".into(),
            partitions: vec![partition],
            ..OffsetCommitRequestTopic::default()
        }],
        ..OffsetCommitRequest::default()
    }
}

/// Returns how many groups of `measure_many_groups` appear in the ListGroups responses of all brokers.
fn count_listed_groups(server: &ChildServer) -> Result<usize, BenchError> {
    let mut count = 0;
    for address in server.bootstrap()?.split(',') {
        let mut client = Client::connect(address)?;
        let version = client.negotiate_version::<ListGroupsRequest>(LIST_VERSION_MAX)?;
        let response = client.call(version, &ListGroupsRequest::default())?;
        if response.error_code != ErrorCode::NONE {
            return Err(response_error("ListGroups", response.error_code));
        }
        count += response.groups.iter().filter(|group| group.group_id.starts_with("group-")).count();
    }
    Ok(count)
}
