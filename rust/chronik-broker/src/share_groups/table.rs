//! Where the leaders of share-partitions can be reached, and the sessions of their members: one node's, over all
//! shards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::share_fetch::ShareFetchRequest;
use chronik_wire::types::{LeaderEpoch, PartitionIndex, PartitionKey, TopicId};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use super::leader_requests::ShareLeaderRequest;
use super::sessions::{SessionPartition, SessionPlan, ShareMember, ShareSessions};

/// The way to the leader of one share-partition.
#[derive(Clone)]
pub(crate) struct ShareHandle {
    /// The epoch in which it leads.
    pub(crate) epoch: LeaderEpoch,
    /// Tells it from those that were there before it.
    pub(super) number: u64,
    pub(crate) inbox: mpsc::Sender<ShareLeaderRequest>,
    /// Changes when there may be more to be had than before.
    pub(crate) changes: watch::Receiver<u64>,
}

/// A group and a partition.
type SharePartitionKey = (Arc<str>, PartitionKey);

/// What one node has of share groups.
#[derive(Default)]
pub(crate) struct ShareTable {
    sessions: Mutex<ShareSessions>,
    handles: Mutex<BTreeMap<SharePartitionKey, ShareHandle>>,
    last_number: AtomicU64,
}

impl ShareTable {
    /// What a ShareFetch is to do in its session.
    ///
    /// # Errors
    /// What is wrong with the session, for the whole request.
    pub(crate) fn begin_fetch(
        &self,
        share_member: &ShareMember,
        request: &ShareFetchRequest,
        sessions_max: usize,
    ) -> Result<SessionPlan, ErrorCode> {
        self.sessions.lock().fetch(share_member, request, sessions_max)
    }

    /// What a ShareAcknowledge is to do in its session.
    ///
    /// # Errors
    /// What is wrong with the session, for the whole request.
    pub(crate) fn begin_acknowledge(
        &self,
        share_member: &ShareMember,
        epoch: i32,
    ) -> Result<SessionPlan, ErrorCode> {
        self.sessions.lock().acknowledge(share_member, epoch)
    }

    /// The partitions in the session of a member; none if it has no session.
    pub(crate) fn session_partitions(&self, share_member: &ShareMember) -> Vec<SessionPartition> {
        self.sessions.lock().partitions(share_member)
    }

    /// Ends a member's session: what it has may be had by others.
    pub(crate) fn close_session(&self, share_member: &ShareMember, number: Option<u64>) {
        let closed = self.sessions.lock().close(share_member, number);
        if let Some(was_last) = closed {
            self.release_records(&share_member.group, &share_member.member, was_last);
        }
    }

    /// The leader of a share-partition, if it has one here.
    pub(crate) fn handle(&self, group: &Arc<str>, key: PartitionKey) -> Option<ShareHandle> {
        self.handles.lock().get(&(group.clone(), key)).cloned()
    }

    /// The number for a leader that may come.
    pub(super) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The leader in an epoch: the one there is, or `new`, in place of one of another epoch. The second says that it is
    /// the new one.
    pub(super) fn get_or_insert_handle(
        &self,
        group: &Arc<str>,
        key: PartitionKey,
        create_handle: impl FnOnce() -> ShareHandle,
        epoch: LeaderEpoch,
    ) -> (ShareHandle, bool) {
        let mut handles = self.handles.lock();
        let share_key = (group.clone(), key);
        match handles.get(&share_key) {
            Some(handle) if handle.epoch >= epoch && !handle.inbox.is_closed() => (handle.clone(), false),
            _ => {
                let handle = create_handle();
                handles.insert(share_key, handle.clone());
                (handle, true)
            }
        }
    }

    /// The leader has gone, unless another has come in its place.
    pub(super) fn remove_handle(&self, group: &Arc<str>, key: PartitionKey, number: u64) {
        let mut handles = self.handles.lock();
        let share_key = (group.clone(), key);
        if handles.get(&share_key).is_some_and(|handle| handle.number == number) {
            handles.remove(&share_key);
        }
    }

    /// A session has ended: the member leaves what it has. With the last session of a group its leaders go.
    fn release_records(&self, group: &Arc<str>, member: &Arc<str>, was_last: bool) {
        let mut handles = self.handles.lock();
        let first = (group.clone(), PartitionKey::new(TopicId::ZERO, FIRST_PARTITION));
        let group_keys: Vec<SharePartitionKey> = handles
            .range(first..)
            .map(|(share_key, _)| share_key)
            .take_while(|(key_group, _)| key_group == group)
            .cloned()
            .collect();
        for share_key in group_keys {
            if let Some(handle) = handles.get(&share_key) {
                // One that is overrun takes the records back when their time is over.
                let _ = handle.inbox.try_send(ShareLeaderRequest::Release { member: member.clone() });
            }
            if was_last {
                handles.remove(&share_key);
            }
        }
    }
}

/// Below every partition there is.
const FIRST_PARTITION: PartitionIndex = PartitionIndex(i32::MIN);
