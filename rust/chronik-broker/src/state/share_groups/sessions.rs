//! Share sessions, which remember the partitions that a member fetches from this node, so that its requests
//! need not repeat them.
//!
//! A session closes with the connection that opened it, so that the records of a member that has disconnected
//! are released without waiting for their locks to expire. A member that replaces its session by opening a
//! new one keeps its acquired records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::share_fetch::ShareFetchRequest;
use chronik_wire::types::{NodeId, TopicId};
use tokio::sync::{oneshot, watch};

use crate::limits;

pub(crate) const EPOCH_OPEN: i32 = 0;
pub(crate) const EPOCH_CLOSE: i32 = -1;

/// A topic id and a partition index, as share requests identify a partition.
pub(crate) type SessionPartition = (TopicId, i32);

/// The effect of one request on its session, and the partitions that it fetches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SessionPlan {
    /// The partitions to fetch from. The order rotates with each request, for fairness.
    pub(crate) partitions: Vec<SessionPartition>,
    /// Whether the session closes with this request.
    pub(crate) closes_session: bool,
    /// The number of the session that this request opens, if it opens one.
    pub(crate) opened_session: Option<u64>,
}

#[derive(Debug)]
struct Session {
    /// Identifies the session; never reused on this node.
    number: u64,
    /// The session epoch that the next request must carry.
    epoch: i32,
    partitions: BTreeSet<SessionPartition>,
    /// Changes with each request, and closes with the session.
    activity: watch::Sender<()>,
    forwarding: Forwarding,
}

/// The state of a member on the pinned address (see `api/share_groups/forwarding`).
#[derive(Debug, Default)]
pub(crate) struct Forwarding {
    pub(crate) sessions: BTreeMap<NodeId, ForwardedSession>,
    /// The node that last returned records or an error. The next request begins with the node after it.
    pub(crate) last_source: Option<NodeId>,
    /// How often the size of a forwarded fetch is halved, because earlier ones have failed.
    pub(crate) halvings: u32,
}

/// A session that this node has opened at another node. Dropping it closes that session.
#[derive(Debug)]
pub(crate) struct ForwardedSession {
    /// The member id under which the other node knows the session.
    pub(crate) alias: String,
    /// The session epoch of the next request.
    pub(crate) epoch: i32,
    pub(crate) _close_on_drop: oneshot::Sender<()>,
}

pub(crate) fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

/// The share sessions of one node, by group id and member id.
#[derive(Debug, Default)]
pub(super) struct ShareSessions {
    sessions: BTreeMap<(Arc<str>, Arc<str>), Session>,
    last_number: u64,
}

/// The group id and member id of a share group member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ShareMember {
    pub(crate) group: Arc<str>,
    pub(crate) member: Arc<str>,
}

