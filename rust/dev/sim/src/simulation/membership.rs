//! Drives membership changes as an administrator would: adding and removing nodes, reassigning partitions,
//! readmitting wiped disks, repairing nodes, setting throttles and raising the cluster level.
//!
//! Each change has a goal. The changes are polled periodically, and the next request of each is sent through
//! a random node, and retried, until the goal is reached. For example, a node removal sends `DrainBroker`,
//! waits until the node has no replicas, sends `UnregisterBroker`, and finally stops the node.

use std::cell::Cell;
use std::rc::Rc;

use chronik_broker::Broker;
use chronik_metadata::command::{AlterReassignment, AlterReassignments, DrainBroker};
use chronik_metadata::{Action, Assignment, MetaImage};
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use super::node_disk::Integrity;
use super::report::describe_replicas;
use super::server::Server;
use super::servers::Servers;
use super::throttles;
use crate::coverage::CoverageCounters;
use crate::engine::TaskOwner;
use crate::environment::{Environment, Event};
use crate::network::LATE_US_MAX;
use crate::node::Node;
use crate::random::SharedRandom;

/// Time between two polls of the changes in progress, in microseconds.
const POLL_INTERVAL_US: u64 = 100_000;
/// Timeout of one request, in milliseconds on the clock of the node that sends it.
const ATTEMPT_TIMEOUT_MS: u64 = 2_000;
/// Time after a node's crash at which an operator removes another one, in microseconds. The crashed node's last
/// delayed message has arrived by then. Until it has, a leader cannot distinguish that node from a live one.
const WRONG_REMOVAL_DELAY_US: u64 = LATE_US_MAX + 500_000;
/// Time after the end of a throttle in which a delayed request can still set it again, in microseconds.
const THROTTLE_REQUEST_US_MAX: u64 = LATE_US_MAX + 5_000_000;
/// Maximum number of nodes that are added to the initial ones.
const ADDED_NODES_MAX: usize = 2;

/// The state in which a change is complete.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ChangeGoal {
    /// The new node has joined the cluster.
    Joined(NodeId),
    /// The node is drained and unregistered.
    Removed(NodeId),
    /// The node's current disk is admitted, so its replicas vote again.
    Readmitted(NodeId),
    /// The partition is assigned to these nodes.
    Reassigned(PartitionKey, Vec<NodeId>),
    /// The node's removal is requested and later cancelled. The fields are the node and the times of the two
    /// steps, in simulated microseconds.
    RemovedByMistake(NodeId, u64, u64),
    /// The node is no longer being removed.
    RemovalCancelled(NodeId),
    /// The node has recovered from missing data.
    Repaired(NodeId),
    /// Every running node is at the latest cluster level.
    LevelRaised,
    /// All topics are throttled to this rate until this time, in simulated microseconds, and not afterwards.
    Throttled(u64, u64),
    /// The controller has responded to this action.
    Submitted(Action),
}

impl ChangeGoal {
    fn ends_when_rejected(&self) -> bool {
        matches!(
            self,
            ChangeGoal::Joined(_)
                | ChangeGoal::Removed(_)
                | ChangeGoal::Readmitted(_)
                | ChangeGoal::Reassigned(..)
        )
    }
}

/// The state of the latest request for a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttemptState {
    None,
    InFlight { until_us: u64 },
    Accepted,
    Rejected,
}

/// A change in progress.
#[derive(Debug)]
struct Change {
    goal: ChangeGoal,
    /// The state of the request for the current step.
    attempt: Rc<Cell<AttemptState>>,
    /// Whether the node to be removed has no replicas left, so that the next step is to unregister it.
    is_drained: bool,
}

/// The membership changes in progress.
pub(super) struct MembershipChanges {
    in_progress: Vec<Change>,
    env: Rc<Environment>,
    random: SharedRandom,
    coverage: CoverageCounters,
}

impl MembershipChanges {
    pub(super) fn new(
        env: &Rc<Environment>,
        random: &SharedRandom,
        coverage: &CoverageCounters,
    ) -> MembershipChanges {
        MembershipChanges {
            in_progress: Vec::new(),
            env: Rc::clone(env),
            random: random.clone(),
            coverage: coverage.clone(),
        }
    }

