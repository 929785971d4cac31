//! Incremental fetch sessions (KIP-227). A session stores the partitions that a client fetches, so that later
//! requests and responses only list the partitions that have changed.
//!
//! Omitting a partition from a response means that the partition is unchanged, which is a statement about the end
//! of its log. The handler therefore confirms every partition of the session for every request, unless the response
//! continues the read of a backlog.
//!
//! Clients without sessions, such as librdkafka, list all their partitions in every request. The cache keeps the
//! [`Subscription`] of such a connection too, so that its unchanged partitions cost only their decoding and
//! encoding.

use std::collections::HashMap;
use std::sync::Arc;

use chronik_replica::{Charge, MemoryUse, StatusBoard};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::FetchRequest;

use super::subscription::Subscription;
use crate::limits;
use crate::state::config::BrokerConfig;
use crate::state::connection::Connection;

pub(crate) const SESSIONS_FROM: i16 = 7;
const BY_ID_FROM: i16 = 13;
const NO_SESSION: i32 = 0;
/// The session epoch of a full fetch that closes its session, if any, and does not create a new one.
const EPOCH_FULL: i32 = -1;
/// The session epoch of a full fetch that closes its session, if any, and creates a new one.
pub(crate) const EPOCH_NEW: i32 = 0;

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

/// A session, or what is kept for a connection that fetches without one.
struct FetchSession {
    epoch: i32,
    /// The id of the connection that used the session last.
    connection: u64,
    last_used_ms: u64,
    /// `None` while a request has it, and after that request was cancelled.
    subscription: Option<Subscription>,
    memory: Charge,
}

impl FetchSession {
    /// Charges the current size of the session's partitions, or returns false if they do not fit.
    fn try_charge(&mut self, subscription: &Subscription, config: &BrokerConfig) -> bool {
        let (bytes, charged) = (subscription.memory_bytes(), self.memory.bytes());
        if bytes > charged && bytes - charged > config.memory.available(MemoryUse::FetchSessions) {
            config.reached_limits.record(
                "fetch_session_memory",
                format_args!(
                    "a consumer of {} partitions fetches without a session, because sessions fill their \
                     share of the memory limit of {} MiB; raise --memory-limit",
                    subscription.len(),
                    config.memory.limit_bytes() >> 20
                ),
            );
            return false;
        }
        self.memory.set(bytes);
        true
    }
}

/// The fetch sessions of one shard. A session ends with its connection. A full cache evicts only idle sessions, and
/// otherwise gives a newcomer none, because evicting sessions in use would make all consumers evict each other.
pub(crate) struct FetchSessionCache {
    config: Arc<BrokerConfig>,
    board: Arc<StatusBoard>,
    sessions: HashMap<i32, FetchSession>,
    /// By connection id; at most [`limits::FETCH_SESSIONS_MAX`].
    sessionless: HashMap<u64, FetchSession>,
    next_id: u64,
    /// The arrival time of the latest request.
    pub(crate) now_ms: u64,
    next_scan_ms: u64,
    /// The maximum number of sessions. Zero disables the creation of sessions.
    pub(crate) max_sessions: usize,
    /// The total number of evicted sessions.
    pub(crate) evicted: u64,
}

impl FetchSessionCache {
    /// Creates an empty cache. Session ids are derived from the random `seed`, so that an id from before a
    /// restart is unlikely to match a new session.
    pub(crate) fn new(seed: u64, config: Arc<BrokerConfig>, board: Arc<StatusBoard>) -> FetchSessionCache {
        FetchSessionCache {
            config,
            board,
            sessions: HashMap::new(),
            sessionless: HashMap::new(),
            next_id: seed,
            now_ms: 0,
            next_scan_ms: 0,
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
            self.evict_idle_if_full();
            let kept = self.sessionless.get_mut(&connection.id).and_then(|client| client.subscription.take());
            let mut subscription = kept.unwrap_or_else(|| Subscription::new(&self.board));
            subscription.replace(request, by_id);
            let creates_session = version >= SESSIONS_FROM
                && request.session_epoch == EPOCH_NEW
                && (1..=limits::FETCH_PARTITIONS_MAX).contains(&subscription.len())
                && self.max_sessions > 0;
            if creates_session {
                self.sessionless.remove(&connection.id);
                let id = self.create_session(&subscription, connection);
                return Ok((id.map_or(SessionKind::Sessionless, SessionKind::New), subscription));
            }
            return Ok((SessionKind::Sessionless, subscription));
        }
        let session =
            self.sessions.get_mut(&request.session_id).ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        // If the previous request has not completed, the client cannot have received its response.
        let mut subscription = (session.subscription.take_if(|_| session.epoch == request.session_epoch))
            .ok_or(ErrorCode::INVALID_FETCH_SESSION_EPOCH)?;
        session.epoch = next_epoch(session.epoch);
        (session.connection, session.last_used_ms) = (connection.id, self.now_ms);
        subscription.update(request, by_id);
        if (1..=limits::FETCH_PARTITIONS_MAX).contains(&subscription.len())
            && session.try_charge(&subscription, &self.config)
        {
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
            let mut kept =
                self.sessionless.remove(&connection.id).unwrap_or_else(|| self.new_session(connection));
            if self.sessionless.len() < limits::FETCH_SESSIONS_MAX
                && kept.try_charge(&subscription, &self.config)
            {
                (kept.subscription, kept.last_used_ms) = (Some(subscription), self.now_ms);
                self.sessionless.insert(connection.id, kept);
            }
        }
    }

