//! The partitions that a consumer fetches, kept between its requests so that a fetch costs only what has changed.
//!
//! A partition is *quiet* if the previous request found the consumer at the end of its log, and nothing has changed
//! since: neither the fetch parameters, nor the replica, nor any status of its group, nor the [`Basis`]. A request
//! does not visit the quiet partitions. It only requests fresh statuses from their witnesses, which are few
//! however many partitions there are (see `gate` in `chronik_replica`). All other partitions are *pending*.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::task::Poll;

use chronik_metadata::MetaImage;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{Role, StatusBoard, Watch, Witnesses};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, PartitionData};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use super::backlogs::Backlogs;
use super::ignored_redirects::IgnoredRedirects;
use super::partition_state::{PartitionFetch, PartitionId};
use super::replica_steps::{ReadOptions, ReadPermit, Watermarks};
use crate::limits;
use crate::state::authentication::state::AuthenticationState;
use crate::state::runtime::LocalFuture;

/// What the admission of a partition depends on, apart from its replica and its fetch parameters.
pub(crate) struct Basis {
    /// The metadata with the topics and their configuration.
    pub(crate) image: Weak<MetaImage>,
    /// The metadata with the ACLs, or an empty reference if the client is not subject to them.
    pub(crate) acl_image: Weak<MetaImage>,
    /// Identifies the connection, and thereby the principal and the host.
    pub(crate) client: Weak<AuthenticationState>,
    pub(crate) options: ReadOptions,
}

impl PartialEq for Basis {
    fn eq(&self, other: &Basis) -> bool {
        self.image.ptr_eq(&other.image)
            && self.acl_image.ptr_eq(&other.acl_image)
            && self.client.ptr_eq(&other.client)
            && self.options == other.options
    }
}

struct Entry {
    request: FetchPartition,
    /// The position in the order of the response, in which the partitions also consume `max_bytes`.
    rank: u64,
    /// The key under which the partition is watched, once it has been found in the metadata.
    key: Option<PartitionKey>,
    /// The offsets that were last sent to the client. `None` after an error or a redirect.
    last_sent: Option<Watermarks>,
    redirects: IgnoredRedirects,
}

struct QuietPartition {
    id: PartitionId,
    permit: ReadPermit,
    /// `None` if the topic's read consistency needs no confirmation.
    witnesses: Option<Witnesses>,
}

/// How many quiet partitions there are of each kind, for the counters.
#[derive(Clone, Copy, Default)]
pub(crate) struct QuietCounts {
    pub(crate) led: usize,
    pub(crate) followed: usize,
    pub(crate) gated: usize,
}

/// A long poll in flight at a node that serves partitions for a client of the pinned address.
pub(crate) struct ForwardedPoll {
    pub(crate) request: FetchRequest,
    pub(crate) response: LocalFuture<Option<FetchResponse>>,
}

/// What makes a waiting fetch check its partitions again.
pub(crate) enum Event {
    Changed(Vec<PartitionKey>),
    /// The poll at this node has returned a response, or has failed.
    PollEnded(NodeId, Option<FetchResponse>),
}

/// The partitions of a fetch session, or of the last sessionless fetch on a connection. The handler limits their
/// number.
pub(crate) struct Subscription {
    entries: HashMap<PartitionId, Entry>,
    /// The pending partitions that the current request has not taken yet.
    pending: HashSet<PartitionId>,
    quiet: BTreeMap<PartitionKey, QuietPartition>,
    /// The number of quiet partitions that each set of witnesses confirms.
    witnesses: BTreeMap<Witnesses, usize>,
    quiet_led_count: usize,
    next_rank: u64,
    /// The length of the longest topic name that a request has listed.
    name_bytes_max: usize,
    has_consumed: bool,
    basis: Option<Basis>,
    watch: Watch,
    pub(crate) backlogs: Backlogs,
    /// A poll cannot be cancelled, so the next request continues it. Otherwise a busy local partition would leave one
    /// behind with every request.
    pub(crate) forwarded_polls: BTreeMap<NodeId, ForwardedPoll>,
}