    /// Describes the first incomplete change, with the target and current members of its group. Returns
    /// `None` if all changes are complete.
    pub(super) fn describe_pending(&self, servers: &Servers) -> Option<String> {
        let change = self.in_progress.first()?;
        let initial_members: Vec<NodeId> = (1..=servers.plan().nodes).map(NodeId).collect();
        let target = servers.newest_image().map(|image| image.target_quorum(&initial_members));
        if let ChangeGoal::Repaired(id) = change.goal
            && let Some(node) = servers.node(id)
            && let Some(key) =
                servers.partitions().into_iter().find(|key| !node.host_of(*key).borrow().is_voting(*key))
        {
            return Some(format!("node {id} has no vote in {key:?}; {}", describe_replicas(servers, key)));
        }
        let key = if let ChangeGoal::Reassigned(key, _) = &change.goal { *key } else { PartitionKey::META };
        let target = match servers.newest_image().and_then(|image| image.assignment(key).cloned()) {
            Some(assignment) => format!("{assignment:?}"),
            None => format!("{target:?}"),
        };
        let leaders = servers.running().filter_map(|(_, node)| {
            let host = node.host_of(key).borrow();
            host.replica(key)
                .filter(|replica| replica.is_leader())
                .map(|replica| (replica.term(), replica.member_id(), replica.membership()))
        });
        Some(format!(
            "{:?}, {:?}; the target members are {target}, the current ones {:?}",
            change.goal,
            change.attempt.get(),
            leaders.max_by_key(|(term, ..)| *term)
        ))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.in_progress.is_empty()
    }

    fn start_change(&mut self, goal: ChangeGoal) -> bool {
        if self.in_progress.is_empty() {
            self.env.schedule_after(POLL_INTERVAL_US, Event::PollMembership);
        }
        self.in_progress.push(Change {
            goal,
            attempt: Rc::new(Cell::new(AttemptState::None)),
            is_drained: false,
        });
        true
    }

    /// Starts a new node on an empty disk. Returns false if the maximum number of nodes has been added.
    pub(super) fn add_node(&mut self, servers: &mut Servers) -> bool {
        let initial_members = servers.plan().nodes as usize;
        let ids = servers.ids();
        let Some(last) = ids.last() else { return false };
        if ids.len() >= initial_members + ADDED_NODES_MAX {
            return false;
        }
        let id = NodeId(last.0 + 1);
        servers.add_and_start(id);
        self.start_change(ChangeGoal::Joined(id))
    }

    /// Starts to remove a node. Returns false if that is unsafe, for example because the other nodes could
    /// not take over all its replicas.
    pub(super) fn remove_node(&mut self, servers: &Servers, id: NodeId) -> bool {
        let leaving = |change: &Change| matches!(change.goal, ChangeGoal::Removed(_));
        let node_count = servers.iter().filter(|(_, server)| !server.is_removed()).count();
        let has_spare_node = node_count > servers.plan().nodes as usize;
        let is_member = servers.get(id).is_some_and(|server| !server.is_removed());
        // Clients bootstrap from the initial nodes, so one of those must remain.
        let stays = |initial_member: &NodeId| *initial_member != id && !servers.is_removed(*initial_member);
        let has_bootstrap_node =
            (1..=servers.plan().nodes).map(NodeId).any(|initial_member| stays(&initial_member));
        if !has_spare_node
            || !is_member
            || !has_bootstrap_node
            || self.in_progress.iter().any(leaving)
            || servers.is_any_disk_corrupt()
        {
            return false;
        }
        // A partition that finds no other node for its replica shrinks, and could never again satisfy
        // `min.insync.replicas`.
        if servers.plan().is_min_insync_above_majority() {
            return false;
        }
        self.start_change(ChangeGoal::Removed(id))
    }

    /// Starts a reassignment that keeps the replication factor and excludes `without`, if there are enough
    /// other nodes. Returns false if the reassignment is skipped.
    pub(super) fn reassign(&mut self, servers: &Servers, partition_index: usize, without: NodeId) -> bool {
        let Some(key) = servers.partition_at(partition_index) else { return false };
        let Some(image) = servers.newest_image() else { return false };
        let leaves =
            |id: &NodeId| self.in_progress.iter().any(|change| change.goal == ChangeGoal::Removed(*id));
        let mut target: Vec<NodeId> =
            image.brokers.keys().copied().filter(|id| !servers.is_removed(*id) && !leaves(id)).collect();
        let factor = image.assignment(key).map_or(0, |assignment| assignment.replication_factor());
        if target.len() > factor {
            target.retain(|id| *id != without);
        }
        // The first replica is the preferred leader.
        let rotation = partition_index % target.len().max(1);
        target.rotate_left(rotation);
        target.truncate(factor);
        let can_move = target.len() == factor && !servers.is_any_disk_corrupt();
        can_move && self.start_change(ChangeGoal::Reassigned(key, target))
    }

