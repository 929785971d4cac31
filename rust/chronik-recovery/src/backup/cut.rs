//! Takes a consistent cut of a running cluster: one pinned replica of each partition. It uses no clock.
//!
//! A replica is *pinned* after it has passed its read gate. The node then keeps the replica's committed log as it is,
//! with its log start offset and compacted files. A pinned log is therefore a state that its partition really had, it
//! holds everything that was acknowledged before its request was sent, and later retention or compaction cannot affect
//! it. Logs cannot be pinned simultaneously, however, so the cut must keep them consistent with each other:
//!
//! 1. *Survey.* Every partition passes its gate once. This finds a replica that is up to date, and notes its log start
//!    offset and its leader.
//! 2. *Pause.* Every reachable node delays new transaction commits and DeleteRecords requests, and waits for the
//!    commits in flight. Produce and fetch requests continue.
//! 3. The transaction coordinators pass their gates, and their end offsets are noted.
//! 4. The group and share coordinators are pinned.
//! 5. The metadata is read, and the partitions of all user topics in it are pinned.
//! 6. The Schema Registry and the transaction coordinators are pinned.
//! 7. The nodes resume, and the metadata is read again for the backup.
//!
//! # Why the cut is consistent
//!
//! Each step begins after the previous one has ended. Whatever happened before a record that one step includes is
//! therefore in the logs of the later steps. A committed offset (4) follows the records that were consumed, the output
//! that was made from them, and the creation of their topics (5). A record (5) follows its schema (6).
//!
//! A transaction relates its partitions in both directions, so order alone cannot keep it whole. The cut is valid only
//! if no coordinator has logged the decision or the completion of a commit between steps 3 and 6, which
//! [`has_commit_since`] checks in the pinned logs. Every transaction is then in one of three states:
//!
//! - Its commit was complete before step 3. All its records and markers are in the cut.
//! - Its commit was decided before step 3 and was still incomplete in step 6. All its records are in the cut, and its
//!   producer has not begun another transaction. The restore writes the missing markers.
//! - Its commit was not decided in step 6, so the cut has no commit marker of it. The restore aborts it.
//!
//! An application deletes records after it has processed them. If the deletion were in the cut, but not the output or
//! the offset that preceded it, the records would be lost. The cut is therefore valid only if, in each partition, the log
//! start offset has not moved since the survey, or one leader has led since then and its pause lasted through step 6
//! ([`has_no_late_purge`]). Such a leader executes only the DeleteRecords requests that had arrived before step 3.
//! Retention does not depend on applications, so it may move the offset at any time.
//!
//! For transactions, the pause only makes the check likely to pass. If a pause expires or a node is unreachable, the
//! worst outcome is an invalid cut, which is taken again.
//!
//! A partition that was created after step 5 had no records in step 5, so it is backed up empty. A topic that was
//! deleted before step 7 is left out. The creation of an internal topic makes the cut invalid.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::backup::{BackupRequest, METADATA_IMAGE_FILE, ReplicaPosition};
use chronik_broker::stored::{InternalTopic, offline_coordinator};
use chronik_coordinator::transactions::{TransactionStatus, TransactionsState};
use chronik_log::{Index, LogError, PartitionLog};
use chronik_metadata::{Controller, MetaImage};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use super::nodes::{Sessions, Sources};
use crate::error::RecoveryError;
use crate::limits::{FRAME_BYTES_MAX, PAUSED_ROUNDS_MAX, SURVEY_ROUNDS_MAX};

/// The pinned replicas of a cluster.
pub(super) struct Cut {
    pub(super) metadata: Metadata,
    /// A partition of the metadata that is not listed was empty. One with an error is unavailable.
    pub(super) sources: Sources,
    /// The end offsets of the transaction coordinators in step 3. The caller must check [`has_commit_since`].
    pub(super) coordinator_ends: BTreeMap<PartitionKey, Offset>,
}

