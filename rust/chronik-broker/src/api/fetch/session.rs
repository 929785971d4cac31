//! Incremental fetch sessions (KIP-227). A session stores the partitions that a client fetches, so that later
//! requests and responses only list the partitions that have changed.
//!
//! Omitting a partition from a response means that the partition is unchanged, which is a statement about the
//! end of its log. The handler therefore reads every partition of the session through the read gate, and this
//! cache only decides which results to omit. The cache is a pure data structure without I/O.

use std::collections::{HashMap, HashSet};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::fetch::{FetchPartition, FetchRequest, PartitionData};
use indexmap::IndexMap;

use crate::limits;

const NO_SESSION: i32 = 0;
/// The session epoch of a full fetch that closes its session, if any, and does not create a new one.
const EPOCH_FULL: i32 = -1;
/// The session epoch of a full fetch that closes its session, if any, and creates a new one.
const EPOCH_NEW: i32 = 0;

/// A partition of a Fetch request: its topic and its fetch parameters.
pub(crate) type RequestedPartition = (TopicNameOrId, FetchPartition);

/// The partitions that a Fetch request reads after it has been merged with its session.
#[derive(Debug)]
pub(crate) struct FetchPlan {
    pub(crate) session: SessionKind,
    /// Every partition to read, in response order.
    pub(crate) partitions: Vec<RequestedPartition>,
}

/// How a Fetch request uses a session. The variants hold the session id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionKind {
    /// No session. The response includes every requested partition.
    Sessionless,
    /// The first fetch of a session. The response includes every requested partition. The id is 0 if no
    /// session could be created.
    New(i32),
    /// A later fetch of a session. The response includes only the partitions that have changed.
    Incremental(i32),
}

/// The offsets of a partition that were last sent to the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SentOffsets {
    high_watermark: i64,
    last_stable_offset: i64,
    log_start: i64,
}

#[derive(Debug)]
struct CachedPartition {
    request: FetchPartition,
    last_sent: Option<SentOffsets>,
}

#[derive(Debug)]
struct FetchSession {
    epoch: i32,
    /// The cache's `use_counter` when the session was last used, for LRU eviction.
    last_used: u64,
    partitions: IndexMap<(TopicNameOrId, i32), CachedPartition>,
}

/// The fetch sessions of one shard. When the cache is full, the least recently used session is evicted.
#[derive(Debug)]
pub(crate) struct FetchSessionCache {
    sessions: HashMap<i32, FetchSession>,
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
    pub(crate) fn new(seed: u64) -> FetchSessionCache {
        let max_sessions = limits::FETCH_SESSIONS_MAX;
        FetchSessionCache {
            sessions: HashMap::new(),
            next_id: seed,
            use_counter: 0,
            max_sessions,
            evicted: 0,
        }
    }

    /// Creates, updates or closes the request's session, and returns the partitions to read.
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND or INVALID_FETCH_SESSION_EPOCH. Both apply to the whole request.
    pub(crate) fn begin_fetch(
        &mut self,
        request: &FetchRequest,
        version: i16,
        by_id: bool,
    ) -> Result<FetchPlan, ErrorCode> {
        let requested = requested_partitions(request, by_id);
        if version < 7 || request.session_epoch == EPOCH_FULL || request.session_epoch == EPOCH_NEW {
            if request.session_id != NO_SESSION {
                self.sessions.remove(&request.session_id);
            }
            let creates_session = version >= 7 && request.session_epoch == EPOCH_NEW;
            let session = if creates_session {
                SessionKind::New(self.create_session(&requested))
            } else {
                SessionKind::Sessionless
            };
            return Ok(FetchPlan { session, partitions: requested });
        }
        self.use_counter += 1;
        let session =
            self.sessions.get_mut(&request.session_id).ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        if session.epoch != request.session_epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        session.epoch = next_epoch(session.epoch);
        session.last_used = self.use_counter;
        for forgotten in &request.forgotten_topics_data {
            let topic = TopicNameOrId::new(by_id, &forgotten.topic, forgotten.topic_id);
            for partition in &forgotten.partitions {
                session.partitions.shift_remove(&(topic.clone(), *partition));
            }
        }
        for (topic, partition_request) in requested {
            let key = (topic, partition_request.partition);
            // A new fetch offset does not require sending unchanged watermarks again.
            let last_sent = session.partitions.get(&key).and_then(|cached| cached.last_sent);
            session.partitions.insert(key, CachedPartition { request: partition_request, last_sent });
        }
        if session.partitions.is_empty() {
            self.sessions.remove(&request.session_id);
            return Ok(FetchPlan { session: SessionKind::Sessionless, partitions: Vec::new() });
        }
        if session.partitions.len() > limits::FETCH_PARTITIONS_MAX {
            self.sessions.remove(&request.session_id);
            return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }
        let partitions = session
            .partitions
            .iter()
            .map(|((topic, _), cached)| (topic.clone(), cached.request.clone()))
            .collect();
        Ok(FetchPlan { session: SessionKind::Incremental(request.session_id), partitions })
    }