    /// Requests the reassignment of a partition of the first topic.
    pub(super) fn assign(&mut self, partition: i32, replicas: &[i32]) -> bool {
        let partitions = vec![AlterReassignment {
            topic: "topic0".to_owned(),
            partition: PartitionIndex(partition),
            replicas: Some(replicas.iter().copied().map(NodeId).collect()),
        }];
        let request = AlterReassignments { partitions, allow_replication_factor_change: true };
        self.start_change(ChangeGoal::Submitted(Action::AlterReassignments(request)))
    }

    /// Starts to readmit a node on its current disk.
    pub(super) fn readmit(&mut self, id: NodeId) {
        // An earlier readmission concerned a disk that has since been wiped.
        self.in_progress.retain(|change| change.goal != ChangeGoal::Readmitted(id));
        self.start_change(ChangeGoal::Readmitted(id));
    }

    /// Schedules the removal of a node that no other node can replace, and its cancellation at `until_us`.
    /// Returns false if nodes have been added.
    pub(super) fn schedule_mistaken_removal(&mut self, servers: &Servers, id: NodeId, until_us: u64) -> bool {
        let is_unchanged = servers.ids().len() == servers.plan().nodes as usize;
        let goal = ChangeGoal::RemovedByMistake(id, self.env.now_us() + WRONG_REMOVAL_DELAY_US, until_us);
        is_unchanged && self.start_change(goal)
    }

    /// Starts to repair a node that has lost data, with only the operator actions that the manual prescribes.
    pub(super) fn start_repair(&mut self, id: NodeId) {
        // An earlier readmission concerned a disk that the node no longer has.
        self.in_progress.retain(|change| change.goal != ChangeGoal::Readmitted(id));
        self.start_change(ChangeGoal::Repaired(id));
    }

    pub(super) fn raise_cluster_level(&mut self) -> bool {
        self.start_change(ChangeGoal::LevelRaised)
    }

    pub(super) fn throttle(&mut self, bytes_per_second: u64, until_us: u64) -> bool {
        self.start_change(ChangeGoal::Throttled(bytes_per_second, until_us))
    }

    /// Sends an action to the controller until it responds.
    pub(super) fn submit(&mut self, action: Action) {
        self.start_change(ChangeGoal::Submitted(action));
    }

    /// Advances every change, drops the completed ones, and schedules the next poll.
    pub(super) fn poll(&mut self, servers: &mut Servers) {
        let Some(image) = servers.newest_image() else {
            self.env.schedule_after(POLL_INTERVAL_US, Event::PollMembership);
            return;
        };
        let mut changes = std::mem::take(&mut self.in_progress);
        changes.retain_mut(|change| self.advance_change(change, servers, &image));
        self.in_progress = changes;
        self.env.trace_event(9, self.in_progress.len() as u64, 0);
        if !self.in_progress.is_empty() {
            self.env.schedule_after(POLL_INTERVAL_US, Event::PollMembership);
        }
    }