impl ShareMember {
    /// Validates the group id and member id of a request.
    ///
    /// # Errors
    /// INVALID_REQUEST if either is missing, empty or too long.
    pub(crate) fn from_ids(
        group: Option<&String>,
        member: Option<&String>,
    ) -> Result<ShareMember, ErrorCode> {
        let (Some(group), Some(member)) = (group, member) else { return Err(ErrorCode::INVALID_REQUEST) };
        let is_valid = !group.is_empty()
            && group.len() <= chronik_coordinator::share::limits::GROUP_BYTES_MAX
            && !member.is_empty()
            && member.len() <= limits::SHARE_MEMBER_BYTES_MAX;
        if !is_valid {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        Ok(ShareMember { group: Arc::from(group.as_str()), member: Arc::from(member.as_str()) })
    }
}

impl ShareSessions {
    /// Opens or updates the session of a ShareFetch request, and returns the request's plan.
    ///
    /// # Errors
    /// - SHARE_SESSION_NOT_FOUND: the member has no session.
    /// - INVALID_SHARE_SESSION_EPOCH: the request's epoch is not the expected one.
    /// - INVALID_REQUEST: a request that opens a session carries acknowledgements, or the session has too
    ///   many partitions.
    /// - SHARE_SESSION_LIMIT_REACHED: the node already has `sessions_max` sessions.
    pub(super) fn begin_fetch(
        &mut self,
        share_member: &ShareMember,
        request: &ShareFetchRequest,
        sessions_max: usize,
    ) -> Result<SessionPlan, ErrorCode> {
        let key = (share_member.group.clone(), share_member.member.clone());
        let requested = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index))
        });
        if request.share_session_epoch == EPOCH_OPEN {
            let has_acknowledgements = |topic: &chronik_wire::messages::share_fetch::FetchTopic| {
                topic.partitions.iter().any(|partition| !partition.acknowledgement_batches.is_empty())
            };
            if request.topics.iter().any(has_acknowledgements) {
                return Err(ErrorCode::INVALID_REQUEST);
            }
            let forwarding =
                self.sessions.remove(&key).map(|replaced| replaced.forwarding).unwrap_or_default();
            if self.sessions.len() >= sessions_max {
                return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
            }
            self.last_number += 1;
            let number = self.last_number;
            let session = Session {
                number,
                epoch: 1,
                partitions: requested.collect(),
                activity: watch::Sender::new(()),
                forwarding,
            };
            let plan = SessionPlan { opened_session: Some(number), ..session.build_plan(EPOCH_OPEN)? };
            self.sessions.insert(key, session);
            return Ok(plan);
        }
        let session = self.advance_epoch(&key, request.share_session_epoch)?;
        if request.share_session_epoch == EPOCH_CLOSE {
            return Ok(SessionPlan { partitions: Vec::new(), closes_session: true, opened_session: None });
        }
        let added: Vec<_> = requested.filter(|partition| session.partitions.insert(*partition)).collect();
        for topic in &request.forgotten_topics_data {
            for partition in &topic.partitions {
                session.partitions.remove(&(topic.topic_id, *partition));
            }
        }
        let plan = session.build_plan(request.share_session_epoch);
        if plan.is_err() {
            // The session stays open, so it must not keep the partitions that took it over the limit.
            for partition in &added {
                session.partitions.remove(partition);
            }
        }
        plan
    }

    /// Returns the partitions in a member's session; empty if it has no session.
    pub(super) fn partitions(&self, share_member: &ShareMember) -> Vec<SessionPartition> {
        let session = self.sessions.get(&(share_member.group.clone(), share_member.member.clone()));
        session.map_or_else(Vec::new, |session| session.partitions.iter().copied().collect())
    }

    pub(super) fn watch(&self, share_member: &ShareMember) -> Option<watch::Receiver<()>> {
        let session = self.sessions.get(&(share_member.group.clone(), share_member.member.clone()))?;
        Some(session.activity.subscribe())
    }

    pub(super) fn forwarding(&mut self, share_member: &ShareMember) -> Option<&mut Forwarding> {
        let session = self.sessions.get_mut(&(share_member.group.clone(), share_member.member.clone()))?;
        Some(&mut session.forwarding)
    }

    /// Advances the session of a ShareAcknowledge request, and returns the request's plan.
    ///
    /// # Errors
    /// SHARE_SESSION_NOT_FOUND or INVALID_SHARE_SESSION_EPOCH, as for a fetch. The latter also if the request
    /// tries to open a session.
    pub(super) fn begin_acknowledge(
        &mut self,
        share_member: &ShareMember,
        epoch: i32,
    ) -> Result<SessionPlan, ErrorCode> {
        if epoch == EPOCH_OPEN {
            return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        }
        self.advance_epoch(&(share_member.group.clone(), share_member.member.clone()), epoch)?;
        Ok(SessionPlan { partitions: Vec::new(), closes_session: epoch == EPOCH_CLOSE, opened_session: None })
    }

    /// Checks that `epoch` is the session's expected epoch, increments that epoch and returns the session.
    /// The closing epoch is always accepted.
    fn advance_epoch(&mut self, key: &(Arc<str>, Arc<str>), epoch: i32) -> Result<&mut Session, ErrorCode> {
        let session = self.sessions.get_mut(key).ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
        if epoch == EPOCH_CLOSE {
            return Ok(session);
        }
        if session.epoch != epoch {
            return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        }
        session.epoch = next_epoch(epoch);
        session.activity.send_replace(());
        Ok(session)
    }

    /// Closes a member's session; with `number`, only if the session has that number. Returns whether it was
    /// the last session of its group, or `None` if no session was closed.
    pub(super) fn close(&mut self, share_member: &ShareMember, number: Option<u64>) -> Option<bool> {
        let key = (share_member.group.clone(), share_member.member.clone());
        let session = self.sessions.get(&key)?;
        if number.is_some_and(|number| number != session.number) {
            return None;
        }
        self.sessions.remove(&key);
        let first = (share_member.group.clone(), Arc::from(""));
        let next = self.sessions.range(first..).next();
        Some(next.is_none_or(|((group, _), _)| *group != share_member.group))
    }
}

