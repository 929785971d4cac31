//! Tracks the outcome of each transaction and checks which of its records a `read_committed` consumer may see
//! (rules `g1a` and `precommitted`).
//!
//! A transaction may be visible only after its commit was requested, and only if that request did not
//! definitely fail. It has definitely ended once its EndTxn request, or a later InitProducerId request with
//! the same transactional id, was acknowledged.

use foldhash::HashMap;

use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents, SuccessfulFetch};
use crate::event::Status;
use crate::operation::{Isolation, Operation, Record};
use crate::report::Rule;
use crate::text::Text;

/// Error codes after which an EndTxn request may still take effect. A coordinator that is replaced while the
/// markers are in flight cannot report the outcome, and the new coordinator completes the transaction.
const UNKNOWN_OUTCOME_ERRORS: [i16; 7] = [-1, 7, 13, 14, 15, 16, 51];

/// The index of a transaction in [`Transactions`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct TransactionId(pub(super) u32);

/// The events that determine the outcome of one transaction.
#[derive(Debug)]
pub(super) struct Transaction {
    pub(super) name: Text,
    begin: Option<EventId>,
    /// The first commit request that may have succeeded.
    pub(super) commit_attempt: Option<EventId>,
    /// The first commit request that was acknowledged.
    pub(super) commit_ack: Option<EventId>,
    /// The first abort request that may have succeeded, or commit request that definitely failed.
    abort_attempt: Option<EventId>,
    /// The first abort request that was acknowledged.
    abort_ack: Option<EventId>,
    /// The time by which the transaction had definitely ended, or `u64::MAX` if that is unknown.
    pub(super) closed_ns: u64,
    /// The EndTxn or InitProducerId event that ended the transaction.
    pub(super) closed_by: Option<EventId>,
    /// A `read_committed` fetch that returned one of the transaction's records.
    pub(super) first_read: Option<EventId>,
}

impl Transaction {
    /// Whether the transaction definitely committed, so that `read_committed` consumers must see its records.
    pub(super) fn is_known_committed(&self) -> bool {
        self.commit_ack.is_some() || self.first_read.is_some()
    }
}

/// All transactions of a history.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    by_name: HashMap<Text, TransactionId>,
    all: Vec<Transaction>,
}

impl Transactions {
    pub(super) fn new(history: &IndexedHistory<'_>) -> Self {
        let mut transactions = Self::default();
        let mut by_transactional_id: HashMap<&str, Vec<TransactionId>> = HashMap::default();
        for &id in &history.in_order {
            let event = history.event(id);
            match &event.operation {
                Operation::Begin(call) => {
                    let transaction = transactions.intern(&call.args.transaction);
                    transactions.get_mut(transaction).begin = Some(id);
                    if !call.args.transactional_id.is_empty() {
                        by_transactional_id.entry(&call.args.transactional_id).or_default().push(transaction);
                    }
                }
                Operation::End(call) => {
                    let transaction = transactions.intern(&call.args.transaction);
                    let is_outcome_unknown =
                        event.status == Status::Fail && UNKNOWN_OUTCOME_ERRORS.contains(&event.error);
                    let status = if is_outcome_unknown { Status::Info } else { event.status };
                    transactions.get_mut(transaction).on_end(
                        id,
                        call.args.commit,
                        status,
                        event.latest_effect_ns(),
                    );
                }
                Operation::Init(call) if event.is_ok() => {
                    let Some(name) = &call.args.transactional_id else { continue };
                    // InitProducerId ends all transactions that began before it. Transactions that begin
                    // later start a new list.
                    for transaction in by_transactional_id.remove(name.as_str()).unwrap_or_default() {
                        transactions.get_mut(transaction).record_closed(id, event.latest_effect_ns());
                    }
                }
                Operation::Send(call) => transactions.intern_if_present(call.args.transaction.as_ref()),
                Operation::Fetch(call) => transactions.intern_if_present(call.args.transaction.as_ref()),
                Operation::TxnOffsetCommit(call) => {
                    transactions.intern_if_present(Some(&call.args.transaction))
                }
                _ => {}
            }
        }
        transactions
    }

    fn intern_if_present(&mut self, name: Option<&Text>) {
        if let Some(name) = name {
            self.intern(name);
        }
    }