    /// Checks the progress of one change and sends its next request. Returns false when the change is
    /// complete or abandoned.
    fn advance_change(&self, change: &mut Change, servers: &mut Servers, image: &MetaImage) -> bool {
        if change.attempt.get() == AttemptState::Rejected && change.goal.ends_when_rejected() {
            // The metadata has changed since the change started, for example because a topic was deleted or a
            // node left, so abandon the change. Only unregistration continues: an attempt whose response was
            // lost may have completed it.
            if !change.is_drained {
                return false;
            }
            change.attempt.set(AttemptState::None);
        }
        let accepted = change.attempt.get() == AttemptState::Accepted;
        match change.goal.clone() {
            // The node was removed before this change completed.
            ChangeGoal::Joined(id) | ChangeGoal::Readmitted(id) if servers.is_removed(id) => return false,
            ChangeGoal::Joined(id) => {
                let joined =
                    image.is_eligible_voter(id) && servers.has_reached_target_membership(PartitionKey::META);
                if joined {
                    self.coverage.record_rare_path("nodes_joined");
                }
                return !joined;
            }
            ChangeGoal::Removed(id) if change.is_drained => {
                if !image.brokers.contains_key(&id) {
                    servers.retire(id);
                    self.coverage.record_rare_path("nodes_left");
                    self.env.print_event(|| format!("node {id} has left the cluster"));
                    return false;
                }
                self.call_controller(&change.attempt, servers, |_| Action::UnregisterBroker { id });
            }
            ChangeGoal::Removed(id) => {
                let is_empty = image.is_draining(id) && image.partitions_on_node(id).next().is_none();
                if is_empty && servers.has_reached_target_membership(PartitionKey::META) {
                    change.is_drained = true;
                    change.attempt.set(AttemptState::None);
                } else if !image.is_draining(id) {
                    self.call_controller(&change.attempt, servers, |live| {
                        Action::DrainBroker(DrainBroker { id, live })
                    });
                }
            }
            ChangeGoal::Readmitted(id) => {
                let is_known = servers.is_registered(image, id);
                let is_admitted = accepted && is_known && image.is_eligible_voter(id);
                let mut partitions = image.partitions_on_node(id);
                if is_admitted
                    && servers.has_reached_target_membership(PartitionKey::META)
                    && partitions.all(|(key, ..)| servers.has_reached_target_membership(key))
                {
                    servers.update_each(&[id], |server| server.disk.set_corrupt(false));
                    self.coverage.record_rare_path("disks_readmitted");
                    self.env.print_event(|| format!("node {id} is readmitted"));
                    return false;
                }
                if !accepted && is_known {
                    self.call_controller(&change.attempt, servers, |_| Action::ReadmitBroker { id });
                }
            }
            ChangeGoal::Reassigned(key, target) => {
                let Some((topic, assignment)) = image.topic_by_id(key.topic).zip(image.assignment(key))
                else {
                    return false;
                };
                if accepted {
                    let moving = assignment.is_reassigning();
                    if !moving {
                        self.coverage.record_rare_path("partitions_moved");
                    }
                    return moving;
                }
                let reassignment = AlterReassignment {
                    topic: topic.name.to_string(),
                    partition: key.partition,
                    replicas: Some(target),
                };
                self.call_controller(&change.attempt, servers, |_| {
                    Action::AlterReassignments(AlterReassignments {
                        partitions: vec![reassignment],
                        allow_replication_factor_change: false,
                    })
                });
            }
            ChangeGoal::RemovedByMistake(id, from_us, until_us) => {
                let now_us = self.env.now_us();
                if now_us >= until_us {
                    change.goal = ChangeGoal::RemovalCancelled(id);
                    change.attempt = Rc::new(Cell::new(AttemptState::None));
                } else if now_us >= from_us
                    && change.attempt.get() == AttemptState::None
                    && !image.is_draining(id)
                {
                    // Skip the safety check of `start_node_removal`, as if the crashed node had failed just
                    // after that check.
                    let live = servers.ids();
                    self.call_controller(&change.attempt, servers, |_| {
                        Action::DrainBroker(DrainBroker { id, live })
                    });
                }
            }
            ChangeGoal::RemovalCancelled(id) => {
                if image.is_draining(id) {
                    self.call_controller(&change.attempt, servers, |_| Action::CancelRemoval { id });
                } else if servers.is_voter_in_all_its_groups(image, id) {
                    self.coverage.record_rare_path("removals_cancelled");
                    return false;
                }
            }
            ChangeGoal::Repaired(id) => return self.advance_repair(id, change, servers, image),
            ChangeGoal::Submitted(_) if accepted || change.attempt.get() == AttemptState::Rejected => {
                return false;
            }
            ChangeGoal::Submitted(action) => self.call_controller(&change.attempt, servers, |_| action),
            // The image may be stale, for example after a power cut, so only a response proves that no throttle remains.
            ChangeGoal::Throttled(_, until_us) if self.env.now_us() >= until_us + THROTTLE_REQUEST_US_MAX => {
                (change.goal, change.attempt) =
                    (ChangeGoal::Submitted(throttles::lift()), Rc::new(Cell::new(AttemptState::None)));
            }
            ChangeGoal::Throttled(rate, until_us) => {
                let (now_us, is_set) = (self.env.now_us(), throttles::is_set(image));
                if is_set != (now_us < until_us) {
                    self.call_controller(&change.attempt, servers, |_| match is_set {
                        true => throttles::lift(),
                        false => throttles::set_for_all_topics(rate),
                    });
                } else if is_set
                    && image.topics().flat_map(|topic| &topic.partitions).any(Assignment::is_reassigning)
                {
                    self.coverage.record_rare_path("moves_throttled");
                }
            }
            ChangeGoal::LevelRaised => {
                let is_raised = |node: &Node| node.broker.node().membership.active_level() == Level::LATEST;
                if image.level == Level::LATEST && servers.running().all(|(_, node)| is_raised(node)) {
                    self.coverage.record_rare_path("levels_raised");
                    return false;
                }
                self.spawn_attempt(&change.attempt, servers, |broker, deadline_ms| async move {
                    let raised = broker.raise_cluster_level(Level::LATEST, false, deadline_ms).await;
                    raised.map_or(AttemptState::None, |()| AttemptState::Accepted)
                });
            }
        }
        true
    }