impl Session {
    fn build_plan(&self, epoch: i32) -> Result<SessionPlan, ErrorCode> {
        if self.partitions.len() > limits::SHARE_SESSION_PARTITIONS_MAX {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let mut partitions: Vec<SessionPartition> = self.partitions.iter().copied().collect();
        if let Some(first) = usize::try_from(epoch).ok().and_then(|epoch| epoch.checked_rem(partitions.len()))
        {
            partitions.rotate_left(first);
        }
        Ok(SessionPlan { partitions, closes_session: false, opened_session: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::messages::share_fetch::{
        AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic,
    };

    fn share_member(member: &str) -> ShareMember {
        ShareMember { group: Arc::from("g"), member: Arc::from(member) }
    }

    fn share_fetch_request(epoch: i32, partitions: &[i32]) -> ShareFetchRequest {
        let partition = |index: &i32| FetchPartition { partition_index: *index, ..Default::default() };
        let partitions = partitions.iter().map(partition).collect();
        let topics = vec![FetchTopic { topic_id: TopicId(7), partitions }];
        ShareFetchRequest { share_session_epoch: epoch, topics, ..Default::default() }
    }

    fn partition_indexes(plan: &SessionPlan) -> Vec<i32> {
        plan.partitions.iter().map(|(_, index)| *index).collect()
    }

    #[test]
    fn session_keeps_its_partitions_and_rotates_their_order() {
        let mut sessions = ShareSessions::default();
        let plan =
            sessions.begin_fetch(&share_member("a"), &share_fetch_request(0, &[0, 1, 2]), 10).expect("opens");
        assert_eq!((partition_indexes(&plan), plan.opened_session), (vec![0, 1, 2], Some(1)));
        let plan = sessions
            .begin_fetch(&share_member("a"), &share_fetch_request(1, &[]), 10)
            .expect("expected epoch");
        assert_eq!((partition_indexes(&plan), plan.opened_session), (vec![1, 2, 0], None));
        let forgotten = ForgottenTopic { topic_id: TopicId(7), partitions: vec![0] };
        let next =
            ShareFetchRequest { forgotten_topics_data: vec![forgotten], ..share_fetch_request(2, &[3]) };
        assert_eq!(
            partition_indexes(&sessions.begin_fetch(&share_member("a"), &next, 10).expect("expected epoch")),
            [3, 1, 2]
        );
        sessions.begin_acknowledge(&share_member("a"), 3).expect("expected epoch");
        assert!(
            sessions
                .begin_fetch(&share_member("a"), &share_fetch_request(-1, &[]), 10)
                .expect("closes")
                .closes_session
        );
    }

    #[test]
    fn unexpected_session_epochs_are_rejected() {
        let mut sessions = ShareSessions::default();
        let not_found = Err(ErrorCode::SHARE_SESSION_NOT_FOUND);
        assert_eq!(sessions.begin_fetch(&share_member("a"), &share_fetch_request(1, &[]), 10), not_found);
        assert_eq!(sessions.begin_fetch(&share_member("a"), &share_fetch_request(-1, &[]), 10), not_found);
        assert_eq!(sessions.begin_acknowledge(&share_member("a"), 1), not_found);
        sessions.begin_fetch(&share_member("a"), &share_fetch_request(0, &[0]), 10).expect("opens");
        let invalid_epoch = Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        assert_eq!(sessions.begin_fetch(&share_member("a"), &share_fetch_request(2, &[]), 10), invalid_epoch);
        assert_eq!(sessions.begin_acknowledge(&share_member("a"), 0), invalid_epoch);
        let mut with_acknowledgement = share_fetch_request(0, &[0]);
        with_acknowledgement.topics[0].partitions[0]
            .acknowledgement_batches
            .push(AcknowledgementBatch::default());
        assert_eq!(
            sessions.begin_fetch(&share_member("a"), &with_acknowledgement, 10),
            Err(ErrorCode::INVALID_REQUEST)
        );
        sessions
            .begin_fetch(&share_member("a"), &share_fetch_request(1, &[]), 10)
            .expect("the session is still usable");
    }

    #[test]
    fn session_limits_apply_and_close_reports_the_last_session_of_a_group() {
        let mut sessions = ShareSessions::default();
        sessions.begin_fetch(&share_member("a"), &share_fetch_request(0, &[0]), 2).expect("opens");
        let plan = sessions.begin_fetch(&share_member("b"), &share_fetch_request(0, &[0]), 2).expect("opens");
        let full = Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        assert_eq!(sessions.begin_fetch(&share_member("c"), &share_fetch_request(0, &[0]), 2), full);
        let again = sessions
            .begin_fetch(&share_member("b"), &share_fetch_request(0, &[0]), 2)
            .expect("replaces the member's session");
        // When the connection of the replaced session closes, the member's new session stays open.
        assert_eq!(sessions.close(&share_member("b"), plan.opened_session), None);
        assert_eq!(sessions.close(&share_member("b"), again.opened_session), Some(false));
        assert_eq!(sessions.close(&share_member("a"), None), Some(true));
        let many: Vec<i32> = (0..=limits::SHARE_SESSION_PARTITIONS_MAX as i32).collect();
        assert_eq!(
            sessions.begin_fetch(&share_member("a"), &share_fetch_request(0, &many), 2),
            Err(ErrorCode::INVALID_REQUEST)
        );
        sessions
            .begin_fetch(&share_member("a"), &share_fetch_request(0, &many[1..]), 2)
            .expect("exactly at the limit");
        let one_more = sessions.begin_fetch(&share_member("a"), &share_fetch_request(1, &[0]), 2);
        assert_eq!(one_more, Err(ErrorCode::INVALID_REQUEST));
        assert_eq!(sessions.partitions(&share_member("a")).len(), limits::SHARE_SESSION_PARTITIONS_MAX);
    }

    #[test]
    fn group_and_member_ids_are_validated() {
        let name = |text: &str| Some(text.to_owned());
        let is_valid = |group: Option<String>, member: Option<String>| {
            ShareMember::from_ids(group.as_ref(), member.as_ref()).is_ok()
        };
        assert!(is_valid(name("g"), name(&"m".repeat(36))));
        assert!(!is_valid(name("g"), name(&"m".repeat(37))));
        assert!(!is_valid(name("g"), name("")) && !is_valid(name("g"), None));
        assert!(!is_valid(None, name("m")) && !is_valid(name(""), name("m")));
    }
}