/// The metadata of a node that has passed the gate of the metadata partition.
#[derive(Clone)]
pub(super) struct Metadata {
    pub(super) image: Arc<MetaImage>,
    pub(super) position: ReplicaPosition,
}

/// Takes a cut through the nodes `contacts` and those that they name. The inner error is the reason why this cut is
/// invalid, although another one may not be.
pub(super) fn take_cut(
    sessions: &mut Sessions,
    contacts: &[NodeId],
) -> Result<Result<Cut, String>, RecoveryError> {
    sessions.begin_attempt();
    let first =
        read_metadata(sessions, contacts, None, SURVEY_ROUNDS_MAX).map_err(RecoveryError::NoMetadata)?;
    let nodes: Vec<NodeId> = first.image.brokers.keys().copied().collect();
    // Connect now, so that an unreachable node does not prolong the pause.
    let nodes = sessions.broadcast(&nodes, &BackupRequest::Ping);
    let all = replicas_of(&first.image, |_, _| true);
    let survey = sessions.pass_gates(&all, first.image.offset, false, SURVEY_ROUNDS_MAX);

    let nodes = sessions.broadcast(&nodes, &BackupRequest::Pause);
    let cut = pin_in_order(sessions, &nodes, &first, &survey);
    let paused = sessions.broadcast(&nodes, &BackupRequest::Resume);
    Ok(cut.and_then(|mut cut| {
        cut.metadata = read_metadata(sessions, &nodes, Some(&cut.metadata), SURVEY_ROUNDS_MAX)?;
        cut.sources.retain(|key, _| cut.metadata.image.assignment(*key).is_some());
        validate(&cut, &survey, &paused)?;
        let unavailable = survey.into_iter().filter(|(_, source)| source.is_err());
        cut.sources.extend(unavailable.filter(|(key, _)| cut.metadata.image.assignment(*key).is_some()));
        Ok(cut)
    }))
}

/// Runs steps 3 to 6. It skips the partitions that the survey found unavailable.
fn pin_in_order(
    sessions: &mut Sessions,
    nodes: &[NodeId],
    first: &Metadata,
    survey: &Sources,
) -> Result<Cut, String> {
    use InternalTopic::{ConsumerOffsets, Schemas, ShareGroupState, TransactionState};
    let pass = |sessions: &mut Sessions, image: &MetaImage, kinds: &[Option<InternalTopic>], pin| {
        let is_due = |key, kind| kinds.contains(&kind) && survey.get(&key).is_none_or(Result::is_ok);
        sessions.pass_gates(&replicas_of(image, is_due), image.offset, pin, PAUSED_ROUNDS_MAX)
    };
    let mut coordinator_ends = BTreeMap::new();
    for (key, source) in pass(sessions, &first.image, &[Some(TransactionState)], false) {
        let source = source.map_err(|causes| became_unavailable(&first.image, key, &causes))?;
        coordinator_ends.insert(key, source.position.high_watermark);
    }
    let mut sources = pass(sessions, &first.image, &[Some(ConsumerOffsets), Some(ShareGroupState)], true);
    let metadata = read_metadata(sessions, nodes, Some(first), PAUSED_ROUNDS_MAX)?;
    sources.extend(pass(sessions, &metadata.image, &[None], true));
    sources.extend(pass(sessions, &first.image, &[Some(Schemas), Some(TransactionState)], true));
    Ok(Cut { metadata, sources, coordinator_ends })
}

