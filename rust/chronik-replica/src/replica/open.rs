//! Starts a replica from its opened log: restores the newest snapshot and starts Raft at that snapshot's
//! index.

use std::sync::Arc;

use chronik_log::{Index, PartitionLog};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::PartitionKey;
use raft::{Config, RawNode, ReadOnlyOption};

use super::Replica;
use super::appends::Appends;
use super::controls::PendingControls;
use super::divergence::Divergence;
use super::hibernation::Hibernation;
use super::incoming_snapshot::IncomingSnapshot;
use super::leader::Followers;
use super::persist::PendingReadies;
use super::prefix_transfer::PrefixTransfer;
use super::raft_member::{MemberSpec, RaftMember};
use super::read_index::ReadIndexExchange;
use super::reassignment::Reassignment;
use super::role::Leadership;
use super::segments::{self, LastIndexSample};
use super::snapshots;
use crate::checksum::LogChecksum;
use crate::config::{ReplicaSpec, VoterStatus};
use crate::counters::ReplicaCounters;
use crate::error::ReplicaError;
use crate::ids::{MemberId, raft_id};
use crate::limits;
use crate::members::Members;
use crate::memory::MemoryUse;
use crate::producers::AppliedProducers;
use crate::shared::{Environment, WorkQueues};
use crate::snapshot::{ReplicatedState, RestoreError};
use crate::storage::{LogStorage, term_of};

