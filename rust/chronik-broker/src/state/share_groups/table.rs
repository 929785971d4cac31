//! The node-wide table of share-partition leaders and share sessions, which all shards use.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::share_fetch::ShareFetchRequest;
use chronik_wire::types::{LeaderEpoch, PartitionIndex, PartitionKey, TopicId};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use super::leader_requests::ShareLeaderRequest;
use super::sessions::{Forwarding, SessionPartition, SessionPlan, ShareMember, ShareSessions};

/// A handle for sending requests to the leader of one share-partition.
#[derive(Clone)]
pub(crate) struct ShareHandle {
    /// The leader epoch for which the leader was started.
    pub(crate) epoch: LeaderEpoch,
    /// Distinguishes this leader from earlier leaders of the same share-partition.
    pub(crate) number: u64,
    pub(crate) inbox: mpsc::Sender<ShareLeaderRequest>,
    /// Changes whenever more records may have become available, which wakes waiting fetches.
    pub(crate) changes: watch::Receiver<u64>,
}

/// A group id and a partition.
type SharePartitionKey = (Arc<str>, PartitionKey);

/// The share sessions and the handles of the share-partition leaders of one node.
#[derive(Default)]
pub(crate) struct ShareTable {
    sessions: Mutex<ShareSessions>,
    handles: Mutex<BTreeMap<SharePartitionKey, ShareHandle>>,
    last_number: AtomicU64,
}

impl ShareTable {
    /// Opens or updates the session of a ShareFetch request, and returns the request's plan.
    ///
    /// # Errors
    /// A session error, which fails the whole request.
    pub(crate) fn begin_fetch(
        &self,
        share_member: &ShareMember,
        request: &ShareFetchRequest,
        sessions_max: usize,
    ) -> Result<SessionPlan, ErrorCode> {
        self.sessions.lock().begin_fetch(share_member, request, sessions_max)
    }

    /// Advances the session of a ShareAcknowledge request, and returns the request's plan.
    ///
    /// # Errors
    /// A session error, which fails the whole request.
    pub(crate) fn begin_acknowledge(
        &self,
        share_member: &ShareMember,
        epoch: i32,
    ) -> Result<SessionPlan, ErrorCode> {
        self.sessions.lock().begin_acknowledge(share_member, epoch)
    }

    /// Returns the partitions in a member's session; empty if it has no session.
    pub(crate) fn session_partitions(&self, share_member: &ShareMember) -> Vec<SessionPartition> {
        self.sessions.lock().partitions(share_member)
    }

    /// Returns a receiver that changes with each request of a member's session, and closes with that session.
    pub(crate) fn watch_session(&self, share_member: &ShareMember) -> Option<watch::Receiver<()>> {
        self.sessions.lock().watch(share_member)
    }

    /// Calls `access` with the forwarding state of a member. Returns `None` if the member has no session.
    pub(crate) fn with_forwarding<R>(
        &self,
        share_member: &ShareMember,
        access: impl FnOnce(&mut Forwarding) -> Option<R>,
    ) -> Option<R> {
        self.sessions.lock().forwarding(share_member).and_then(access)
    }

    /// Closes a member's session and releases its acquired records. With `number`, does so only if the
    /// session has that number.
    pub(crate) fn close_session(&self, share_member: &ShareMember, number: Option<u64>) {
        let closed = self.sessions.lock().close(share_member, number);
        if let Some(was_last) = closed {
            self.release_records(&share_member.group, &share_member.member, was_last);
        }
    }

    /// Passes the receipt of a forwarded fetch to the leader of a share-partition. If its inbox is full, the session's next
    /// request serves as the receipt.
    pub(crate) fn confirm_delivery(
        &self,
        share_member: &ShareMember,
        (topic, index): SessionPartition,
        epoch: i32,
    ) {
        if let Some(handle) =
            self.handle(&share_member.group, PartitionKey::new(topic, PartitionIndex(index)))
        {
            let _ = handle
                .inbox
                .try_send(ShareLeaderRequest::Receipt { member: share_member.member.clone(), epoch });
        }
    }

    /// Returns the handle of a share-partition's leader, if one runs on this node.
    pub(crate) fn handle(&self, group: &Arc<str>, key: PartitionKey) -> Option<ShareHandle> {
        self.handles.lock().get(&(group.clone(), key)).cloned()
    }

    /// Returns a unique number for a new leader or a forwarded session.
    pub(crate) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Returns the handle of the running leader if its epoch is at least `epoch`. Otherwise replaces it with
    /// the result of `create_handle`. The flag is true if the handle is new.
    pub(crate) fn get_or_insert_handle(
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

    /// Removes the handle of a leader that has stopped, unless a newer leader has replaced it.
    pub(crate) fn remove_leader_handle(&self, group: &Arc<str>, key: PartitionKey, number: u64) {
        let mut handles = self.handles.lock();
        let share_key = (group.clone(), key);
        if handles.get(&share_key).is_some_and(|handle| handle.number == number) {
            handles.remove(&share_key);
        }
    }

    /// Releases a member's records in all share-partitions of its group. After the group's last session, also
    /// drops the leaders' handles, which stops the leaders.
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
                // If the leader's inbox is full, the records are released when their locks expire.
                let _ = handle.inbox.try_send(ShareLeaderRequest::Release { member: member.clone() });
            }
            if was_last {
                handles.remove(&share_key);
            }
        }
    }
}

/// A lower bound for range scans, below every real partition index.
const FIRST_PARTITION: PartitionIndex = PartitionIndex(i32::MIN);