/// Checks all conditions but the one for commits. `paused` lists the nodes whose pause lasted through step 6.
fn validate(cut: &Cut, survey: &Sources, paused: &[NodeId]) -> Result<(), String> {
    let image = &cut.metadata.image;
    if let Some(key) =
        replicas_of(image, |key, kind| kind.is_some() && !survey.contains_key(&key)).keys().next()
    {
        return Err(format!("{} was created during the cut", name_of(image, *key)));
    }
    let user_partitions = replicas_of(image, |_, kind| kind.is_none());
    for (key, source) in &cut.sources {
        let pinned = source.as_ref().map_err(|causes| became_unavailable(image, *key, causes))?;
        let surveyed = survey.get(key).and_then(|source| Some(source.as_ref().ok()?.position));
        if user_partitions.contains_key(key) && !has_no_late_purge(surveyed, pinned.position, paused) {
            return Err(format!("records of {} were deleted during the cut", name_of(image, *key)));
        }
    }
    Ok(())
}

/// Whether a pinned log is certain to include no DeleteRecords request that arrived during the cut. `surveyed` is
/// `None` for a partition that was created after the survey.
fn has_no_late_purge(surveyed: Option<ReplicaPosition>, pinned: ReplicaPosition, paused: &[NodeId]) -> bool {
    let has_same_leader =
        surveyed.is_some_and(|then| (then.term, then.leader) == (pinned.term, pinned.leader));
    pinned.log_start <= surveyed.map_or(Offset::ZERO, |then| then.log_start)
        || (has_same_leader && pinned.leader.is_some_and(|leader| paused.contains(&leader)))
}

/// Whether the log of a transaction coordinator may have the decision or the completion of a commit from `since` on.
pub(super) fn has_commit_since(
    log: &PartitionLog,
    key: PartitionKey,
    since: Offset,
) -> Result<bool, LogError> {
    let compacted_up_to = log.compacted_prefix_info().map_or(Offset::ZERO, |prefix| prefix.up_to);
    if compacted_up_to.max(log.log_start()) > since {
        return Ok(true);
    }
    let mut next = since;
    while next < log.log_end() {
        let read = log.read(next, log.log_end(), FRAME_BYTES_MAX, true)?;
        if read.batches.is_empty() || read.batches.iter().any(|batch| may_have_commit(key, batch)) {
            return Ok(true);
        }
        next = read.next_offset;
    }
    Ok(false)
}

/// A later record of the same batch cannot hide a commit, because markers are written between its two records.
fn may_have_commit(key: PartitionKey, batch: &bytes::Bytes) -> bool {
    let (mut machine, state) = offline_coordinator::<TransactionsState>(key);
    let is_commit =
        |status| matches!(status, TransactionStatus::PrepareCommit | TransactionStatus::CompleteCommit);
    machine.apply(batch, Offset::ZERO, Index(1)).is_err()
        || state.read().iter().any(|(_, transaction)| is_commit(transaction.status()))
}

/// Reads the metadata from one of `nodes`, unless it is the same as `known`.
fn read_metadata(
    sessions: &mut Sessions,
    nodes: &[NodeId],
    known: Option<&Metadata>,
    rounds: usize,
) -> Result<Metadata, String> {
    let replicas = BTreeMap::from([(PartitionKey::META, nodes.to_vec())]);
    let source = sessions.pass_gates(&replicas, Offset::ZERO, true, rounds).into_values().next();
    let failed = |cause: String| format!("cannot read the current metadata ({cause})");
    let source = source.unwrap_or_else(|| Err(String::new())).map_err(failed)?;
    if let Some(known) = known.filter(|known| known.position.high_watermark == source.position.high_watermark)
    {
        return Ok(known.clone());
    }
    let files = sessions.open_files(source.node, PartitionKey::META).map_err(failed)?;
    let file = files.iter().find(|(name, _)| name == METADATA_IMAGE_FILE).map(|(_, file)| file);
    let file = file.ok_or_else(|| failed("its image is missing".to_owned()))?;
    let length = file.len().min(chronik_log::limits::SNAPSHOT_BYTES_MAX) as usize;
    let bytes = file.read_at(0, length, length).map_err(|error| failed(error.to_string()))?;
    let controller = Controller::restore(&bytes).map_err(|error| failed(error.to_string()))?;
    Ok(Metadata { image: controller.image(), position: source.position })
}

