//! Compaction at one replica: what was decided is carried out by a job that runs elsewhere (see `host/log_tasks`), and
//! members far behind get its result.
//!
//! A replica that has to install a snapshot whose log begins compacted fetches those files first: raft sees the
//! snapshot when they are there.

use bytes::Bytes;
use chronik_log::compaction::{AbortedRecords, CompactionDone, CompactionJob, PrefixPlace};
use chronik_log::{DiskError, LogError, Snapshot};
use chronik_mutants::{Mutant, planted};
use chronik_wire::types::{NodeId, Offset};
use raft::eraftpb::{Message, MessageType};

use super::raft_member::RaftMember;
use super::room::is_disk_full;
use super::{Replica, segments, snapshots};
use crate::disk_space::DiskSpace;
use crate::limits;
use crate::message::ReplicaMessage;
use crate::shared::Shared;

/// Asks for a job if the plan in force is not carried out here.
pub(super) fn want_job(replica: &Replica, shared: &mut Shared) {
    if !replica.member.is_stopped() && !replica.state.compaction.is_carried_out(replica.log()) {
        shared.uncompacted.insert(replica.key());
    }
}

/// The job that carries out the plan in force. Not while a member fetches the files that it would replace.
pub(crate) fn take_job(replica: &mut Replica, shared: &mut Shared) -> Option<CompactionJob> {
    let member = &replica.member;
    // A member with a full disk may never finish, and must not stop compaction here.
    let is_fetched = member.snapshot_receivers().any(|node| member.space_of(node) == DiskSpace::Available);
    if member.is_stopped() || is_fetched {
        return None;
    }
    let plan = replica.state.compaction.decided()?;
    let aborted = replica.state.aborted.in_range(Offset::ZERO, plan.up_to).map(|aborted| AbortedRecords {
        producer_id: aborted.producer,
        first: aborted.first,
        last: aborted.last,
    });
    match replica.log().begin_compaction(plan, aborted) {
        Ok(job) => job,
        Err(error) => {
            segments::stop_after(replica, "cannot start compaction", &error, shared);
            None
        }
    }
}

/// The job ended. What damage it met is told to whoever reads there; what it could not write is tried again.
pub(crate) fn on_done(replica: &mut Replica, result: Result<CompactionDone, LogError>, shared: &mut Shared) {
    let member = &mut replica.member;
    if member.is_stopped() {
        return;
    }
    match result.and_then(|done| member.log_mut().finish_compaction(done)) {
        Ok(true) => {
            shared.counters.compactions.increment();
            forget_compacted_aborts(replica);
            want_job(replica, shared);
            snapshots::want_job(replica, shared);
        }
        // The log went another way meanwhile.
        Ok(false) => {}
        // The log may have dropped the file since the job began. It is checked only if the log still needs it.
        Err(LogError::Disk(DiskError::NotFound { file })) => segments::recheck(replica, &file, shared),
        Err(error) if is_disk_full(&error) => member.room.note_full(shared),
        Err(error) => segments::stop_after(replica, "background log task failed", &error, shared),
    }
}

/// Aborted transactions whose markers are compacted away are remembered for nobody: their records went with them,
/// here and wherever a snapshot of this state is installed together with this log. Or else the list would only
/// grow.
fn forget_compacted_aborts(replica: &mut Replica) {
    let gone_below = replica.log().compacted().map(|compacted| compacted.tombstones_below);
    if let Some(gone_below) = gone_below.filter(|_| !planted(Mutant::CompactedAbortsTold)) {
        replica.state.aborted.forget_below(gone_below);
    }
}

/// Answers a member that fetches the compacted prefix; with nothing if it has changed since.
///
/// # Errors
/// Why it cannot be read: the replica must stop.
pub(super) fn serve_piece(
    from: NodeId,
    place: PrefixPlace,
    member: &RaftMember,
    shared: &mut Shared,
) -> Result<(), LogError> {
    match member.log().prefix_piece(place) {
        Ok(piece) => {
            let bytes = piece.unwrap_or_default();
            shared.counters.prefix_pieces_sent.increment();
            shared.send(from, member.key(), ReplicaMessage::PrefixPiece { place, bytes });
            Ok(())
        }
        Err(error) if error.is_passing() => Ok(()),
        Err(error) => Err(error),
    }
}

/// A snapshot that waits for the compacted prefix it begins with.
#[derive(Debug)]
struct Transfer {
    from: NodeId,
    message: Message,
    wanted: PrefixPlace,
    asked_ms: u64,
    /// Times the present piece was asked for again.
    repeats: u32,
}

