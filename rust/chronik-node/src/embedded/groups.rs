//! Finding the coordinator and the topics of a group, forcing a rebalance, and evicting members.
//!
//! Tests: tests/api/test_group_control.py.

use std::time::Instant;

use chronik_broker::{GroupControl, GroupControlError, LocalCoordinator};
use chronik_metadata::config_catalogue::{did_you_mean, nearest_among};
use chronik_wire::types::{NodeId, PartitionKey};

use super::Cluster;
use super::error::{ClusterError, timeout_error};
use super::quorums::{Quorums, await_coordinator_call, poll_until};
use super::requests::kafka_error;
use crate::limits;

impl Cluster {
    /// Returns the node that coordinates a group. Waits for an election that is in progress.
    ///
    /// # Errors
    /// The group does not exist, or its partition of `__consumer_offsets` has no quorum.
    pub fn coordinator(&self, group: &str) -> Result<NodeId, ClusterError> {
        let (node, groups) =
            self.call_coordinator(self.partition_of_group(group)?, group, LocalCoordinator::list_group_ids)?;
        if groups.iter().any(|known| known == group) {
            Ok(node)
        } else {
            Err(self.group_not_found_error(group))
        }
    }

    /// Returns the topics that the members of a group subscribe to, in any state of the group. For a group without
    /// members, these are the topics of its last subscription that still exist.
    ///
    /// # Errors
    /// The group's partition of `__consumer_offsets` does not exist or has no quorum.
    pub fn group_topics(&self, group: &str) -> Result<Vec<String>, ClusterError> {
        let key = self.partition_of_group(group)?;
        let (_, mut topics) =
            self.call_coordinator(key, group, |coordinator| coordinator.subscribed_topics(group.to_owned()))?;
        if topics.is_empty() {
            let image = self.nodes.latest_image().ok_or(ClusterError::NoLiveNode)?;
            topics = self.context.subscriptions.topics_of(group);
            topics.retain(|topic| image.topic(topic).is_some());
        }
        Ok(topics)
    }

    /// Starts a rebalance of a consumer group. The members learn of it at their next heartbeat.
    ///
    /// # Errors
    /// Those of [`Cluster::coordinator`]; the group has no members or is not a consumer group.
    pub fn rebalance(&self, group: &str) -> Result<(), ClusterError> {
        self.send_group_command(group, None, &GroupControl::Rebalance { group_id: group.to_owned() })
    }

    /// Removes the members with `client_id`, or all members, as if their sessions had expired.
    ///
    /// # Errors
    /// Those of [`Cluster::coordinator`]; the group has no such member.
    pub fn evict(&self, group: &str, client_id: Option<&str>) -> Result<(), ClusterError> {
        let command =
            GroupControl::Evict { group_id: group.to_owned(), client_id: client_id.map(str::to_owned) };
        self.send_group_command(group, client_id, &command)
    }

    /// Removes one member as if its session had expired. Does nothing if it has left the group already.
    ///
    /// # Errors
    /// The group's partition of `__consumer_offsets` has no quorum.
    pub fn evict_member(&self, group: &str, member_id: &str) -> Result<(), ClusterError> {
        let command =
            GroupControl::EvictMember { group_id: group.to_owned(), member_id: member_id.to_owned() };
        self.send_group_command(group, None, &command)
    }

    /// Returns the partition of `__consumer_offsets` whose leader coordinates a group. The group need not exist.
    ///
    /// # Errors
    /// No client has looked up a coordinator yet, so the topic does not exist.
    pub fn coordinator_partition(&self, group: &str) -> Result<i32, ClusterError> {
        Ok(self.partition_of_group(group)?.partition.0)
    }

    fn send_group_command(
        &self,
        group: &str,
        client_id: Option<&str>,
        command: &GroupControl,
    ) -> Result<(), ClusterError> {
        let key = self.partition_of_group(group)?;
        let (_, result) = self
            .call_coordinator(key, group, |coordinator| coordinator.execute_group_control(command.clone()))?;
        let Err(error) = result else { return Ok(()) };
        Err(match error {
            GroupControlError::NoMembers => {
                self.coordinator(group)?;
                ClusterError::EmptyGroup { group: group.to_owned() }
            }
            GroupControlError::UnknownClient { known } => {
                member_not_found_error(group, client_id.unwrap_or_default(), &known)
            }
            GroupControlError::NotAConsumerGroup => ClusterError::InvalidOption(format!(
                "group {group:?} is a share group or a streams group, and rebalance() supports only consumer groups; \
                 use evict() to make its members rejoin"
            )),
            GroupControlError::Rejected(code) => kafka_error(format!("changing group {group:?}"), code, None),
        })
    }

    fn partition_of_group(&self, group: &str) -> Result<PartitionKey, ClusterError> {
        let image = self.nodes.latest_image().ok_or(ClusterError::NoLiveNode)?;
        LocalCoordinator::partition_of_group(&image, group).ok_or_else(|| self.group_not_found_error(group))
    }

    /// Calls the coordinator of a partition, and retries if the coordinator changes. Returns the node that
    /// responded and its result.
    fn call_coordinator<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
        &self,
        key: PartitionKey,
        group: &str,
        call: impl Fn(LocalCoordinator) -> F,
    ) -> Result<(NodeId, T), ClusterError> {
        let deadline = Instant::now() + limits::ADMIN_TIMEOUT;
        let found = poll_until(&self.runner, deadline, |quorums| {
            if !quorums.has_quorum(key) {
                return Err(ClusterError::NoQuorum { what: format!("the coordinator of group {group:?}") });
            }
            let Some(coordinator) = quorums.coordinator(key) else { return Ok(None) };
            let node = coordinator.node().config.node;
            Ok(await_coordinator_call(&self.runner, deadline, call(coordinator))?
                .map(|result| (node, result)))
        })?;
        found.ok_or_else(|| {
            let what = format!("a response from the coordinator of group {group:?}");
            timeout_error(&what, limits::ADMIN_TIMEOUT, "check the links between the nodes and the node logs")
        })
    }

    fn group_not_found_error(&self, group: &str) -> ClusterError {
        let known = self.known_groups().unwrap_or_default();
        let mut hint = did_you_mean(nearest_among(group, known.iter().map(String::as_str)));
        if hint.is_empty() {
            hint = "; start a consumer with this group id and call wait_for_members() first".to_owned();
        }
        ClusterError::GroupNotFound { group: group.to_owned(), hint }
    }

    /// Returns the groups of all coordinators that are currently active.
    fn known_groups(&self) -> Result<Vec<String>, ClusterError> {
        let quorums = Quorums::capture(&self.runner)?;
        let deadline = Instant::now() + limits::ADMIN_TIMEOUT;
        let mut groups = Vec::new();
        let keys = LocalCoordinator::consumer_offsets_partitions(&quorums.image);
        for coordinator in keys.into_iter().filter_map(|key| quorums.coordinator(key)) {
            groups.extend(
                await_coordinator_call(&self.runner, deadline, coordinator.list_group_ids())?
                    .unwrap_or_default(),
            );
        }
        Ok(groups)
    }
}

fn member_not_found_error(group: &str, client_id: &str, known: &[String]) -> ClusterError {
    let mut hint = did_you_mean(nearest_among(client_id, known.iter().map(String::as_str)));
    if hint.is_empty() {
        let shown = &known[..known.len().min(limits::CLIENT_IDS_SHOWN_MAX)];
        hint = format!("; the client ids of its members include {shown:?}");
    }
    ClusterError::MemberNotFound { group: group.to_owned(), client_id: client_id.to_owned(), hint }
}