    /// Advances a repair. Returns false when the node is repaired, or has since been removed or lost its
    /// disk.
    fn advance_repair(&self, id: NodeId, change: &Change, servers: &mut Servers, image: &MetaImage) -> bool {
        let awaits_repair = |server: &Server| server.disk.integrity() == Integrity::AwaitingRepair;
        if !servers.get(id).is_some_and(|server| awaits_repair(server) && !server.is_removed()) {
            return false;
        }
        if servers.get(id).is_some_and(Server::has_last_start_failed) {
            // The node cannot start without its identity file or its metadata log, so restart it on an empty
            // disk.
            servers.start_on_empty_disk(id);
        }
        if !servers.is_registered(image, id) {
            return true;
        }
        if !image.is_eligible_voter(id) {
            self.call_controller(&change.attempt, servers, |_| Action::ReadmitBroker { id });
        } else if servers.is_voter_in_all_its_groups(image, id) {
            servers.update_each(&[id], |server| server.disk.set_corrupt(false));
            self.coverage.record_rare_path("disks_repaired");
            self.env.print_event(|| format!("node {id} is repaired"));
            return false;
        }
        true
    }

    /// Sends an action to the controller through a random node, unless an attempt is in flight. `action`
    /// receives the nodes that this node considers alive.
    fn call_controller(
        &self,
        attempt: &Rc<Cell<AttemptState>>,
        servers: &Servers,
        action: impl FnOnce(Vec<NodeId>) -> Action,
    ) {
        self.spawn_attempt(attempt, servers, |broker, deadline_ms| {
            let action = action(broker.node().with_cluster_view(|view| view.live_nodes()));
            async move {
                match broker.call_controller(action, deadline_ms).await {
                    Ok(reply) if is_rejected(&reply.body) => AttemptState::Rejected,
                    Ok(_) => AttemptState::Accepted,
                    Err(_) => AttemptState::None,
                }
            }
        });
    }

    /// Spawns `call` with a deadline on a random running node, unless an attempt is in flight.
    fn spawn_attempt<F: Future<Output = AttemptState> + 'static>(
        &self,
        attempt: &Rc<Cell<AttemptState>>,
        servers: &Servers,
        call: impl FnOnce(Rc<Broker>, u64) -> F,
    ) {
        let now_us = self.env.now_us();
        if matches!(attempt.get(), AttemptState::InFlight { until_us } if until_us > now_us) {
            return;
        }
        let available: Vec<NodeId> =
            servers.running().map(|(id, _)| id).filter(|id| !servers.is_frozen(*id)).collect();
        let Some(id) = self.random.pick(&available).copied() else { return };
        let Some(node) = servers.node(id) else { return };
        let until_us = now_us + 2 * node.clock.to_simulated_duration_us(ATTEMPT_TIMEOUT_MS);
        attempt.set(AttemptState::InFlight { until_us });
        let call = call(Rc::clone(&node.broker), node.clock.now_ms(now_us) + ATTEMPT_TIMEOUT_MS);
        let outcome = Rc::clone(attempt);
        self.env.tasks.borrow().spawn(TaskOwner::Node(id), Box::pin(async move { outcome.set(call.await) }));
    }
}

fn is_rejected(reply: &chronik_metadata::ReplyBody) -> bool {
    use chronik_metadata::ReplyBody;
    match reply {
        ReplyBody::ReassignmentsAltered(outcomes) => outcomes.iter().any(Result::is_err),
        reply => reply.rejection().is_some(),
    }
}