/// Returns the replicas of the partitions that `select` accepts, given their key and kind of topic.
fn replicas_of(
    image: &MetaImage,
    select: impl Fn(PartitionKey, Option<InternalTopic>) -> bool,
) -> BTreeMap<PartitionKey, Vec<NodeId>> {
    let mut replicas = BTreeMap::new();
    for topic in image.topics() {
        let kind = InternalTopic::of(topic);
        let selected = topic.keyed_partitions().filter(|(key, _)| select(*key, kind));
        replicas.extend(selected.map(|(key, assignment)| (key, assignment.replicas.clone())));
    }
    replicas
}

fn became_unavailable(image: &MetaImage, key: PartitionKey, causes: &str) -> String {
    format!("{} became unavailable during the cut ({causes})", name_of(image, key))
}

/// Returns the name of a partition of `image`, such as `orders-0`.
pub(super) fn name_of(image: &MetaImage, key: PartitionKey) -> String {
    format!("{}-{}", image.topic_by_id(key.topic).map_or("", |topic| &topic.name), key.partition)
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;
    use chronik_log::{Entry, EntryKind, MemDisk, Term};
    use chronik_wire::batch::BatchBuilder;

    use super::*;
    use crate::logs::log_config;

    fn position(term: u64, leader: i32, log_start: i64) -> ReplicaPosition {
        ReplicaPosition {
            term,
            leader: Some(NodeId(leader)),
            log_start: Offset(log_start),
            high_watermark: Offset(9),
        }
    }

    #[test]
    fn log_start_may_move_only_under_one_paused_leader() {
        let (surveyed, paused) = (Some(position(1, 1, 5)), [NodeId(1), NodeId(2)]);
        assert!(has_no_late_purge(surveyed, position(2, 3, 5), &[]));
        assert!(has_no_late_purge(surveyed, position(1, 1, 6), &paused));
        assert!(!has_no_late_purge(surveyed, position(1, 1, 6), &paused[1..]));
        assert!(!has_no_late_purge(surveyed, position(2, 2, 6), &paused));
        assert!(!has_no_late_purge(surveyed, position(3, 1, 6), &paused), "node 3 may have led term 2");
        assert!(has_no_late_purge(None, position(1, 1, 0), &[]));
        assert!(!has_no_late_purge(None, position(1, 1, 1), &paused));
    }

    /// Returns a coordinator's log with one record per status, in version 0 of Kafka's layout.
    fn coordinator_log(statuses: &[TransactionStatus]) -> PartitionLog {
        let mut log = PartitionLog::open(Arc::new(MemDisk::new()), "log", log_config(false)).unwrap();
        for (offset, status) in (0..).zip(statuses) {
            // The version, producer id, epoch and timeout precede the status. The partitions and two times follow.
            let mut value = vec![0; 16];
            value.put_i8(status.to_code());
            value.put_bytes(0, 20);
            let batch =
                BatchBuilder::new().base_offset(Offset(offset)).record(1, Some(b"\0\0\0\x01a"), Some(&value));
            log.append(&[Entry::new(
                Index(offset as u64 + 1),
                Term(1),
                EntryKind::Batch,
                batch.build().unwrap(),
            )])
            .unwrap();
        }
        log
    }

    #[test]
    fn only_a_decided_or_completed_commit_after_the_offset_counts() {
        use TransactionStatus::{CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit};
        let has_commit = |statuses: &[TransactionStatus], since| {
            has_commit_since(&coordinator_log(statuses), PartitionKey::META, Offset(since)).unwrap()
        };
        let statuses = [Ongoing, PrepareCommit, CompleteCommit, Ongoing, PrepareAbort, CompleteAbort, Empty];
        assert_eq!([0, 2, 3, 7].map(|since| has_commit(&statuses, since)), [true, true, false, false]);
        assert_eq!([1, 2].map(|since| has_commit(&statuses[..2], since)), [true, false]);
    }
}