    /// Records a partition's result as sent to the client, and returns whether the response must include it.
    pub(crate) fn record_result(
        &mut self,
        kind: SessionKind,
        topic: &TopicNameOrId,
        result: &PartitionData,
    ) -> bool {
        let (id, incremental) = match kind {
            SessionKind::Sessionless => return true,
            SessionKind::New(id) => (id, false),
            SessionKind::Incremental(id) => (id, true),
        };
        let Some(session) = self.sessions.get_mut(&id) else { return true };
        let Some(cached) = session.partitions.get_mut(&(topic.clone(), result.partition_index)) else {
            return true;
        };
        let offsets = SentOffsets {
            high_watermark: result.high_watermark,
            last_stable_offset: result.last_stable_offset,
            log_start: result.log_start_offset,
        };
        let is_always_sent = result.error_code != ErrorCode::NONE
            || !result.records.is_empty()
            || result.preferred_read_replica >= 0
            || result.diverging_epoch.end_offset >= 0;
        let has_changed = is_always_sent || cached.last_sent != Some(offsets);
        // After an error or a redirect, the next normal result must be sent even if its offsets are
        // unchanged.
        cached.last_sent = if result.error_code == ErrorCode::NONE && result.preferred_read_replica < 0 {
            Some(offsets)
        } else {
            None
        };
        has_changed || !incremental
    }

    /// Moves the partitions that returned records to the end of the session's order, so that no partition
    /// starves.
    ///
    /// This also applies when the response was not full: a batch that exceeds the remaining space is only
    /// returned once its partition comes first.
    pub(crate) fn move_served_partitions_to_end(
        &mut self,
        kind: SessionKind,
        served: &HashSet<(TopicNameOrId, i32)>,
    ) {
        let (SessionKind::New(id) | SessionKind::Incremental(id)) = kind else { return };
        let Some(session) = self.sessions.get_mut(&id) else { return };
        if served.is_empty() || served.len() >= session.partitions.len() {
            return;
        }
        let all = std::mem::take(&mut session.partitions);
        let (back, front): (Vec<_>, Vec<_>) = all.into_iter().partition(|(key, _)| served.contains(key));
        session.partitions = front.into_iter().chain(back).collect();
    }