impl Replica {
    /// Creates the replica for `spec` on an opened log. The designated leader and a sole voter campaign
    /// immediately.
    pub(crate) fn open(
        spec: ReplicaSpec,
        opened: Result<PartitionLog, ReplicaError>,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<Replica, ReplicaError> {
        validate_spec(&spec, env)?;
        let key = spec.key;
        let log_error = |source| ReplicaError::Log { key, source };
        record_recovery_counters(&opened, &env.counters);
        let mut log = opened?;
        // The settings may have changed while the log was being opened.
        log.set_config(env.config.sync.apply_to_log_config(spec.log)).map_err(log_error)?;
        let mut state = ReplicatedState { state_machine: spec.state_machine, ..ReplicatedState::default() };
        let mut members = Members::from_voters(spec.voters.iter().copied().map(MemberId::initial));
        let mut applied = Index::ZERO;
        let mut checksum = LogChecksum::empty();
        if let Some(stored) = log.newest_snapshot().map_err(log_error)? {
            let restored =
                state.restore(stored.state_machine).map_err(|error| convert_restore_error(key, error))?;
            checksum = LogChecksum::from_snapshot(stored.index, restored);
            members = Members::decode(stored.conf_state)
                .map_err(|source| ReplicaError::Snapshot { key, source })?;
            applied = stored.index;
            log.set_write_times(&state.write_times);
            // The log start offset is written without a sync, so a crash may have reverted it. The entry that
            // moved it precedes the snapshot and is not replayed, so restore the offset from the snapshot.
            log.set_log_start(stored.log_start).map_err(log_error)?;
        }
        if is_injected(Mutant::ProducersNotReplayed) && state.state_machine.is_none() {
            applied = applied.max(log.hard_state().commit);
            state.producers = AppliedProducers::all_expired();
        }
        let applied_term = term_of(&log, applied).map_err(log_error)?;
        let high_watermark = log.offset_after_index(applied).map_err(log_error)?;
        let node = env.config.node;
        let successor = spec.successor.map(|generation| raft_id(MemberId { node, generation }));
        let configured_id = raft_id(MemberId { node, generation: spec.generation });
        // If the group has admitted this disk as the replacement for a lost one, the replica runs under the
        // new Raft id from `spec.successor` instead of the configured one.
        let admitted_id =
            successor.filter(|successor| *successor != configured_id && members.contains(*successor));
        let voter_status = if admitted_id.is_some() { Some(VoterStatus::Voter) } else { spec.voter_status };
        let storage = LogStorage::new(log, members, Arc::clone(&env.read_budget));
        let raw = start_raft(storage, admitted_id.unwrap_or(configured_id), applied, env)
            .map_err(|error| ReplicaError::InvalidSpec { key, reason: error.to_string() })?;
        let has_state_machine = state.state_machine.is_some();
        let member = MemberSpec {
            key,
            node,
            successor,
            voter_status,
            applied,
            applied_term,
            checksum,
            has_state_machine,
        };
        let mut member = RaftMember::new(member, raw, env);
        let mut replica = Replica {
            producer_memory: env.config.memory.charge(MemoryUse::Producers, state.producer_bytes()),
            state,
            high_watermark,
            settings: spec.settings,
            dir: spec.dir,
            is_designated_leader: spec.designated == node && spec.generation == 0,
            last_leadership: Leadership::at_start(&member),
            readies: PendingReadies::default(),
            appends: Appends::default(),
            read_index: ReadIndexExchange::new(env.config.round_trip_timeout_ms()),
            followers: Followers::default(),
            reassignment: Reassignment::default(),
            controls: PendingControls::default(),
            prefix_transfer: PrefixTransfer::default(),
            incoming_snapshot: IncomingSnapshot::default(),
            last_index_sample: LastIndexSample::at_open(&mut member, env),
            divergence: Divergence::default(),
            pending_rebuild: None,
            published: None,
            unwritten_log_start: None,
            hibernation: Hibernation::default(),
            member,
        };
        env.counters.replicas_opened.increment();
        queues.awake.insert(key);
        replica.request_compaction_job(queues);
        segments::request_segment_job(&replica.member, queues);
        snapshots::resume_segment_deletion(&mut replica.member, env, queues).map_err(log_error)?;
        replica.readies.sync_recovered_state(&mut replica.member, env, queues).map_err(log_error)?;
        if replica.is_designated_leader || replica.member.is_sole_voter() {
            replica.member.campaign(env, queues);
        }
        replica.member.mark_dirty(queues);
        Ok(replica)
    }
}

fn record_recovery_counters(opened: &Result<PartitionLog, ReplicaError>, counters: &ReplicaCounters) {
    match opened {
        Ok(log) => {
            let recovery = log.recovery_report();
            counters.torn_tails_cut.add(u64::from(recovery.truncated_bytes > 0));
            counters.segments_unread.add(u64::from(recovery.skipped_segments));
            counters.index_files_refused.add(u64::from(recovery.rejected_index_files));
        }
        Err(error) if error.is_corruption() => counters.damage_refusals.increment(),
        _ => {}
    }
}

fn validate_spec(spec: &ReplicaSpec, env: &Environment) -> Result<(), ReplicaError> {
    let node = env.config.node;
    let mut sorted = spec.voters.clone();
    sorted.sort_unstable();
    sorted.dedup();
    let reason = if spec.voters.len() > limits::RAFT_MEMBERS_MAX {
        format!("{} voters exceed the limit of {}", spec.voters.len(), limits::RAFT_MEMBERS_MAX)
    } else if sorted.len() != spec.voters.len() {
        "a voter is listed twice".to_owned()
    } else if spec.voters.iter().any(|voter| voter.0 < 0) {
        "a voter has a negative id".to_owned()
    } else if spec.generation == 0 && !spec.voters.contains(&node) {
        format!("node {node} is not among its voters")
    } else {
        return Ok(());
    };
    Err(ReplicaError::InvalidSpec { key: spec.key, reason })
}

fn start_raft(
    store: LogStorage,
    own_id: u64,
    applied: Index,
    env: &Environment,
) -> raft::Result<RawNode<LogStorage>> {
    let mut config = Config {
        id: own_id,
        election_tick: env.config.election_ticks,
        heartbeat_tick: env.config.heartbeat_ticks,
        applied: applied.0,
        max_size_per_msg: limits::APPEND_MESSAGE_BYTES_MAX,
        max_inflight_msgs: limits::APPEND_MESSAGES_IN_FLIGHT_MAX,
        max_committed_size_per_ready: limits::COMMITTED_BYTES_PER_READY_MAX
            .min(limits::APPEND_MESSAGE_BYTES_MAX.max(env.config.catch_up_bytes_max as u64)),
        check_quorum: true,
        pre_vote: true,
        batch_append: true,
        skip_bcast_commit: false,
        read_only_option: ReadOnlyOption::Safe,
        ..Config::default()
    };
    if is_injected(Mutant::LeaseReads) {
        config.read_only_option = ReadOnlyOption::LeaseBased;
    }
    let mut raw = RawNode::new(&config, store, &env.logger)?;
    // Raft allocates 2 KB per peer for its window of in-flight messages. Free them, because a node may host
    // many idle groups.
    raw.raft.maybe_free_inflight_buffers();
    Ok(raw)
}

pub(super) fn convert_restore_error(key: PartitionKey, error: RestoreError) -> ReplicaError {
    match error {
        RestoreError::Decode(source) => ReplicaError::Snapshot { key, source },
        RestoreError::StateMachine(source) => ReplicaError::StateMachine { key, source },
    }
}
