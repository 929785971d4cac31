//! Incremental fetch sessions (KIP-227). A session stores the partitions that a client fetches, so that later
//! requests and responses only list the partitions that have changed.
//!
//! Omitting a partition from a response means that the partition is unchanged, which is a statement about the end
//! of its log. The handler therefore confirms every partition of the session for every request.
//!
//! Clients without sessions, such as librdkafka, list all their partitions in every request. The cache keeps the
//! [`Subscription`] of such a connection too, so that its unchanged partitions cost only their decoding and
//! encoding.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use chronik_replica::StatusBoard;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::FetchRequest;

use super::subscription::Subscription;
use crate::limits;
use crate::state::authentication::state::AuthenticationState;
use crate::state::connection::Connection;

const SESSIONS_FROM: i16 = 7;
const BY_ID_FROM: i16 = 13;
const NO_SESSION: i32 = 0;
/// The session epoch of a full fetch that closes its session, if any, and does not create a new one.
const EPOCH_FULL: i32 = -1;
/// The session epoch of a full fetch that closes its session, if any, and creates a new one.
const EPOCH_NEW: i32 = 0;

/// How a Fetch request uses a session. The variants hold the session id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionKind {
    /// No session was requested or could be created. The response includes every requested partition.
    Sessionless,
    /// The first fetch of a session. The response includes every requested partition.
    New(i32),
    /// A later fetch of a session. The response includes only the partitions that have changed.
    Incremental(i32),
}

impl SessionKind {
    /// Returns the session id for the response.
    pub(crate) fn id(self) -> i32 {
        match self {
            SessionKind::Sessionless => NO_SESSION,
            SessionKind::New(id) | SessionKind::Incremental(id) => id,
        }
    }
}

struct FetchSession {
    epoch: i32,
    /// The cache's `use_counter` when the session was last used, for LRU eviction.
    last_used: u64,
    /// `None` while a request has it, and after that request was cancelled.
    subscription: Option<Subscription>,
}

/// What is kept for a connection that fetches without a session.
struct SessionlessClient {
    /// Shows whether the connection is still open.
    connection: Weak<AuthenticationState>,
    subscription: Option<Subscription>,
}

/// The fetch sessions of one shard. When the cache is full, the least recently used session is evicted.
pub(crate) struct FetchSessionCache {
    board: Arc<StatusBoard>,
    sessions: HashMap<i32, FetchSession>,
    /// By connection id; at most [`limits::FETCH_SESSIONS_MAX`].
    sessionless: HashMap<u64, SessionlessClient>,
    next_id: u64,
    use_counter: u64,
    /// The maximum number of sessions. Zero disables the creation of sessions.
    pub(crate) max_sessions: usize,
    /// The total number of evicted sessions.
    pub(crate) evicted: u64,
}

impl FetchSessionCache {
    /// Creates an empty cache. Session ids are derived from the random `seed`, so that an id from before a
    /// restart is unlikely to match a new session.
    pub(crate) fn new(seed: u64, board: Arc<StatusBoard>) -> FetchSessionCache {
        FetchSessionCache {
            board,
            sessions: HashMap::new(),
            sessionless: HashMap::new(),
            next_id: seed,
            use_counter: 0,
            max_sessions: limits::FETCH_SESSIONS_MAX,
            evicted: 0,
        }
    }