    fn create_session(&mut self, requested: &[RequestedPartition]) -> i32 {
        if requested.is_empty() || requested.len() > limits::FETCH_PARTITIONS_MAX || self.max_sessions == 0 {
            return NO_SESSION;
        }
        while self.sessions.len() >= self.max_sessions {
            let oldest = self.sessions.iter().min_by_key(|(_, session)| session.last_used).map(|(id, _)| *id);
            let Some(oldest) = oldest else { break };
            self.sessions.remove(&oldest);
            self.evicted += 1;
        }
        let id = self.allocate_id();
        self.use_counter += 1;
        let partitions = requested
            .iter()
            .map(|(topic, partition_request)| {
                (
                    (topic.clone(), partition_request.partition),
                    CachedPartition { request: partition_request.clone(), last_sent: None },
                )
            })
            .collect();
        self.sessions.insert(id, FetchSession { epoch: 1, last_used: self.use_counter, partitions });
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

/// Returns the partitions of a request in order. If a partition is listed twice, the parameters of its last
/// entry apply.
fn requested_partitions(request: &FetchRequest, by_id: bool) -> Vec<RequestedPartition> {
    let mut partitions = IndexMap::new();
    for topic in &request.topics {
        let name = TopicNameOrId::new(by_id, &topic.topic, topic.topic_id);
        partitions.extend(
            topic.partitions.iter().map(|partition| ((name.clone(), partition.partition), partition.clone())),
        );
    }
    partitions.into_iter().map(|((topic, _), partition)| (topic, partition)).collect()
}

fn next_epoch(epoch: i32) -> i32 {
    if epoch == i32::MAX { 1 } else { epoch + 1 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::messages::fetch::{FetchTopic, ForgottenTopic};

    fn fetch_request(session_id: i32, session_epoch: i32, partitions: &[i32]) -> FetchRequest {
        let partitions = partitions
            .iter()
            .map(|partition| FetchPartition { partition: *partition, ..FetchPartition::default() })
            .collect();
        let topics = vec![FetchTopic { topic: "t".to_owned(), partitions, ..FetchTopic::default() }];
        FetchRequest { session_id, session_epoch, topics, ..FetchRequest::default() }
    }

    fn partition_data(partition: i32, high_watermark: i64) -> PartitionData {
        PartitionData {
            partition_index: partition,
            high_watermark,
            last_stable_offset: high_watermark,
            log_start_offset: 0,
            ..PartitionData::default()
        }
    }

    fn topic() -> TopicNameOrId {
        TopicNameOrId::Name("t".to_owned())
    }

    fn open_session(cache: &mut FetchSessionCache) -> i32 {
        match cache.begin_fetch(&fetch_request(0, 0, &[0, 1]), 12, false).expect("begins").session {
            SessionKind::New(id) => id,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn incremental_response_omits_partition_until_its_watermark_changes() {
        let mut cache = FetchSessionCache::new(7);
        let id = open_session(&mut cache);
        assert!(cache.record_result(SessionKind::New(id), &topic(), &partition_data(0, 5)));
        let plan = cache.begin_fetch(&fetch_request(id, 1, &[]), 12, false).expect("continues");
        assert_eq!(plan.partitions.len(), 2);
        assert!(!cache.record_result(plan.session, &topic(), &partition_data(0, 5)));
        assert!(cache.record_result(plan.session, &topic(), &partition_data(0, 6)));
    }

    #[test]
    fn redirect_and_the_result_after_it_are_never_omitted() {
        let mut cache = FetchSessionCache::new(7);
        let id = open_session(&mut cache);
        let kind = SessionKind::Incremental(id);
        cache.record_result(kind, &topic(), &partition_data(0, 5));
        let hint = PartitionData { preferred_read_replica: 2, ..partition_data(0, -1) };
        assert!(cache.record_result(kind, &topic(), &hint));
        assert!(cache.record_result(kind, &topic(), &hint));
        assert!(cache.record_result(kind, &topic(), &partition_data(0, 5)));
        assert!(!cache.record_result(kind, &topic(), &partition_data(0, 5)));
    }

    #[test]
    fn wrong_session_epoch_and_unknown_session_id_are_rejected() {
        let mut cache = FetchSessionCache::new(7);
        let id = open_session(&mut cache);
        let wrong = cache.begin_fetch(&fetch_request(id, 2, &[]), 12, false);
        assert_eq!(wrong.expect_err("rejected"), ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        let unknown = cache.begin_fetch(&fetch_request(id.wrapping_add(1) & i32::MAX, 1, &[]), 12, false);
        assert_eq!(unknown.expect_err("rejected"), ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    }

    #[test]
    fn forgotten_partitions_are_removed_and_full_fetch_closes_the_session() {
        let mut cache = FetchSessionCache::new(7);
        let id = open_session(&mut cache);
        let mut forget = fetch_request(id, 1, &[]);
        forget.forgotten_topics_data =
            vec![ForgottenTopic { topic: "t".to_owned(), partitions: vec![0], ..ForgottenTopic::default() }];
        assert_eq!(cache.begin_fetch(&forget, 12, false).expect("continues").partitions.len(), 1);
        let full = cache.begin_fetch(&fetch_request(id, -1, &[0]), 12, false).expect("served");
        assert_eq!(full.session, SessionKind::Sessionless);
        assert!(cache.begin_fetch(&fetch_request(id, 2, &[]), 12, false).is_err());
    }

    #[test]
    fn session_is_closed_when_its_last_partition_is_forgotten() {
        let mut cache = FetchSessionCache::new(7);
        let id = open_session(&mut cache);
        let mut forget = fetch_request(id, 1, &[]);
        forget.forgotten_topics_data = vec![ForgottenTopic {
            topic: "t".to_owned(),
            partitions: vec![0, 1],
            ..ForgottenTopic::default()
        }];
        let plan = cache.begin_fetch(&forget, 12, false).expect("accepted");
        assert_eq!((plan.session, plan.partitions.len()), (SessionKind::Sessionless, 0));
        assert!(cache.sessions.is_empty());
    }

    #[test]
    fn lowered_session_limit_applies_when_the_next_session_is_created() {
        let mut cache = FetchSessionCache::new(7);
        assert!((0..3).all(|_| open_session(&mut cache) > 0));
        cache.max_sessions = 2;
        open_session(&mut cache);
        assert_eq!((cache.sessions.len(), cache.evicted), (2, 2));
        cache.max_sessions = 0;
        assert_eq!(
            cache.begin_fetch(&fetch_request(0, 0, &[0]), 12, false).expect("served").session,
            SessionKind::New(0)
        );
    }

    #[test]
    fn least_recently_used_session_is_evicted_at_the_limit() {
        let mut cache = FetchSessionCache::new(7);
        let first = open_session(&mut cache);
        let second = open_session(&mut cache);
        cache.begin_fetch(&fetch_request(first, 1, &[]), 12, false).expect("used");
        for _ in 2..limits::FETCH_SESSIONS_MAX {
            open_session(&mut cache);
        }
        assert_eq!((cache.sessions.len(), cache.evicted), (limits::FETCH_SESSIONS_MAX, 0));
        open_session(&mut cache);
        assert_eq!((cache.sessions.len(), cache.evicted), (limits::FETCH_SESSIONS_MAX, 1));
        assert!(cache.sessions.contains_key(&first) && !cache.sessions.contains_key(&second));
    }
}
