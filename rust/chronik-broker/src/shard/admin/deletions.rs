//! Deletes topics, and completes the deletions that are pending (see `deletion` in `chronik_metadata`).
//!
//! 1. `StartDeletions` removes the topic from the metadata, and reserves its name.
//! 2. Each node confirms that it has closed its replicas and durably removed their directories. A node that has been removed
//!    from the cluster need not. The confirmation of a disk that has not been admitted does not count, because the replicas
//!    are on the previous disk.
//! 3. When the other nodes are no majority of any partition, the client gets its response, and `CompleteDeletions` frees the
//!    name.
//!
//! Any node can take steps 2 and 3. The controller does so for a deletion whose request has failed. A request that finds the
//! name reserved takes them too, and then repeats its command. A node with a stalled disk cannot, and asks the controller.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use chronik_metadata::removal::format_nodes_with_verb;
use chronik_metadata::{
    Action, DeleteTopics, DeletedTopic, ItemError, MetaImage, PendingDeletion, ReplyBody, TopicRef,
};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, Offset, TopicId};

use super::topics::{TopicAdmin, is_pending_deletion, timeout_error};
use crate::limits;
use crate::shard::disk_stall::await_disk_stall;
use crate::shard::errors;
use crate::shard::internal_rpc::controller::ControllerError;
use crate::state::fences::requester::Requester;

type DeletionResult = Result<DeletedTopic, ItemError>;

/// The outcome of waiting for the nodes to confirm some deletions.
#[derive(Default)]
struct Confirmation {
    /// The pending deletions that can be completed.
    complete: Vec<TopicId>,
    /// The errors of the others, by topic name.
    blocked: BTreeMap<String, ItemError>,
    /// Whether every live node has applied the deletions.
    is_on_live_nodes: bool,
}

impl TopicAdmin {
    /// Deletes each of `topics` independently, and returns the results in their order. A topic gets REQUEST_TIMED_OUT if it was
    /// deleted, but some nodes could still serve it or a live node still lists it.
    pub(crate) async fn delete(
        self: &Rc<Self>,
        requester: &Requester,
        topics: &[TopicRef],
        deadline_ms: u64,
    ) -> Vec<DeletionResult> {
        let mut results = self.deletion_rejections(topics);
        // A topic whose earlier deletion is pending needs the second attempt.
        for _attempt in 0..2 {
            let open = results.iter_mut().zip(topics).filter(|(result, _)| result.is_none());
            let (slots, requested): (Vec<_>, Vec<_>) =
                open.map(|(slot, topic)| (slot, topic.clone())).unzip();
            if requested.is_empty() {
                break;
            }
            let outcomes = match self.submit_deletion(requester, requested.clone(), deadline_ms).await {
                Ok(outcomes) => outcomes,
                Err(error) => vec![Some(Err(error)); requested.len()],
            };
            slots.into_iter().zip(outcomes).for_each(|(slot, outcome)| *slot = outcome);
        }
        results.into_iter().map(|result| result.unwrap_or_else(|| Err(not_applied_error()))).collect()
    }

    /// Rejects a topic if deletion is disabled, or the request lists the topic more than once.
    fn deletion_rejections(&self, topics: &[TopicRef]) -> Vec<Option<DeletionResult>> {
        let allowed = self.config.settings(&self.metadata.image()).delete_topics;
        let mut occurrences: HashMap<&TopicRef, usize> = HashMap::new();
        for topic in topics {
            *occurrences.entry(topic).or_default() += 1;
        }
        let check_topic = |topic: &TopicRef| {
            if !allowed {
                let message =
                    "Topic deletion is disabled. Set delete.topic.enable=true to allow it.".to_owned();
                return Some(Err(ItemError { code: ErrorCode::TOPIC_DELETION_DISABLED, message }));
            }
            let is_duplicate = occurrences.get(topic).is_some_and(|occurrences| *occurrences > 1);
            let field = if matches!(topic, TopicRef::Name(_)) { "name" } else { "id" };
            let message = || format!("Duplicate topic {field}.");
            is_duplicate.then(|| Err(ItemError { code: ErrorCode::INVALID_REQUEST, message: message() }))
        };
        topics.iter().map(check_topic).collect()
    }

