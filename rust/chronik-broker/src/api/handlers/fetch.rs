//! Fetch (key 1), versions 4-18.
//!
//! Any replica, leader or follower, serves linearizable fetches: the response reflects every record that was
//! acknowledged before the request arrived. Before it reads its log, the replica passes the read gate (see
//! `gate` in `chronik_replica`), which confirms with the leader that the replica is up to date. A topic can
//! relax this with `chronik.read.consistency`.
//!
//! # A fetch at a follower
//!
//! A producer has just received the acknowledgement for offset 41. A consumer fetches from offset 41 at a
//! follower that has only applied the records up to offset 40:
//!
//! 1. The handler merges the request with its fetch session. It finds the partitions that are new or have changed
//!    in the metadata, authorizes the client, and enters their read gates.
//! 2. The node requests the statuses of the leader's node. They show that this partition has changed, if the
//!    follower did not know that yet, and that the other partitions of the session have not.
//! 3. The gate opens once the follower has applied the leader's commit index, and therefore offset 41. The follower
//!    reads the records and watermarks from one view of its state. Without the gate, it would have reported an
//!    empty result with high watermark 41. If the producer used `acks=1`, offset 41 may not be committed yet. A
//!    read that reaches the end of the log then waits for that commit, and is repeated.
//! 4. If there are fewer than `min_bytes` of records, the request waits for up to `max_wait_ms`, and reads
//!    again whenever a partition changes. This long poll does not pass the gate again.
//! 5. The handler omits the partitions that are unchanged within the session, and responds. Most records of a large
//!    response are read only while it is being sent (see `fetch/request/streaming`).
//!
//! If a size limit cuts the result short, the next fetch continues the read without steps 1 to 4, until a result would
//! reach the end of the log (see `fetch/request/continuing`).
//!
//! `fetch/request` implements these steps, and one loop in `fetch/request/waiting` drives steps 2 to 4. The header of
//! `fetch` lists the other modules.
//!
//! # Errors and redirects
//!
//! Partitions fail independently, and an error result has no watermarks. A partition that does not pass its
//! gate in time gets OFFSET_NOT_AVAILABLE or NOT_LEADER_OR_FOLLOWER, never an empty success. If only the commit
//! of a write with `acks=1` is late, a partition with committed records returns those. Once another partition has
//! something to return, pending gates delay the response only briefly (see `fetch/request/gates`).
//!
//! A leader redirects a consumer that specifies its rack to a follower in that rack (KIP-392), except on the
//! pinned address. A follower that cannot pass its gate redirects such a consumer back to the leader, if it
//! knows one, and the leader then serves the consumer for a while. Either redirect has watermarks that the leader's gate has
//! confirmed, because aiokafka takes any others for the end of the log.
//!
//! On the pinned address, partitions that this node cannot serve are forwarded (see `fetch/request/forwarding`).
//!
//! # Quotas
//!
//! The record bytes of the response count toward `consumer_byte_rate`. A client over its quota gets a
//! throttle time, and its connection is muted for that time.
//!
//! # Versions
//!
//! - 7: fetch sessions (KIP-227).
//! - 9: current leader epoch.
//! - 11: rack id (KIP-392).
//! - 12: diverging epoch.
//! - 13: topic ids.
//! - 16: leader hints with endpoints (KIP-951). The hint field exists from version 12, but is left empty
//!   because those versions cannot carry the leader's address.
//!
//! Not supported: fetches from replicas, including the replica state of version 15, because replication uses
//! Raft instead of Fetch.
//!
//! Tests: tests/follower_reads.rs, tests/read_your_writes.rs, tests/multi_partition.rs, tests/wide_fetches.rs,
//! tests/broker/test_read_your_writes.py, tests/broker/test_rack_consumers.py.

use chronik_metadata::MetaImage;
use chronik_replica::{Charge, MemoryUse};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse};

use super::{Context, HandlerResult};
use crate::api::fetch::request::ActiveFetch;
use crate::api::fetch::session::{EPOCH_NEW, SESSIONS_FROM, SessionKind};
use crate::api::fetch::subscription::Subscription;
use crate::api::interception::{finish_interception, intercept};
use crate::api::revocation::is_revocable;
use crate::limits;
use crate::state::connection::CloseReason;
use crate::state::counters::{add, increment};
use crate::state::interception::subject::Subject;

