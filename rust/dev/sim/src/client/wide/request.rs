//! The options of a wide reader's fetches, and the client side of its fetch session (KIP-227).

use chronik_history::Isolation;
use chronik_wire::messages::fetch::{FetchRequest, FetchResponse, FetchTopic, ForgottenTopic};

use super::partition::AssignedPartition;
use crate::client::requests::{FETCH_VERSIONS, build_fetch_topic};
use crate::random::SharedRandom;

/// The first Fetch version with sessions.
const SESSIONS_FROM: i16 = 7;
/// The first Fetch version that identifies topics by ID.
const TOPIC_IDS_FROM: i16 = 13;
/// The session epoch of a full fetch that does not create a session.
const SESSIONLESS_EPOCH: i32 = -1;
/// A size limit that few responses reach, in bytes.
const LARGE_LIMIT_BYTES: i32 = 256 << 10;
/// The highest of the small size limits, in bytes. It is the size of a few batches.
const SMALL_LIMIT_BYTES_MAX: u64 = 1_500;

/// The options of the next fetch.
pub(super) struct FetchOptions {
    pub(super) uses_session: bool,
    pub(super) version: i16,
    pub(super) pinned: bool,
    pub(super) isolation: Isolation,
    pub(super) wait_ms: u64,
    pub(super) max_bytes: i32,
    pub(super) partition_max_bytes: i32,
}

impl FetchOptions {
    pub(super) fn draw(random: &SharedRandom) -> FetchOptions {
        let version = *random.pick(FETCH_VERSIONS).unwrap_or(&16);
        FetchOptions {
            uses_session: version >= SESSIONS_FROM && random.chance(800),
            version,
            pinned: random.chance(200),
            isolation: draw_isolation(random),
            wait_ms: draw_wait_ms(random),
            max_bytes: draw_limit_bytes(random, 400),
            partition_max_bytes: draw_limit_bytes(random, 200),
        }
    }

    /// Occasionally changes the options that apply to a request as a whole. A session must not retain them.
    pub(super) fn vary(&mut self, random: &SharedRandom) {
        if random.chance(200) {
            self.wait_ms = draw_wait_ms(random);
        }
        if random.chance(30) {
            self.max_bytes = draw_limit_bytes(random, 400);
        }
        if random.chance(20) {
            self.isolation = draw_isolation(random);
        }
    }

    pub(super) fn uses_topic_ids(&self) -> bool {
        self.version >= TOPIC_IDS_FROM
    }
}

fn draw_isolation(random: &SharedRandom) -> Isolation {
    if random.chance(400) { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
}

fn draw_wait_ms(random: &SharedRandom) -> u64 {
    if random.chance(400) { 0 } else { random.between(20, 1_000) }
}

fn draw_limit_bytes(random: &SharedRandom, small_per_mille: u64) -> i32 {
    if random.chance(small_per_mille) {
        random.between(1, SMALL_LIMIT_BYTES_MAX) as i32
    } else {
        LARGE_LIMIT_BYTES
    }
}

/// The state of a reader's fetch session. A reader without a session stays at [`SESSIONLESS_EPOCH`].
pub(super) struct Session {
    id: i32,
    epoch: i32,
    /// The partitions that the next request removes from the session.
    forgotten: Vec<ForgottenTopic>,
}

impl Session {
    pub(super) fn new(uses_session: bool) -> Session {
        Session { id: 0, epoch: if uses_session { 0 } else { SESSIONLESS_EPOCH }, forgotten: Vec::new() }
    }

    fn is_incremental(&self) -> bool {
        self.epoch > 0
    }

    /// Removes a partition from the session with the next request.
    pub(super) fn forget(&mut self, state: &AssignedPartition) {
        if self.is_incremental() && !state.is_new() {
            self.forgotten.push(ForgottenTopic {
                topic: state.partition.topic.to_string(),
                topic_id: state.partition.topic_id,
                partitions: vec![state.partition.index],
            });
        }
    }

    /// Builds the next request. An incremental one lists only the partitions that are new or have moved.
    pub(super) fn build_request(
        &mut self,
        options: &FetchOptions,
        assigned: &[AssignedPartition],
    ) -> FetchRequest {
        let mut topics: Vec<FetchTopic> = Vec::new();
        for state in assigned.iter().filter(|state| !self.is_incremental() || state.has_moved()) {
            let mut topic = build_fetch_topic(&state.partition, state.position());
            topic
                .partitions
                .iter_mut()
                .for_each(|entry| entry.partition_max_bytes = options.partition_max_bytes);
            match topics.last_mut().filter(|last| last.topic_id == topic.topic_id) {
                Some(last) => last.partitions.extend(topic.partitions),
                None => topics.push(topic),
            }
        }
        FetchRequest {
            max_wait_ms: options.wait_ms as i32,
            min_bytes: 1,
            max_bytes: options.max_bytes,
            isolation_level: i8::from(options.isolation == Isolation::ReadCommitted),
            session_id: self.id,
            session_epoch: self.epoch,
            topics,
            forgotten_topics_data: std::mem::take(&mut self.forgotten),
            ..FetchRequest::default()
        }
    }

    /// Advances the session after a response without a top-level error.
    pub(super) fn on_response(&mut self, response: &FetchResponse) {
        if self.epoch != SESSIONLESS_EPOCH {
            self.id = response.session_id;
            self.epoch = if self.id == 0 { 0 } else { self.epoch + 1 };
        }
    }

    /// Makes the next request a full one. As in the Java client, it names the old session, to close it.
    pub(super) fn reset(&mut self) {
        self.epoch = self.epoch.min(0);
    }
}