/// The prefix that is being fetched, if one is.
#[derive(Debug, Default)]
pub(super) struct PrefixTransfer(Option<Box<Transfer>>);

impl PrefixTransfer {
    pub(super) fn clear(&mut self) {
        self.0 = None;
    }

    /// Whether a message has to wait: a snapshot whose log begins with compacted files that are not here. Asks for
    /// them.
    ///
    /// # Errors
    /// Why they cannot be written: the replica must stop.
    pub(super) fn holds_back(
        &mut self,
        from: NodeId,
        message: &Message,
        member: &mut RaftMember,
        shared: &mut Shared,
    ) -> Result<bool, String> {
        if message.get_msg_type() != MessageType::MsgSnapshot || message.term < member.term().0 {
            return Ok(false);
        }
        let stored = Snapshot::decode(&message.get_snapshot().data).ok();
        let new = stored.filter(|stored| stored.index > member.committed());
        let Some(prefix) = new.map(|stored| stored.prefix).filter(|prefix| !prefix.is_empty()) else {
            return Ok(false);
        };
        let received = member.log_mut().receive_prefix(&prefix);
        if matches!(received, Ok(None)) {
            self.clear();
            return Ok(false);
        }
        let Some(wanted) = settle(received, member, shared)? else {
            self.clear();
            return Ok(true);
        };
        let repeats = |transfer: &Transfer| transfer.wanted == wanted && transfer.from == from;
        match self.0.take().filter(|transfer| repeats(transfer)) {
            Some(mut transfer) => {
                transfer.message = message.clone();
                self.0 = Some(transfer);
            }
            None => self.ask(from, message.clone(), (wanted, 0), member, shared),
        }
        Ok(true)
    }

    fn ask(
        &mut self,
        from: NodeId,
        message: Message,
        (wanted, repeats): (PrefixPlace, u32),
        member: &RaftMember,
        shared: &mut Shared,
    ) {
        shared.send(from, member.key(), ReplicaMessage::PrefixRequest { place: wanted });
        self.0 = Some(Box::new(Transfer { from, message, wanted, asked_ms: shared.now_ms, repeats }));
    }

    /// A piece came. With the last one the snapshot that waited for it is returned.
    ///
    /// # Errors
    /// Why it cannot be written: the replica must stop.
    pub(super) fn on_piece(
        &mut self,
        from: NodeId,
        (place, bytes): (PrefixPlace, Bytes),
        member: &mut RaftMember,
        shared: &mut Shared,
    ) -> Result<Option<Message>, String> {
        let expected = |transfer: &mut Box<Transfer>| transfer.from == from && transfer.wanted == place;
        let Some(transfer) = self.0.take_if(expected) else { return Ok(None) };
        if bytes.is_empty() {
            // The prefix was replaced: the leader sends another snapshot when it hears that this one went nowhere.
            return Ok(None);
        }
        if !member.room.has_room_for_piece(bytes.len(), shared) {
            member.room.note_full(shared);
            return Ok(None);
        }
        let received = member.log_mut().take_prefix_piece(place, bytes);
        let whole = matches!(received, Ok(None));
        if let Some(wanted) = settle(received, member, shared)? {
            self.ask(from, transfer.message, (wanted, 0), member, shared);
            return Ok(None);
        }
        Ok(whole.then_some(transfer.message))
    }

    /// Asks again for a piece that did not come, a bounded number of times: the leader may be another by now.
    pub(super) fn tick(&mut self, member: &RaftMember, shared: &mut Shared) {
        let due_ms = shared.config.round_timeout_ms();
        let due = |transfer: &mut Box<Transfer>| shared.now_ms.saturating_sub(transfer.asked_ms) >= due_ms;
        let Some(transfer) = self.0.take_if(due) else { return };
        if transfer.repeats < limits::PREFIX_REQUESTS_REPEATED_MAX {
            let Transfer { from, message, wanted, repeats, .. } = *transfer;
            self.ask(from, message, (wanted, repeats + 1), member, shared);
        }
    }
}

/// What is wanted next, if something is and the disk is not in the way.
fn settle(
    received: Result<Option<PrefixPlace>, LogError>,
    member: &mut RaftMember,
    shared: &Shared,
) -> Result<Option<PrefixPlace>, String> {
    match received {
        Ok(wanted) => {
            member.room.forget_full();
            Ok(wanted)
        }
        Err(error) if is_disk_full(&error) => {
            member.room.note_full(shared);
            Ok(None)
        }
        // What is no manifest comes from a node of another version.
        Err(LogError::Corrupt { .. }) => Ok(None),
        Err(error) => Err(format!("cannot write compacted files: {error}")),
    }
}
