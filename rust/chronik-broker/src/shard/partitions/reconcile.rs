//! Reconciles this shard's replicas with the metadata: creates and removes replicas, and updates their
//! settings and target members.
//!
//! A pass runs on each shard after every new image. The host buffers Raft messages that arrive before the
//! local replica has been created. A replica that could not be opened for lack of file descriptors or disk
//! space is retried; a corrupt one is handed to `corrupt_replicas`.
//!
//! A node that starts replays its metadata log, so its first images are stale and may contain topics that
//! were deleted long ago. An image is *current* once it contains the registration of this incarnation. Until
//! then, only replicas that have a directory on the disk are opened and no new replica is created, because
//! empty replicas of a deleted topic on several nodes could elect a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{Assignment, MetaImage, Topic};
use chronik_replica::{
    Host, LeaderChange, MemberId, RecoveredLog, ReplicaSpec, TargetMember, TopicSettings, VoterStatus,
};
use chronik_wire::types::{PartitionIndex, PartitionKey, TopicId};

use super::Partitions;
use super::opening::{LogOpenQueue, NewReplica};
use super::salvage::apply_and_log;
use super::settings::{log_config, topic_settings};
use crate::limits;
use crate::shard::blocking;
use crate::shard::directory_names::{directory_name, parse_directory_name};
use crate::state::hosts::Hosts;
use crate::state::local_replicas::SalvageRequest;

/// The state that is kept between reconciliation passes to detect changes.
#[derive(Default)]
pub(crate) struct ReconcileState {
    topics: BTreeMap<TopicId, Arc<Topic>>,
    /// The image of the last pass. The next pass visits only the topics that differ from it.
    image: Arc<MetaImage>,
    /// Topics that the next pass visits even if they have not changed.
    retries: BTreeSet<TopicId>,
    /// Topics with a local replica that failed to open with a transient error and will be retried.
    failed_to_open: BTreeSet<TopicId>,
    /// The directories that existed on the disk at startup, or have been salvaged since.
    startup_directories: BTreeSet<String>,
    /// Whether the image contains the registration of this incarnation.
    is_current: bool,
    /// Topics with a local replica whose creation is deferred until the image is current.
    deferred: BTreeSet<TopicId>,
    /// Topics whose directories may lack a current label.
    unlabelled: BTreeSet<TopicId>,
    open_queue: LogOpenQueue,
    /// The replicas that have been started or closed since the pass began or last yielded.
    changes_in_turn: usize,
}

impl ReconcileState {
    /// Call this before starting or closing a replica, so that a large topic does not block the shard's other work.
    async fn yield_if_due(&mut self) {
        if self.changes_in_turn == limits::REPLICA_CHANGES_PER_TURN {
            self.changes_in_turn = 0;
            tokio::task::yield_now().await;
        }
        self.changes_in_turn += 1;
    }
}