pub(crate) async fn handle(mut context: Context, mut request: FetchRequest) -> HandlerResult<FetchResponse> {
    if request.replica_id >= 0 || request.replica_state.replica_id >= 0 {
        return Err(CloseReason::CannotRespond(
            "Fetch requests from replicas are not supported; chronik replicates with Raft",
        ));
    }
    let _memory = admit_wide_fetch(&mut context, &mut request).await?;
    let (session, subscription) = match begin_session(&context, &request) {
        Ok(begun) => begun,
        Err(code) => return Ok(Some(FetchResponse { error_code: code, ..FetchResponse::default() })),
    };
    if subscription.len() > limits::FETCH_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in Fetch request"));
    }
    let faults =
        intercept(&mut context, ApiKey::Fetch, &|image| interception_subject(image, &subscription)).await;
    let mut fetch = ActiveFetch::new(context, &request, subscription);

    fetch.check_basis(&faults);
    // The Java client and kafka-python reject an incomplete response to a request for a new session.
    if !fetch
        .continue_reads(request.session_epoch == EPOCH_NEW && fetch.context.version >= SESSIONS_FROM)
        .await
    {
        // 1. Enter the read gates of the partitions that are known to have changed.
        fetch.admit_changed_partitions(&faults).await;
        fetch.update_timeline();

        // 2-4. Confirm the other partitions, pass the gates, read, and wait for `min_bytes` of records.
        fetch.wait_for_results(&faults).await;
    }

    // 5. Respond.
    fetch.inject_errors(&faults, true);
    fetch.update_timeline();
    let delivery = finish_interception(&fetch.context, &faults).await;
    let revocable =
        is_revocable(&fetch.context.broker, &fetch.context.connection).then(|| fetch.context.clone());
    let response = fetch.into_response(session);
    if let Some(context) = revocable {
        let has_records =
            |topic: &&FetchableTopicResponse| topic.partitions.iter().any(|data| !data.records.is_empty());
        let name = |topic: &FetchableTopicResponse| {
            TopicNameOrId::new(topic.topic.is_empty(), &topic.topic, topic.topic_id)
        };
        context
            .check_delivery(ApiKey::Fetch, response.responses.iter().filter(has_records).map(name))
            .await?;
    }
    delivery.map(|()| Some(response))
}

/// Waits for the memory of a fetch with many partitions that no session covers, which is 50 times that of its frame.
async fn admit_wide_fetch(
    context: &mut Context,
    request: &mut FetchRequest,
) -> Result<Option<Charge>, CloseReason> {
    let Context { broker, connection, arrived_ms, .. } = context;
    let partitions: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if partitions < limits::WIDE_FETCH_PARTITIONS
        || broker.fetch_sessions.borrow().charged_bytes(request, connection)
            >= partitions * limits::FETCH_SESSION_PARTITION_BYTES
    {
        return Ok(None);
    }
    let (config, deadline_ms) = (&broker.node.config, *arrived_ms + limits::WIDE_FETCH_ADMISSION_MS);
    let is_full = || config.memory.available(MemoryUse::Requests) == 0;
    if is_full() {
        config.reached_limits.record(
            "request_memory",
            format_args!(
                "delaying a fetch of {partitions} partitions by {}: requests fill their share of the memory \
                 limit; raise --memory-limit",
                connection.peer
            ),
        );
    }
    while is_full() {
        if *arrived_ms >= deadline_ms {
            return Err(CloseReason::CannotRespond("timed out waiting for the memory of a Fetch request"));
        }
        broker.runtime.sleep_until(*arrived_ms + limits::FETCH_MEMORY_CHECK_MS).await;
        // The deadlines of the request start at its admission.
        *arrived_ms = broker.runtime.now_ms();
    }
    let charge = config.memory.charge(MemoryUse::Requests, partitions * limits::WIDE_FETCH_PARTITION_BYTES);
    if config.memory.is_short(MemoryUse::Requests) {
        request.max_wait_ms = request.max_wait_ms.min(limits::WIDE_FETCH_TURN_MS);
    }
    Ok(Some(charge))
}

/// Returns the partitions that interception rules are matched against. These are all partitions of the
/// session, because an incremental request lists only those that have changed.
fn interception_subject(image: &MetaImage, subscription: &Subscription) -> Subject {
    let mut subject = Subject::default();
    for (topic, partition) in subscription.partitions() {
        subject.add_partitions(image, topic, vec![partition]);
    }
    subject
}

fn begin_session(
    context: &Context,
    request: &FetchRequest,
) -> Result<(SessionKind, Subscription), ErrorCode> {
    let broker = &context.broker;
    let mut sessions = broker.fetch_sessions.borrow_mut();
    let evicted = sessions.evicted;
    let settings = broker.topic_configs.broker_settings(&broker.node.image(), &broker.node.config);
    (sessions.max_sessions, sessions.now_ms) = (settings.fetch_sessions_max, context.arrived_ms);
    let (session, subscription) = sessions.begin_fetch(request, context.version, &context.connection)?;
    let counters = &broker.node.counters;
    if matches!(session, SessionKind::New(_)) {
        increment(&counters.fetch_sessions_created);
    }
    if sessions.evicted > evicted {
        add(&counters.fetch_sessions_evicted, (sessions.evicted - evicted) as usize);
    }
    Ok((session, subscription))
}