    /// Returns `None` for a topic whose earlier deletion was pending, and has now been completed.
    async fn submit_deletion(
        self: &Rc<Self>,
        requester: &Requester,
        topics: Vec<TopicRef>,
        deadline_ms: u64,
    ) -> Result<Vec<Option<DeletionResult>>, ItemError> {
        let action = match self.controller.has_level(Level::V9, deadline_ms).await {
            Ok(true) => Action::StartDeletions,
            Ok(false) => Action::DeleteTopics,
            Err(error) => return Err(errors::to_item_error(&error)),
        };
        let reply = self.controller.call_for(requester, action(DeleteTopics { topics }), deadline_ms).await;
        let reply = reply.map_err(|error| errors::to_item_error(&error))?;
        let ReplyBody::TopicsDeleted(outcomes) = reply.body else {
            return Err(errors::to_item_error(&ControllerError::from_unexpected_reply(&reply.body)));
        };
        let affected = outcomes.iter().filter_map(|(topic, outcome)| match outcome {
            Ok(deleted) => Some(TopicRef::Name(deleted.name.clone())),
            Err(error) => is_pending_deletion(error).then(|| topic.clone()),
        });
        let down_ms = self.runtime.now_ms() + limits::DELETION_WAIT_MS;
        let affected: Vec<TopicRef> = affected.collect();
        let Confirmation { complete, blocked, is_on_live_nodes } = tokio::select! {
            biased;
            confirmation = self.confirm_deletions(reply.offset, &affected, down_ms, deadline_ms) => confirmation,
            () = await_disk_stall(&self.controller.disk, &*self.runtime) => {
                let deleted = outcomes.iter().filter_map(|(_, outcome)| outcome.as_ref().ok());
                self.await_controller(reply.offset, deleted.collect(), deadline_ms).await
            }
        };
        if outcomes.iter().any(|(_, outcome)| outcome.as_ref().is_err_and(is_pending_deletion)) {
            self.complete_deletions(complete, deadline_ms).await;
        } else if !complete.is_empty() {
            // The client need not wait for this commit.
            let (admin, until_ms) =
                (Rc::clone(self), self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
            self.runtime.spawn(Box::pin(async move { admin.complete_deletions(complete, until_ms).await }));
        }
        let image = self.metadata.image();
        let result = |(topic, outcome): (TopicRef, DeletionResult)| match outcome {
            Ok(deleted) => Some(match blocked.get(&deleted.name) {
                Some(error) => Err(error.clone()),
                None => is_on_live_nodes.then_some(deleted).ok_or_else(not_applied_error),
            }),
            Err(error) if !is_pending_deletion(&error) => Some(Err(error)),
            Err(_) => {
                image.pending_deletion(&topic).and_then(|(name, _)| blocked.get(name)).cloned().map(Err)
            }
        };
        Ok(outcomes.into_iter().map(result).collect())
    }

    /// Completes the deletions that reserve `names` at the metadata offset `applied`, if the live nodes are enough for that.
    /// Returns the errors of the others, by name.
    pub(super) async fn free_names(
        &self,
        applied: Offset,
        names: impl Iterator<Item = &String>,
        deadline_ms: u64,
    ) -> BTreeMap<String, ItemError> {
        let topics: Vec<TopicRef> = names.cloned().map(TopicRef::Name).collect();
        let confirmation = tokio::select! {
            biased;
            confirmation = self.confirm_deletions(applied, &topics, 0, deadline_ms) => confirmation,
            () = await_disk_stall(&self.controller.disk, &*self.runtime) => Confirmation::default(),
        };
        self.complete_deletions(confirmation.complete, deadline_ms).await;
        confirmation.blocked
    }

    /// Completes the deletions that their requests have left pending, while this node is the controller.
    pub(crate) async fn complete_deletions_forever(self: Rc<Self>) {
        let mut images = self.metadata.subscribe();
        while images.wait_for(|image| !image.deletions.is_empty()).await.is_ok() {
            self.runtime.sleep_until(self.runtime.now_ms() + limits::DELETION_RETRY_MS).await;
            let image = self.metadata.image();
            if self.controller.controller_node().await == Some(self.config.node)
                && !image.deletions.is_empty()
            {
                let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
                self.free_names(image.offset, image.deletions.keys(), deadline_ms).await;
            }
        }
    }

    /// Waits until the live nodes have applied the metadata up to `applied`, and no node can serve those of `topics` whose
    /// deletion is pending. It waits for nodes that are down only until `down_ms`, so that the client learns of them before
    /// its own timeout.
    async fn confirm_deletions(
        &self,
        applied: Offset,
        topics: &[TopicRef],
        down_ms: u64,
        deadline_ms: u64,
    ) -> Confirmation {
        if !self.controller.await_image(deadline_ms, |image| image.offset >= applied).await {
            return Confirmation::default();
        }
        let image = self.metadata.image();
        let pending: Vec<_> = topics.iter().filter_map(|topic| image.pending_deletion(topic)).collect();
        let blocking_nodes = |(name, deletion): &(&String, &PendingDeletion), missing: &BTreeSet<NodeId>| {
            // Another node may have completed the deletion meanwhile.
            let latest = self.metadata.image();
            let is_pending = latest.deletions.get(*name).is_some_and(|known| known.id == deletion.id);
            deletion.blocking_nodes(|node| is_pending && may_run_replicas((&image, &latest), missing, node))
        };
        let is_enough = |missing: &BTreeSet<NodeId>| {
            self.controller.are_all_down(missing)
                && (self.runtime.now_ms() >= down_ms
                    || pending.iter().all(|deletion| blocking_nodes(deletion, missing).is_empty()))
        };
        let nodes = image.brokers.keys().copied().collect();
        let missing = self.controller.await_nodes(nodes, (image.offset, &[]), deadline_ms, &is_enough).await;
        let mut confirmation = Confirmation {
            is_on_live_nodes: self.controller.are_all_down(&missing),
            ..Confirmation::default()
        };
        for entry @ (name, deletion) in &pending {
            match blocking_nodes(entry, &missing) {
                nodes if nodes.is_empty() => confirmation.complete.push(deletion.id),
                nodes => drop(confirmation.blocked.insert((*name).clone(), blocked_error(name, &nodes))),
            }
        }
        confirmation
    }

    /// Waits until the controller has completed the deletions that began at `applied`, without reading this node's metadata.
    async fn await_controller(
        &self,
        applied: Offset,
        mut pending: Vec<&DeletedTopic>,
        deadline_ms: u64,
    ) -> Confirmation {
        if self.metadata.image().level < Level::V9 {
            pending.clear();
        }
        while !pending.is_empty() && self.runtime.now_ms() < deadline_ms {
            self.runtime
                .sleep_until(deadline_ms.min(self.runtime.now_ms() + limits::DELETION_RETRY_MS))
                .await;
            // Ids are not used again, so this cannot delete another topic.
            let topics = pending.iter().map(|topic| TopicRef::Id(topic.id)).collect();
            let reply =
                self.controller.call(Action::StartDeletions(DeleteTopics { topics }), deadline_ms).await;
            if let Ok(ReplyBody::TopicsDeleted(outcomes)) = reply.map(|reply| reply.body) {
                let mut outcomes = outcomes.into_iter().map(|(_, outcome)| outcome);
                let is_gone = |outcome: DeletionResult| {
                    outcome.is_err_and(|error| error.code == ErrorCode::UNKNOWN_TOPIC_ID)
                };
                pending.retain(|_| !outcomes.next().is_some_and(is_gone));
            }
        }
        Confirmation {
            complete: Vec::new(),
            blocked: pending.iter().map(|topic| (topic.name.clone(), not_applied_error())).collect(),
            is_on_live_nodes: self.controller.await_topics_on_live_nodes(applied, &[], deadline_ms).await,
        }
    }

    async fn complete_deletions(&self, topics: Vec<TopicId>, deadline_ms: u64) {
        for topics in topics.chunks(chronik_metadata::limits::ITEMS_PER_COMMAND_MAX) {
            // After a failure, the controller completes them.
            let _ = self
                .controller
                .call(Action::CompleteDeletions { topics: topics.to_vec() }, deadline_ms)
                .await;
        }
    }
}

/// Whether `node` may still run replicas of a deleted topic. The images are from before and after the confirmations.
fn may_run_replicas(
    (before, after): (&MetaImage, &MetaImage),
    missing: &BTreeSet<NodeId>,
    node: NodeId,
) -> bool {
    let is_unconfirmed =
        missing.contains(&node) || before.awaits_readmission(node) || after.awaits_readmission(node);
    is_unconfirmed && after.brokers.contains_key(&node) && !is_injected(Mutant::DeletionIgnoresReplicas)
}

fn blocked_error(name: &str, nodes: &BTreeSet<NodeId>) -> ItemError {
    timeout_error(format!(
        "Topic '{name}' is marked for deletion, but {} unavailable and could still serve it. The deletion \
         completes when enough of its replicas' nodes return. If a node has lost its disk, start it on an empty one \
         and run `chronik-server repair`. If it is permanently gone, run `chronik-server remove --node-id ID` with \
         the settings of another node.",
        format_nodes_with_verb(nodes)
    ))
}

fn not_applied_error() -> ItemError {
    timeout_error(
        "The request timed out. The topic was deleted, but not every broker has applied the deletion yet.",
    )
}