    /// Returns the memory that is already charged for the partitions of this request.
    pub(crate) fn charged_bytes(&self, request: &FetchRequest, connection: &Connection) -> usize {
        let kept = self.sessions.get(&request.session_id).or_else(|| self.sessionless.get(&connection.id));
        kept.map_or(0, |kept| kept.memory.bytes())
    }

    pub(crate) fn on_connection_closed(&mut self, id: u64) {
        self.sessionless.remove(&id);
        self.sessions.retain(|_, session| session.connection != id);
    }

    fn evict_idle_if_full(&mut self) {
        let (now_ms, count) = (self.now_ms, self.sessions.len());
        if now_ms >= self.next_scan_ms
            && (count >= self.max_sessions || self.config.memory.is_short(MemoryUse::FetchSessions))
        {
            self.next_scan_ms = now_ms + limits::FETCH_SESSION_SCAN_MS;
            let is_used =
                |session: &FetchSession| now_ms < session.last_used_ms + limits::FETCH_SESSION_IDLE_MS;
            self.sessions.retain(|_, session| is_used(session));
            self.sessionless.retain(|_, session| is_used(session));
            self.evicted += (count - self.sessions.len()) as u64;
        }
    }

    fn new_session(&self, connection: &Connection) -> FetchSession {
        let memory = self.config.memory.charge(MemoryUse::FetchSessions, 0);
        FetchSession {
            epoch: 1,
            connection: connection.id,
            last_used_ms: self.now_ms,
            subscription: None,
            memory,
        }
    }

    fn create_session(&mut self, subscription: &Subscription, connection: &Connection) -> Option<i32> {
        if self.sessions.len() >= self.max_sessions {
            self.config.reached_limits.record(
                "fetch_sessions",
                format_args!(
                    "a consumer fetches without a session, because all {} sessions of its shard are in use; \
                     raise max.incremental.fetch.session.cache.slots",
                    self.max_sessions
                ),
            );
            return None;
        }
        let (id, mut session) = (self.allocate_id(), self.new_session(connection));
        session.try_charge(subscription, &self.config).then(|| {
            self.sessions.insert(id, session);
            id
        })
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
        let node = chronik_wire::types::NodeId(1);
        FetchSessionCache::new(
            7,
            Arc::new(crate::testing::broker_config(node, &[node], 1, 1_000)),
            StatusBoard::new(1),
        )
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
        connections.iter().for_each(|closed| cache.on_connection_closed(closed.id));
        assert_eq!(cache.config.memory.used(MemoryUse::FetchSessions), 0);
    }

    #[test]
    fn full_cache_evicts_only_idle_sessions() {
        let mut cache = new_cache();
        cache.max_sessions = 2;
        let (used, idle) = (open_session(&mut cache), open_session(&mut cache));
        cache.now_ms = limits::FETCH_SESSION_IDLE_MS / 2;
        assert_eq!(open_session(&mut cache), NO_SESSION);
        fetch(&mut cache, &fetch_request(used, 1, &[])).expect("used");
        cache.now_ms = limits::FETCH_SESSION_IDLE_MS;
        assert_ne!(open_session(&mut cache), NO_SESSION);
        assert!(cache.sessions.contains_key(&used) && !cache.sessions.contains_key(&idle));
        cache.max_sessions = 0;
        assert_eq!((open_session(&mut cache), cache.evicted), (NO_SESSION, 1));
    }
}