    /// Creates, updates or closes the request's session, and lends its partitions to the request until
    /// [`end_fetch`](Self::end_fetch).
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND or INVALID_FETCH_SESSION_EPOCH. Both apply to the whole request.
    pub(crate) fn begin_fetch(
        &mut self,
        request: &FetchRequest,
        version: i16,
        connection: &Connection,
    ) -> Result<(SessionKind, Subscription), ErrorCode> {
        let by_id = version >= BY_ID_FROM;
        if version < SESSIONS_FROM
            || request.session_epoch == EPOCH_FULL
            || request.session_epoch == EPOCH_NEW
        {
            self.sessions.remove(&request.session_id);
            let kept = self.sessionless.get_mut(&connection.id).and_then(|client| client.subscription.take());
            let mut subscription = kept.unwrap_or_else(|| Subscription::new(&self.board));
            subscription.replace(request, by_id);
            let creates_session = version >= SESSIONS_FROM
                && request.session_epoch == EPOCH_NEW
                && (1..=limits::FETCH_PARTITIONS_MAX).contains(&subscription.len())
                && self.max_sessions > 0;
            let kind = if creates_session {
                SessionKind::New(self.create_session())
            } else {
                SessionKind::Sessionless
            };
            return Ok((kind, subscription));
        }
        self.use_counter += 1;
        let session =
            self.sessions.get_mut(&request.session_id).ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        // If the previous request has not completed, the client cannot have received its response.
        let mut subscription = (session.subscription.take_if(|_| session.epoch == request.session_epoch))
            .ok_or(ErrorCode::INVALID_FETCH_SESSION_EPOCH)?;
        session.epoch = next_epoch(session.epoch);
        session.last_used = self.use_counter;
        subscription.update(request, by_id);
        if (1..=limits::FETCH_PARTITIONS_MAX).contains(&subscription.len()) {
            return Ok((SessionKind::Incremental(request.session_id), subscription));
        }
        self.sessions.remove(&request.session_id);
        match subscription.len() {
            0 => Ok((SessionKind::Sessionless, subscription)),
            _ => Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND),
        }
    }

    /// Keeps the partitions of a completed request for the next one.
    pub(crate) fn end_fetch(
        &mut self,
        kind: SessionKind,
        subscription: Subscription,
        connection: &Connection,
    ) {
        if let Some(session) = self.sessions.get_mut(&kind.id()) {
            session.subscription = Some(subscription);
        } else if kind == SessionKind::Sessionless && connection.is_client() {
            if !self.sessionless.contains_key(&connection.id) {
                self.sessionless.retain(|_, client| client.connection.strong_count() > 0);
                if self.sessionless.len() >= limits::FETCH_SESSIONS_MAX {
                    return;
                }
            }
            let client = SessionlessClient {
                connection: Arc::downgrade(&connection.auth),
                subscription: Some(subscription),
            };
            self.sessionless.insert(connection.id, client);
        }
    }

    fn create_session(&mut self) -> i32 {
        while self.sessions.len() >= self.max_sessions {
            let oldest = self.sessions.iter().min_by_key(|(_, session)| session.last_used).map(|(id, _)| *id);
            let Some(oldest) = oldest else { break };
            self.sessions.remove(&oldest);
            self.evicted += 1;
        }
        let id = self.allocate_id();
        self.use_counter += 1;
        self.sessions.insert(id, FetchSession { epoch: 1, last_used: self.use_counter, subscription: None });
        id
    }

    fn allocate_id(&mut self) -> i32 {
        loop {
            self.next_id =
                self.next_id.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let id = ((self.next_id >> 33) as i32) & i32::MAX;
            if id != NO_SESSION && !self.sessions.contains_key(&id) {
                return id;
            }
        }
    }
}