impl Subscription {
    pub(crate) fn new(board: &Arc<StatusBoard>) -> Subscription {
        Subscription {
            entries: HashMap::new(),
            pending: HashSet::new(),
            quiet: BTreeMap::new(),
            witnesses: BTreeMap::new(),
            quiet_led_count: 0,
            next_rank: 0,
            name_bytes_max: 0,
            has_consumed: false,
            basis: None,
            watch: Watch::new(board),
            backlogs: Backlogs::default(),
            forwarded_polls: BTreeMap::new(),
        }
    }

    /// Returns the number of partitions.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns an estimate of the memory in use. The maps keep their capacity when partitions are forgotten.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.len().max(self.entries.capacity() / 2)
            * (limits::FETCH_SESSION_PARTITION_BYTES + self.name_bytes_max)
            + self.backlogs.memory_bytes()
    }

    /// Whether the client has advanced a fetch offset, which shows that it reads its responses.
    pub(crate) fn has_consumed(&self) -> bool {
        self.has_consumed
    }

    /// Returns all partitions, in response order.
    pub(crate) fn partitions(&self) -> Vec<(&TopicNameOrId, i32)> {
        let mut entries: Vec<_> = self.entries.iter().collect();
        entries.sort_unstable_by_key(|(_, entry)| entry.rank);
        entries.into_iter().map(|((topic, partition), _)| (&**topic, *partition)).collect()
    }

    /// Applies an incremental request, which lists the partitions to forget and those that are new or changed.
    pub(crate) fn update(&mut self, request: &FetchRequest, by_id: bool) {
        for forgotten in &request.forgotten_topics_data {
            let topic = Rc::new(TopicNameOrId::new(by_id, &forgotten.topic, forgotten.topic_id));
            forgotten.partitions.iter().for_each(|partition| self.remove(&(Rc::clone(&topic), *partition)));
        }
        self.add_requested(request, by_id, 0);
    }

    /// Applies a full request, which lists all partitions in their order.
    pub(crate) fn replace(&mut self, request: &FetchRequest, by_id: bool) {
        let first_rank = self.next_rank;
        self.add_requested(request, by_id, first_rank);
        if self.entries.len() as u64 > self.next_rank - first_rank {
            let unlisted = self.entries.iter().filter(|(_, entry)| entry.rank < first_rank);
            unlisted.map(|(id, _)| id.clone()).collect::<Vec<_>>().iter().for_each(|id| self.remove(id));
        }
    }

    /// Adds or updates the partitions that a request lists, and moves those with a rank below `min_rank` to the end.
    /// If a partition is listed twice, the parameters of its last entry apply.
    fn add_requested(&mut self, request: &FetchRequest, by_id: bool, min_rank: u64) {
        for topic in &request.topics {
            let name = Rc::new(TopicNameOrId::new(by_id, &topic.topic, topic.topic_id));
            self.name_bytes_max = self.name_bytes_max.max(topic.topic.len());
            for requested in &topic.partitions {
                let id = (Rc::clone(&name), requested.partition);
                let Some(entry) = self.entries.get_mut(&id) else {
                    let entry = Entry {
                        request: requested.clone(),
                        rank: self.next_rank,
                        key: None,
                        last_sent: None,
                        redirects: IgnoredRedirects::default(),
                    };
                    self.next_rank += 1;
                    self.entries.insert(id.clone(), entry);
                    self.pending.insert(id);
                    continue;
                };
                if entry.rank < min_rank {
                    entry.rank = self.next_rank;
                    self.next_rank += 1;
                }
                if entry.request != *requested {
                    self.has_consumed |= requested.fetch_offset > entry.request.fetch_offset;
                    entry.request = requested.clone();
                    entry.key.into_iter().for_each(|key| self.end_quiet(key));
                }
            }
        }
    }

    fn remove(&mut self, id: &PartitionId) {
        if let Some(key) = self.entries.remove(id).and_then(|entry| entry.key) {
            self.unwatch(key);
        }
        self.pending.remove(id);
    }

    /// Makes all partitions pending unless the basis is that of the previous request.
    pub(crate) fn set_basis(&mut self, basis: Basis) {
        if self.basis.as_ref() != Some(&basis) && !is_injected(Mutant::SessionIgnoresMetadata) {
            self.revisit_all();
        }
        self.basis = Some(basis);
    }

    /// Has every partition admitted again.
    pub(crate) fn revisit_all(&mut self) {
        self.end_quiet_where(|_| true);
        self.backlogs.clear();
    }

    /// Hands the partitions whose reads continue to the current request, ready to be read. Returns none if the other
    /// partitions have been left out for long enough.
    pub(crate) fn take_continuing(&mut self, max_wait_ms: u64, now_ms: u64) -> Vec<PartitionFetch> {
        let Subscription { backlogs, entries, pending, .. } = self;
        let offset_of = |id: &PartitionId| {
            entries.get(id).filter(|_| pending.contains(id)).map(|entry| Offset(entry.request.fetch_offset))
        };
        let admitted = backlogs.admitted(offset_of, now_ms);
        if admitted.is_empty()
            || (admitted.len() < entries.len() && !backlogs.may_leave_out(max_wait_ms, now_ms))
        {
            return Vec::new();
        }
        let take = |(id, permit)| {
            self.pending.remove(&id);
            let mut part = self.start_fetch(id)?;
            part.resume(permit);
            Some(part)
        };
        admitted.into_iter().filter_map(take).collect()
    }

    /// Discards the results of continuing partitions, and makes them pending again.
    pub(crate) fn put_back(&mut self, partitions: Vec<PartitionFetch>) {
        self.pending.extend(partitions.iter().map(PartitionFetch::id));
    }

    /// Makes the quiet partitions pending whose witnesses, or `None` if they need none, match `selects`.
    pub(crate) fn end_quiet_where(&mut self, selects: impl Fn(Option<&Witnesses>) -> bool) {
        let selected = self.quiet.iter().filter(|(_, quiet)| selects(quiet.witnesses.as_ref()));
        selected.map(|(key, _)| *key).collect::<Vec<_>>().into_iter().for_each(|key| self.end_quiet(key));
    }

    /// Makes a partition pending if it is quiet.
    pub(crate) fn end_quiet(&mut self, key: PartitionKey) {
        if let Some(quiet) = self.remove_quiet(key) {
            self.pending.insert(quiet.id);
        }
    }

    /// Hands the pending partitions to the current request, which must return each with [`finish`](Self::finish).
    pub(crate) fn take_pending(&mut self) -> Vec<PartitionFetch> {
        std::mem::take(&mut self.pending).into_iter().filter_map(|id| self.start_fetch(id)).collect()
    }

    /// Hands a quiet partition to the current request, ready to be read. The request must have confirmed it.
    pub(crate) fn take_quiet(&mut self, key: PartitionKey) -> Option<PartitionFetch> {
        let quiet = self.remove_quiet(key)?;
        let mut part = self.start_fetch(quiet.id)?;
        part.resume(quiet.permit);
        Some(part)
    }

    /// Watches a partition for changes. This must precede its admission, so that no change is missed.
    pub(crate) fn watch(&mut self, part: &PartitionFetch, key: PartitionKey) {
        let Some(entry) = self.entries.get_mut(&part.id()) else {
            return;
        };
        if let Some(previous) = entry.key.replace(key).filter(|previous| *previous != key) {
            self.unwatch(previous);
        }
        self.watch.add(key);
    }

    /// Whether the consumer has ignored so many redirects of this partition that the leader should serve it.
    pub(crate) fn ignores_redirects(&self, part: &PartitionFetch, now_ms: u64) -> bool {
        let entry = self.entries.get(&part.id());
        entry.is_some_and(|entry| entry.redirects.should_serve(now_ms))
    }

    pub(crate) fn changes(&self) -> &Watch {
        &self.watch
    }

    /// Waits until local partitions change or a forwarded poll ends.
    pub(crate) async fn next_event(&mut self) -> Event {
        let ended = poll_fn(|task| {
            let mut polls = self.forwarded_polls.iter_mut();
            let ready = polls.find_map(|(node, poll)| match poll.response.as_mut().poll(task) {
                Poll::Ready(response) => Some((*node, response)),
                Poll::Pending => None,
            });
            ready.map_or(Poll::Pending, Poll::Ready)
        });
        tokio::select! {
            biased;
            changed = self.watch.wait_for_changes() => Event::Changed(changed),
            (node, response) = ended => {
                self.forwarded_polls.remove(&node);
                Event::PollEnded(node, response)
            }
        }
    }

    /// Returns the distinct witnesses of the quiet partitions.
    pub(crate) fn witnesses(&self) -> impl Iterator<Item = &Witnesses> {
        self.witnesses.keys()
    }

    pub(crate) fn quiet_counts(&self) -> QuietCounts {
        let led = self.quiet_led_count;
        QuietCounts { led, followed: self.quiet.len() - led, gated: self.witnesses.values().sum() }
    }

    /// Returns the quiet partitions with their unchanged results, in key order.
    pub(crate) fn quiet_results(&self, options: &ReadOptions) -> impl Iterator<Item = PartitionFetch> {
        self.quiet.values().filter_map(|quiet| {
            let entry = self.entries.get(&quiet.id)?;
            let mut part = PartitionFetch::new(Rc::clone(&quiet.id.0), entry.request.clone(), entry.rank);
            part.resume(quiet.permit);
            part.result = entry.last_sent?.to_data(quiet.id.1, options);
            Some(part)
        })
    }

    /// Records the result of a partition as sent, and returns whether it differs from what the client knows.
    ///
    /// A partition with records moves to the end of the order, so that no other one starves. This also applies when
    /// the response was not full: a batch that exceeds the remaining space is only returned once its partition comes
    /// first.
    pub(crate) fn finish(&mut self, part: &PartitionFetch, board: &StatusBoard, now_ms: u64) -> bool {
        let id = part.id();
        let Some(entry) = self.entries.get_mut(&id) else { return true };
        let PartitionData { error_code, preferred_read_replica, diverging_epoch, records, .. } = &part.result;
        let is_served = *error_code == ErrorCode::NONE && *preferred_read_replica < 0;
        let sent = is_served.then(|| Watermarks::of(&part.result));
        let is_known = std::mem::replace(&mut entry.last_sent, sent) == sent;
        if *preferred_read_replica >= 0 {
            entry.redirects.record_redirect(now_ms);
        }
        if !records.is_empty() {
            entry.rank = self.next_rank;
            self.next_rank += 1;
        }
        if !part.quiet_permit().is_some_and(|permit| self.try_begin_quiet(&id, permit, board)) {
            self.pending.insert(id);
        }
        !(is_served && is_known && records.is_empty() && diverging_epoch.end_offset < 0)
    }

    fn try_begin_quiet(&mut self, id: &PartitionId, permit: ReadPermit, board: &StatusBoard) -> bool {
        let key = permit.target.key;
        let witnesses = if permit.needs_confirmation() { board.witnesses(key) } else { None };
        // A session can list a partition twice: by the name and by the id of its topic.
        if (permit.needs_confirmation() && witnesses.is_none()) || self.quiet.contains_key(&key) {
            return false;
        }
        if let Some(witnesses) = &witnesses {
            *self.witnesses.entry(witnesses.clone()).or_default() += 1;
        }
        self.quiet_led_count += usize::from(permit.role == Role::Leader);
        self.quiet.insert(key, QuietPartition { id: id.clone(), permit, witnesses });
        true
    }

    fn remove_quiet(&mut self, key: PartitionKey) -> Option<QuietPartition> {
        let quiet = self.quiet.remove(&key)?;
        self.quiet_led_count -= usize::from(quiet.permit.role == Role::Leader);
        if let Some(witnesses) = &quiet.witnesses
            && let Some(count) = self.witnesses.get_mut(witnesses)
        {
            *count -= 1;
            if *count == 0 {
                self.witnesses.remove(witnesses);
            }
        }
        Some(quiet)
    }

    fn unwatch(&mut self, key: PartitionKey) {
        self.end_quiet(key);
        self.watch.remove(key);
    }

    fn start_fetch(&self, id: PartitionId) -> Option<PartitionFetch> {
        let entry = self.entries.get(&id)?;
        Some(PartitionFetch::new(id.0, entry.request.clone(), entry.rank))
    }
}