impl Partitions {
    /// Reconciles the replicas with each new image until the node stops.
    pub(crate) async fn reconcile_forever(self: Rc<Self>) {
        let mut images = self.metadata.subscribe();
        let mut salvages = self.replicas.open_salvage_queue(self.shard);
        let startup_directories = self.list_directories();
        let keys = startup_directories
            .iter()
            .filter_map(|directory| parse_directory_name(directory))
            .map(|(key, _)| key);
        let is_own = |key: &PartitionKey| self.is_on_this_shard(*key);
        self.background_tasks.begin_opening_replicas(self.shard, keys.filter(is_own).count() as u64);
        let mut state = ReconcileState { startup_directories, ..ReconcileState::default() };
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            if !state.is_current && self.membership.startup.is_registered_as_of(image.offset) {
                // This is the first current image. Visit all topics again, and remove any replica that was
                // opened because of a stale image.
                state.is_current = true;
                state.topics.clear();
                state.image = Arc::default();
                self.remove_unassigned_replicas(&image);
                self.dispose_of_closed_directories().await;
                self.dispose_of_leftover_directories(&state.open_queue).await;
                self.unregister_unassigned(&image).await;
            }
            state.changes_in_turn = 0;
            let missing = self.reconcile_with_image(&image, &mut state).await;
            self.pause_campaigns_while_stale(&image, state.is_current);
            self.start_replicas(missing, &mut state).await;
            self.dispose_of_closed_directories().await;
            // A deletion counts on this report, so the directories of deleted topics must be gone.
            let is_disposing = state.open_queue.has_deleted_topic(&image);
            if state.deferred.is_empty() && !is_disposing {
                self.replicas.set_reconciled(self.shard, image.offset);
            }
            self.report_progress(&state);
            let retry_at_ms = self.runtime.now_ms() + limits::REOPEN_MS;
            loop {
                let (new_replica, log) = tokio::select! {
                    biased;
                    changed = images.changed() => if changed.is_ok() { break } else { return },
                    // The image can become current without changing, because another thread may record this
                    // node's registration after `state.is_current` was evaluated. Start a new pass in that
                    // case too.
                    registered = self.membership.startup.await_registered_as_of(image.offset), if !state.is_current => {
                        if registered { break } else { return }
                    }
                    Some(opened) = state.open_queue.next(&*self.runtime) => opened,
                    Some(request) = salvages.recv(), if state.is_current => {
                        break self.salvage(request, &mut state).await
                    }
                    () = self.runtime.sleep_until(retry_at_ms), if !state.failed_to_open.is_empty() => break,
                    () = std::future::ready(()), if state.open_queue.is_empty() && !state.unlabelled.is_empty() => {
                        // The retry of these topics marks them again.
                        state.unlabelled.retain(|id| !state.failed_to_open.contains(id));
                        self.update_labels(&image, &mut state.unlabelled).await;
                        continue;
                    }
                };
                self.on_log_recovered(&image, new_replica, log, &mut state);
                self.dispose_of_closed_directories().await;
                if is_disposing && !state.open_queue.has_deleted_topic(&image) {
                    break;
                }
            }
            state.retries.append(&mut state.failed_to_open);
            state.retries.append(&mut state.deferred);
        }
    }

    fn on_log_recovered(
        &self,
        image: &MetaImage,
        new_replica: NewReplica,
        log: Option<RecoveredLog>,
        state: &mut ReconcileState,
    ) {
        let topic = new_replica.topic.id;
        if !new_replica.is_assigned_in(image, self.config.node) {
            drop(log);
            if state.is_current {
                self.closed_directories.borrow_mut().push(new_replica.spec.dir);
            }
        } else if !state.is_current
            && log.as_ref().is_some_and(|log| self.is_ahead_of_assignment(&new_replica, log))
        {
            state.deferred.insert(topic);
        } else if self.create_replica(new_replica, log).is_err_and(|error| error.is_transient()) {
            state.failed_to_open.insert(topic);
        }
        self.background_tasks.record_opened_replicas(self.shard, 1);
        if state.open_queue.is_empty() {
            self.report_progress(state);
        }
    }

    /// Salvages a replica that has stopped or cannot be opened, and makes the next pass open it.
    async fn salvage(
        &self,
        SalvageRequest { key, salvage, done }: SalvageRequest,
        state: &mut ReconcileState,
    ) {
        let (node, dir) = (self.config.node, salvage.dir().to_owned());
        self.corrupt_replicas.replace_newly_corrupt();
        let replica = parse_directory_name(&dir).filter(|_| !state.open_queue.contains_directory(&dir));
        if !replica.is_some_and(|replica| self.corrupt_replicas.cancel_replacement(replica)) {
            return;
        }
        self.coordinators.remove_partition(key);
        self.hosts.own_host().borrow_mut().close_replica(key);
        state.startup_directories.insert(dir);
        state.retries.insert(key.topic);
        if let Some(copy) = blocking::run(&*self.runtime, move || apply_and_log(node, salvage)).await {
            // The caller may have stopped waiting.
            let _ = done.send(copy.map(|copy| self.closed_directories.borrow_mut().push(copy)));
        }
    }

    /// Reports progress to the tasks that wait for startup, and starts the replacement of replicas that were
    /// found corrupt.
    fn report_progress(&self, state: &ReconcileState) {
        self.background_tasks.set_reading_logs(self.shard, !state.open_queue.is_empty());
        if state.is_current && state.open_queue.is_empty() {
            // Any directory that has not been opened by now belongs to no assigned replica, so count it as
            // done.
            self.background_tasks.record_opened_replicas(self.shard, u64::MAX);
        }
        self.corrupt_replicas.start_replacement_task();
        self.replicas.wake_io_layer();
    }

    fn list_directories(&self) -> BTreeSet<String> {
        let directories = self.hosts.own_host().borrow().list_disk_directories().inspect_err(|error| {
            tracing::warn!(node = self.config.node.0, %error, "cannot list the partition directories");
        });
        directories.unwrap_or_default().into_iter().collect()
    }

    /// Deletes or sets aside the directories of the replicas that have just been closed, and unregisters those.
    async fn dispose_of_closed_directories(&self) {
        let directories = self.closed_directories.take();
        let replicas: Vec<_> =
            directories.iter().filter_map(|directory| parse_directory_name(directory)).collect();
        if !replicas.is_empty() {
            self.unused_data.dispose_of(replicas.clone()).await;
            self.unregister_replicas(replicas).await;
        }
    }

    /// Deletes or sets aside this shard's directories that lost their replica before the node started. A directory
    /// whose log is being recovered is handled when the recovery has finished.
    async fn dispose_of_leftover_directories(&self, open_queue: &LogOpenQueue) {
        let unused = self.hosts.own_host().borrow().unused_directories().inspect_err(|error| {
            tracing::warn!(node = self.config.node.0, %error, "cannot scan for unused replica directories");
        });
        let (image, node) = (self.metadata.image(), self.config.node);
        let is_leftover = |(key, generation): &(PartitionKey, u32)| {
            let member = image.assignment(*key).and_then(|assignment| assignment.member(node));
            self.is_on_this_shard(*key) && member.is_none_or(|member| member.generation != *generation)
        };
        let unused = unused.unwrap_or_default().into_iter().filter(|dir| !open_queue.contains_directory(dir));
        let replicas: Vec<_> =
            unused.filter_map(|dir| parse_directory_name(&dir)).filter(is_leftover).collect();
        if !replicas.is_empty() {
            self.unused_data.dispose_of(replicas).await;
        }
    }

    /// Whether `key` is a partition of a topic, and belongs to this shard.
    fn is_on_this_shard(&self, key: PartitionKey) -> bool {
        key != PartitionKey::META && Hosts::shard_of(key, self.config.shards) == self.shard
    }

    /// Adds replicas to the replica registry, and then creates them or queues their logs to be read.
    async fn start_replicas(&self, replicas: Vec<NewReplica>, state: &mut ReconcileState) {
        let (registered, failed) = self.register_replicas(replicas, &state.startup_directories).await;
        state.failed_to_open.extend(failed.iter().map(|new_replica| new_replica.topic.id));
        for new_replica in registered {
            state.yield_if_due().await;
            // Read the image again, because the topic may have been deleted while this pass waited.
            let image = self.metadata.image();
            let topic = new_replica.topic.id;
            self.release_elected_copy(&new_replica);
            if state.startup_directories.contains(&new_replica.spec.dir) {
                state.open_queue.add(new_replica, &self.hosts.own_host().borrow());
            } else if !new_replica.is_assigned_in(&image, self.config.node) {
                self.closed_directories.borrow_mut().push(new_replica.spec.dir);
            } else if self.create_replica(new_replica, None).is_err_and(|error| error.is_transient()) {
                state.failed_to_open.insert(topic);
            }
        }
    }

    /// Removes and reconfigures replicas to match `image`, and returns the replicas that must be started.
    async fn reconcile_with_image(
        &self,
        image: &Arc<MetaImage>,
        state: &mut ReconcileState,
    ) -> Vec<NewReplica> {
        let mut changed = std::mem::take(&mut state.retries);
        changed.extend(image.topics_changed_since(&state.image));
        if !image.has_same_broker_overrides(&state.image) {
            changed.extend(state.topics.keys());
        }
        if state.is_current {
            state.unlabelled.extend(changed.iter().copied());
        }
        state.image = Arc::clone(image);
        for id in changed.iter().filter(|id| image.topic_by_id(**id).is_none()) {
            if let Some(topic) = state.topics.remove(id) {
                self.remove_topic(&topic, state).await;
            }
        }
        if self.shard == 0 && state.is_current {
            self.set_metadata_group_target(image);
        }
        let mut topics: Vec<&Arc<Topic>> = changed.iter().filter_map(|id| image.topic_by_id(*id)).collect();
        topics.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        let mut missing = Vec::new();
        for topic in topics {
            if let Some(previous) = state.topics.get(&topic.id).filter(|_| state.is_current) {
                self.remove_departed_replicas(previous, topic);
            }
            missing.extend(self.reconcile_topic(image, topic, state));
            state.topics.insert(topic.id, Arc::clone(topic));
        }
        missing
    }

    /// Removes the replicas that were opened because of a stale image and that `image` does not assign to
    /// this node.
    fn remove_unassigned_replicas(&self, image: &MetaImage) {
        let own_id = self.config.node;
        let mut host = self.hosts.own_host().borrow_mut();
        let mut unassigned: BTreeMap<TopicId, Vec<PartitionKey>> = BTreeMap::new();
        for key in host.partition_keys().filter(|key| *key != PartitionKey::META) {
            let member = image.assignment(key).and_then(|assignment| assignment.member(own_id));
            let generation = host.replica(key).map(|replica| replica.member_id().generation);
            if member.map(|member| member.generation) != generation {
                unassigned.entry(key.topic).or_default().push(key);
            }
        }
        for (topic, keys) in unassigned {
            self.remove_replicas(&mut host, keys, image.topic_by_id(topic).map_or("", |topic| &topic.name));
        }
    }

    /// Sets the target members of the metadata group from `image`.
    fn set_metadata_group_target(&self, image: &MetaImage) {
        let target = image.target_quorum(&self.config.voters);
        let to_target_member = |(member, is_voter): (chronik_metadata::Member, bool)| TargetMember {
            id: to_member_id(&member),
            is_voter,
        };
        let target = target.into_iter().map(to_target_member).collect();
        self.hosts.own_host().borrow_mut().set_target_members(PartitionKey::META, target);
    }

    /// Removes the replicas of a topic that have moved off this node or have been replaced by a new
    /// generation.
    fn remove_departed_replicas(&self, before: &Topic, now: &Topic) {
        let own_id = self.config.node;
        let has_departed = |(key, assignment): &(PartitionKey, &Assignment)| {
            let current_member = now.partition(key.partition).and_then(|now| now.member(own_id));
            current_member.map(to_member_id) != assignment.member(own_id).map(to_member_id)
        };
        let departed = self.local_partitions(before).filter(has_departed).map(|(key, _)| key);
        self.remove_replicas(&mut self.hosts.own_host().borrow_mut(), departed, &now.name);
    }

    /// Closes replicas of one topic and queues their directories for `unused_data`.
    fn remove_replicas(&self, host: &mut Host, keys: impl IntoIterator<Item = PartitionKey>, topic: &str) {
        let node = self.config.node;
        for key in keys {
            self.coordinators.remove_partition(key);
            // The timeline could not name a deleted topic when the host reports the end of this leadership.
            if let Some(timeline) = &self.config.timeline
                && let Some(replica) = host.replica(key).filter(|replica| replica.is_leader())
                && self.metadata.image().assignment(key).is_none()
            {
                let change =
                    LeaderChange { key, leader: None, epoch: replica.leader_epoch(), isr: Vec::new() };
                timeline.record_leader_replica_removal(self.runtime.now_us(), node, topic, change);
            }
            // `close_replica` returns no directory for a replica that was never created.
            self.closed_directories.borrow_mut().extend(host.close_replica(key));
        }
    }

    /// Updates the settings and target members of the topic's replicas on this shard, and returns the
    /// replicas that are missing. While the image is stale, it returns only replicas whose directory existed
    /// at startup, and removes none.
    fn reconcile_topic(
        &self,
        image: &MetaImage,
        topic: &Arc<Topic>,
        state: &mut ReconcileState,
    ) -> Vec<NewReplica> {
        let mut missing = Vec::new();
        let node_config = &self.config;
        let config = image.effective_topic_config(topic, node_config.node, &node_config.broker_config);
        let settings = topic_settings(&config, &node_config.settings(image));
        let mut log = log_config(&config, node_config.ages_from_ms);
        log.retention_pause = image.retention_pause();
        log.is_retention_on_request = node_config.is_default_retention_on_request
            && image
                .resolve_topic_config(topic, "retention.ms", node_config.node, &node_config.broker_config)
                .is_some_and(|retention| !retention.is_set());
        let log = Arc::new(log);
        let directory = self.membership.directory();
        let mut host = self.hosts.own_host().borrow_mut();
        for (key, assignment) in self.local_partitions(topic) {
            let Some(member) = assignment.member(node_config.node) else { continue };
            let open_generation = host.replica(key).map(|replica| replica.member_id().generation);
            let fence = self.fence_for(assignment, member, state.is_current);
            let settings = TopicSettings { vacancies: assignment.vacancies().count(), ..settings.clone() };
            if open_generation == Some(member.generation) {
                if let Some(fence) = fence {
                    host.set_fence(key, fence);
                }
                host.set_topic_settings(key, settings);
                host.set_log_config(key, Arc::clone(&log));
                if state.is_current {
                    host.set_target_members(key, target_members(assignment));
                    if assignment.is_reassigning() {
                        host.request_completion_report(key);
                    }
                }
                continue;
            }
            let dir = directory_name(key, member.generation);
            if !state.is_current && (open_generation.is_some() || !state.startup_directories.contains(&dir)) {
                state.deferred.insert(topic.id);
                continue;
            }
            if open_generation.is_some() {
                self.remove_replicas(&mut host, [key], &topic.name);
            }
            let spec = ReplicaSpec {
                key,
                voters: assignment.initial_members.clone(),
                generation: member.generation,
                successor: None,
                // A replica that was assigned to a different disk has lost its votes and acknowledgements, so
                // it must not vote.
                voter_status: Some(if directory == Some(member.directory) {
                    VoterStatus::Voter
                } else {
                    VoterStatus::Learner
                }),
                designated: assignment.designated,
                dir,
                log: Arc::clone(&log),
                settings,
                state_machine: None,
            };
            let target = state.is_current.then(|| target_members(assignment));
            missing.push(NewReplica { topic: Arc::clone(topic), spec, target, fence });
        }
        missing
    }

    async fn remove_topic(&self, topic: &Topic, state: &mut ReconcileState) {
        for (key, _) in self.local_partitions(topic) {
            state.yield_if_due().await;
            self.remove_replicas(&mut self.hosts.own_host().borrow_mut(), [key], &topic.name);
        }
        self.view.with(|view| {
            for partition in 0..topic.partitions.len() {
                view.remove_partition(PartitionKey::new(topic.id, PartitionIndex(partition as i32)));
            }
        });
    }

    /// Returns the partitions of `topic` that are assigned to this node and belong to this shard.
    fn local_partitions<'a>(
        &'a self,
        topic: &'a Topic,
    ) -> impl Iterator<Item = (PartitionKey, &'a Assignment)> {
        let config = &self.config;
        topic.keyed_partitions().filter(move |(key, assignment)| {
            assignment.replicas.contains(&config.node) && Hosts::shard_of(*key, config.shards) == self.shard
        })
    }
}

fn to_member_id(member: &chronik_metadata::Member) -> MemberId {
    MemberId { node: member.node, generation: member.generation }
}

/// Returns the target members of a partition's Raft group, all of which are voters.
fn target_members(assignment: &Assignment) -> Vec<TargetMember> {
    assignment
        .target_members()
        .map(|member| TargetMember { id: to_member_id(member), is_voter: true })
        .collect()
}