fn next_epoch(epoch: i32) -> i32 {
    if epoch == i32::MAX { 1 } else { epoch + 1 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::messages::fetch::{FetchPartition, FetchTopic, ForgottenTopic, PartitionData};

    fn new_cache() -> FetchSessionCache {
        FetchSessionCache::new(7, StatusBoard::new(1))
    }

    fn connection(id: u64) -> Connection {
        Connection::new(id, ([127, 0, 0, 1], 1).into(), false)
    }

    fn fetch_request(session_id: i32, session_epoch: i32, partitions: &[i32]) -> FetchRequest {
        let partitions = partitions
            .iter()
            .map(|partition| FetchPartition { partition: *partition, ..FetchPartition::default() })
            .collect();
        let topics = vec![FetchTopic { topic: "t".to_owned(), partitions, ..FetchTopic::default() }];
        FetchRequest { session_id, session_epoch, topics, ..FetchRequest::default() }
    }

    fn forgetting(id: i32, partitions: Vec<i32>) -> FetchRequest {
        let forgotten = ForgottenTopic { topic: "t".to_owned(), partitions, ..ForgottenTopic::default() };
        FetchRequest { forgotten_topics_data: vec![forgotten], ..fetch_request(id, 1, &[]) }
    }

    /// Begins and ends a fetch, and returns its kind and its partitions in order.
    fn fetch(
        cache: &mut FetchSessionCache,
        request: &FetchRequest,
    ) -> Result<(SessionKind, Vec<i32>), ErrorCode> {
        let (kind, subscription) = cache.begin_fetch(request, 12, &connection(1))?;
        let partitions = subscription.partitions().into_iter().map(|(_, partition)| partition).collect();
        cache.end_fetch(kind, subscription, &connection(1));
        Ok((kind, partitions))
    }

    fn open_session(cache: &mut FetchSessionCache) -> i32 {
        fetch(cache, &fetch_request(0, 0, &[0, 1])).expect("begins").0.id()
    }

    #[test]
    fn a_result_is_omitted_only_if_the_client_knows_it() {
        let mut cache = new_cache();
        let (_, mut subscription) =
            cache.begin_fetch(&fetch_request(0, 0, &[0]), 12, &connection(1)).unwrap();
        let mut is_sent = |high_watermark, preferred_read_replica| {
            let mut part = subscription.take_pending().remove(0);
            part.finish(PartitionData { high_watermark, preferred_read_replica, ..PartitionData::default() });
            subscription.finish(&part, &cache.board, 0)
        };
        assert_eq!([is_sent(5, -1), is_sent(5, -1), is_sent(6, -1)], [true, false, true]);
        assert_eq!([is_sent(-1, 2), is_sent(-1, 2)], [true, true], "redirects");
        assert_eq!([is_sent(6, -1), is_sent(6, -1)], [true, false]);
    }

    #[test]
    fn a_wrong_epoch_an_unknown_id_and_a_concurrent_request_are_rejected() {
        let mut cache = new_cache();
        let id = open_session(&mut cache);
        assert_eq!(
            fetch(&mut cache, &fetch_request(id, 2, &[])),
            Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH)
        );
        let unknown = fetch_request(id.wrapping_add(1) & i32::MAX, 1, &[]);
        assert_eq!(fetch(&mut cache, &unknown), Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        assert!(cache.begin_fetch(&fetch_request(id, 1, &[]), 12, &connection(1)).is_ok());
        assert_eq!(
            fetch(&mut cache, &fetch_request(id, 2, &[])),
            Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH)
        );
    }

    #[test]
    fn forgotten_partitions_are_removed_and_full_fetch_closes_the_session() {
        let mut cache = new_cache();
        let id = open_session(&mut cache);
        assert_eq!(fetch(&mut cache, &forgetting(id, vec![0])), Ok((SessionKind::Incremental(id), vec![1])));
        assert_eq!(fetch(&mut cache, &fetch_request(id, -1, &[0])), Ok((SessionKind::Sessionless, vec![0])));
        assert!(fetch(&mut cache, &fetch_request(id, 2, &[])).is_err());
    }

    #[test]
    fn session_is_closed_when_its_last_partition_is_forgotten() {
        let mut cache = new_cache();
        let id = open_session(&mut cache);
        assert_eq!(fetch(&mut cache, &forgetting(id, vec![0, 1])), Ok((SessionKind::Sessionless, vec![])));
        assert!(cache.sessions.is_empty());
    }

    #[test]
    fn a_sessionless_fetch_has_exactly_its_own_partitions_in_its_own_order() {
        let mut cache = new_cache();
        for (listed, expected) in [(vec![0, 1, 2], vec![0, 1, 2]), (vec![2, 3, 0, 2], vec![2, 3, 0])] {
            assert_eq!(
                fetch(&mut cache, &fetch_request(0, -1, &listed)),
                Ok((SessionKind::Sessionless, expected))
            );
        }
    }

    #[test]
    fn subscriptions_are_kept_for_a_limited_number_of_open_connections() {
        let mut cache = new_cache();
        let mut fetch_on = |connection: &Connection| {
            let (kind, subscription) =
                cache.begin_fetch(&fetch_request(0, -1, &[0]), 12, connection).unwrap();
            cache.end_fetch(kind, subscription, connection);
            cache.sessionless.len()
        };
        let connections: Vec<_> = (1..limits::FETCH_SESSIONS_MAX as u64 + 10).map(connection).collect();
        assert_eq!(connections.iter().map(&mut fetch_on).max(), Some(limits::FETCH_SESSIONS_MAX));
        drop(connections);
        assert_eq!(fetch_on(&connection(5_000)), 1);
    }

    #[test]
    fn lowered_session_limit_applies_when_the_next_session_is_created() {
        let mut cache = new_cache();
        assert!((0..3).all(|_| open_session(&mut cache) > 0));
        cache.max_sessions = 2;
        open_session(&mut cache);
        assert_eq!((cache.sessions.len(), cache.evicted), (2, 2));
        cache.max_sessions = 0;
        assert_eq!(open_session(&mut cache), NO_SESSION);
    }

    #[test]
    fn least_recently_used_session_is_evicted_at_the_limit() {
        let mut cache = new_cache();
        let first = open_session(&mut cache);
        let second = open_session(&mut cache);
        fetch(&mut cache, &fetch_request(first, 1, &[])).expect("used");
        for _ in 2..limits::FETCH_SESSIONS_MAX {
            open_session(&mut cache);
        }
        assert_eq!((cache.sessions.len(), cache.evicted), (limits::FETCH_SESSIONS_MAX, 0));
        open_session(&mut cache);
        assert_eq!((cache.sessions.len(), cache.evicted), (limits::FETCH_SESSIONS_MAX, 1));
        assert!(cache.sessions.contains_key(&first) && !cache.sessions.contains_key(&second));
    }
}