    fn intern(&mut self, name: &Text) -> TransactionId {
        if let Some(id) = self.by_name.get(name) {
            return *id;
        }
        let id = TransactionId(self.all.len() as u32);
        self.by_name.insert(name.clone(), id);
        self.all.push(Transaction {
            name: name.clone(),
            begin: None,
            commit_attempt: None,
            commit_ack: None,
            abort_attempt: None,
            abort_ack: None,
            closed_ns: u64::MAX,
            closed_by: None,
            first_read: None,
        });
        id
    }

    /// Returns the id of the transaction with this name.
    pub(super) fn find(&self, name: &Text) -> Option<TransactionId> {
        self.by_name.get(name).copied()
    }

    pub(super) fn get(&self, id: TransactionId) -> &Transaction {
        // Only `intern` creates ids, so indexing cannot panic.
        &self.all[id.0 as usize]
    }

    fn get_mut(&mut self, id: TransactionId) -> &mut Transaction {
        &mut self.all[id.0 as usize]
    }

    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    /// Checks a transactional record that a `read_committed` fetch returned. Reports an anomaly if the
    /// transaction was aborted or still open, and otherwise takes the read as proof that it committed. `send` is the
    /// first attempt to send the record.
    pub(super) fn check_read_committed_record(
        &mut self,
        findings: &mut Findings<'_, '_>,
        history: &IndexedHistory<'_>,
        partition: &PartitionEvents,
        fetch: &SuccessfulFetch<'_>,
        record: &Record,
        (id, send): (TransactionId, EventId),
    ) {
        if fetch.args.isolation != Isolation::ReadCommitted {
            return;
        }
        let transaction = self.get_mut(id);
        if transaction.is_aborted() {
            let events: Vec<EventId> =
                [Some(send), transaction.abort_attempt, Some(fetch.id)].into_iter().flatten().collect();
            findings.report(Rule::G1a, &partition.key, &events, || Explanation {
                what: format!(
                    "A read_committed fetch returned {:?} at offset {}, though transaction {:?} was aborted",
                    record.value, record.offset, transaction.name
                ),
                expected: "no records of aborted transactions".to_owned(),
            });
            return;
        }
        let commit_invoked_ns = transaction.commit_attempt.map(|commit| history.event(commit).invoked_ns);
        if commit_invoked_ns.is_none_or(|commit_invoked_ns| commit_invoked_ns > fetch.returned_ns) {
            let events: Vec<EventId> =
                [Some(send), Some(fetch.id), transaction.commit_attempt].into_iter().flatten().collect();
            findings.report(Rule::Precommitted, &partition.key, &events, || Explanation {
                what: format!(
                    "A read_committed fetch returned {:?} at offset {} while transaction {:?} was still open",
                    record.value, record.offset, transaction.name
                ),
                expected: "no records of an open transaction: the LSO stops at its first record".to_owned(),
            });
            return;
        }
        transaction.first_read.get_or_insert(fetch.id);
    }
}

impl Transaction {
    fn on_end(&mut self, id: EventId, commit: bool, status: Status, latest_effect_ns: u64) {
        match (commit, status) {
            (true, Status::Fail) => {
                self.abort_attempt.get_or_insert(id);
                return;
            }
            (false, Status::Fail) => return,
            (true, _) => {
                self.commit_attempt.get_or_insert(id);
                if status == Status::Ok {
                    self.commit_ack.get_or_insert(id);
                }
            }
            (false, _) => {
                self.abort_attempt.get_or_insert(id);
                if status == Status::Ok {
                    self.abort_ack.get_or_insert(id);
                }
            }
        }
        if status == Status::Ok {
            self.record_closed(id, latest_effect_ns);
        }
    }

    fn record_closed(&mut self, id: EventId, at_ns: u64) {
        if at_ns < self.closed_ns {
            self.closed_ns = at_ns;
            self.closed_by = Some(id);
        }
    }

    /// Whether a client ended the transaction and it definitely did not commit.
    pub(super) fn is_aborted(&self) -> bool {
        self.commit_ack.is_none()
            && (self.abort_ack.is_some() || self.commit_attempt.is_none() && self.abort_attempt.is_some())
    }
}
