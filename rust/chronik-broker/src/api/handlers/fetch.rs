//! Fetch (key 1), versions 4-18.
//!
//! Any replica, leader or follower, serves linearizable fetches: the response reflects every record that was
//! committed before the request arrived. Before it reads its log, the replica passes the read gate (see
//! `gate` in `chronik_replica`), which confirms with the leader that the replica is up to date. A topic can
//! relax this with `chronik.read.consistency`.
//!
//! # A fetch at a follower
//!
//! A producer has just received the acknowledgement for offset 41. A consumer fetches from offset 41 at a
//! follower that has only applied the records up to offset 40:
//!
//! 1. The handler merges the request with its fetch session, finds the partition in the metadata and
//!    authorizes the client.
//! 2. The partition enters the follower's read gate. The follower sends a ReadIndex request to the leader,
//!    which confirms its leadership with a quorum and responds with its commit index.
//! 3. The gate opens once the follower has applied that index, and therefore offset 41. The follower reads
//!    the records and watermarks from one view of its state. Without the gate, it would have reported an
//!    empty result with high watermark 41.
//! 4. If there are fewer than `min_bytes` of records, the request waits for up to `max_wait_ms`, and reads
//!    again whenever the partition changes. This long poll does not pass the gate again.
//! 5. The handler omits the partitions that are unchanged within the session, and responds.
//!
//! [`handle`] has these five steps. Each step advances the partitions that are in a particular
//! [`FetchState`]. The state machine is in `fetch/progress`, and the code that runs on the replica's shard is
//! in `fetch/partition`.
//!
//! # Errors and redirects
//!
//! Partitions fail independently, and an error result has no watermarks. A partition that does not pass its
//! gate in time gets OFFSET_NOT_AVAILABLE or NOT_LEADER_OR_FOLLOWER, never an empty success. Once another
//! partition has something to return, pending gates delay the response by at most 250 ms.
//!
//! A leader redirects a consumer that specifies its rack to a follower in that rack (KIP-392), except on the
//! pinned address. A follower that cannot pass its gate redirects such a consumer back to the leader, if it
//! knows one.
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
//! Tests: tests/follower_reads.rs, tests/read_your_writes.rs, tests/multi_partition.rs,
//! tests/broker/test_read_your_writes.py, tests/broker/test_rack_consumers.py.

use std::collections::HashSet;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll};

use chronik_metadata::MetaImage;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{GateErrorKind, Host, Role};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::common::LeaderIdAndEpoch;
use chronik_wire::messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use chronik_wire::types::{NodeId, PartitionKey};

use super::{Context, HandlerResult};
use crate::api::admin::throttling::{charge_and_throttle, find_quota};
use crate::api::fetch::leader_hint::leader_endpoints;
use crate::api::fetch::parked::ParkedWaiter;
use crate::api::fetch::partition::{self, FetchSpec, FetchTarget, RackInfo, ReadLimit, ReadOptions};
use crate::api::fetch::progress::{FetchState, PartitionFetch};
use crate::api::fetch::session::{FetchPlan, RequestedPartition, SessionKind};
use crate::api::interception::{finish_interception, intercept};
use crate::api::parts::BrokerParts;
use crate::limits;
use crate::shard::metadata::lookup::find_partition;
use crate::state::connection::CloseReason;
use crate::state::counters::{BrokerCounters, add, increment};
use crate::state::interception::faults::Faults;
use crate::state::interception::subject::{Subject, topic_name};
use crate::state::node_state::NodeState;
use crate::state::quotas::{Quota, QuotaType};
use crate::state::runtime::timeout_at;

const RACK_FROM: i16 = 11;
const BY_ID_FROM: i16 = 13;
const ENDPOINTS_FROM: i16 = 16;
const READ_COMMITTED: i8 = 1;
/// How long the fetch keeps waiting after the read gate's deadline. The gate normally responds by its
/// deadline, so this only limits the wait for a shard that is stalled.
const GATE_GRACE_MS: u64 = 500;

pub(crate) async fn handle(mut context: Context, request: FetchRequest) -> HandlerResult<FetchResponse> {
    if request.replica_id >= 0 || request.replica_state.replica_id >= 0 {
        return Err(CloseReason::CannotRespond(
            "Fetch requests from replicas are not supported; chronik replicates with Raft",
        ));
    }
    let plan = match begin_session(&context.broker, &request, context.version) {
        Ok(plan) => plan,
        Err(code) => return Ok(Some(FetchResponse { error_code: code, ..FetchResponse::default() })),
    };
    if plan.partitions.len() > limits::FETCH_PARTITIONS_MAX {
        return Err(CloseReason::CannotRespond("too many partitions in Fetch request"));
    }
    let faults =
        intercept(&mut context, ApiKey::Fetch, &|image| interception_subject(image, &plan.partitions)).await;
    let mut fetch = ActiveFetch::new(context, &request, plan.partitions);

    // 1. Find the partitions in this node's metadata and authorize the client.
    fetch.resolve_partitions();
    fetch.inject_errors(&faults, false);
    fetch.fail_unauthorized_partitions();
    fetch.update_timeline();

    // 2. Enter the read gates. Partitions that need no gate are read immediately.
    fetch.submit_to_replicas().await;
    fetch.retry_unresolved().await;

    // 3. Read each partition when its gate opens. Its replica then has every record that was committed before
    //    the request arrived.
    if fetch.has_gated_partition() {
        fetch.wait_for_gates().await;
    }

    // 4. Wait for `min_bytes` of records, up to `max_wait_ms`.
    if !fetch.can_respond() {
        fetch.long_poll().await;
    }

    // 5. Respond.
    fetch.inject_errors(&faults, true);
    fetch.update_timeline();
    let delivery = finish_interception(&fetch.context, &faults);
    let response = fetch.finish_and_build_response(plan.session);
    delivery.map(|()| Some(response))
}

/// A Fetch request in progress.
struct ActiveFetch {
    context: Context,
    /// The partitions in response order, which is also the order in which they consume `max_bytes`.
    partitions: Vec<PartitionFetch>,
    options: ReadOptions,
    quota: Option<Quota>,
    max_bytes: usize,
    min_bytes: usize,
    gate_deadline_ms: u64,
    long_poll_deadline_ms: u64,
}

impl ActiveFetch {
    fn new(context: Context, request: &FetchRequest, requested: Vec<RequestedPartition>) -> ActiveFetch {
        let config = &context.broker.node.config;
        let wait_ms = u64::try_from(request.max_wait_ms).unwrap_or(0).min(limits::FETCH_WAIT_MS_MAX);
        let gate_ms = wait_ms.max(limits::GATE_WAIT_MS_MIN).min(config.gate_cap_ms);
        let racks = rack_info_for_redirect(&context, &request.rack_id);
        let quota = find_quota(&context, QuotaType::Fetch);
        // Limit the response to the quota's burst size. A larger one could throttle the client for longer
        // than its request timeout.
        let quota_bytes = quota.as_ref().map_or(limits::FETCH_RESPONSE_BYTES_MAX, Quota::burst_bytes);
        let broker = &context.broker;
        let settings = broker.topic_configs.broker_settings(&broker.node.image(), config);
        let max_bytes = usize::try_from(request.max_bytes).unwrap_or(0).min(settings.fetch_max_bytes);
        let max_bytes = max_bytes.min(limits::FETCH_RESPONSE_BYTES_MAX).min(quota_bytes);
        ActiveFetch {
            partitions: requested
                .into_iter()
                .map(|(topic, requested)| PartitionFetch::new(topic, requested))
                .collect(),
            options: ReadOptions {
                version: context.version,
                committed_only: request.isolation_level == READ_COMMITTED,
                fetch_from_followers: config.fetch_from_followers,
                racks,
            },
            quota,
            max_bytes,
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes),
            gate_deadline_ms: context.arrived_ms + gate_ms,
            long_poll_deadline_ms: context.arrived_ms + wait_ms,
            context,
        }
    }

    /// Looks up the `Unresolved` partitions in the current metadata image.
    fn resolve_partitions(&mut self) {
        let broker = &self.context.broker;
        let image = broker.node.image();
        for part in self.partitions.iter_mut().filter(|part| part.is_unresolved()) {
            if let Some(found) = find_partition(&image, &part.topic, part.request.partition) {
                let settings = broker.topic_configs.get(&image, &found.topic, &broker.node.config);
                part.on_resolved(FetchTarget { key: found.key, consistency: settings.read_consistency });
            }
        }
    }

    /// Fails the partitions that the client may not read. The ACLs are checked on every request of a session.
    fn fail_unauthorized_partitions(&mut self) {
        for part in &mut self.partitions {
            match self.context.permissions.authorize_topic_name_or_id(&part.topic) {
                Ok(()) => {}
                // The metadata may be stale: `retry_unresolved` authorizes this partition again.
                Err(ErrorCode::UNKNOWN_TOPIC_ID) if part.is_unresolved() => {}
                Err(code) => part.fail(code),
            }
        }
    }

    /// Submits the `Resolved` partitions to their replicas, and reads those that need no gate.
    async fn submit_to_replicas(&mut self) {
        let deadline_ms = self.gate_deadline_ms;
        // Submit all before awaiting any, so that the gates are entered concurrently.
        let mut replies = Vec::new();
        for part in &mut self.partitions {
            let FetchState::Resolved(target) = *part.state() else { continue };
            let spec = FetchSpec::new(target, &part.request, &self.options);
            let admit = move |host: &mut Host| partition::admit(host, &spec, deadline_ms);
            replies.push((part, target, self.context.broker.hosts.run_on_host(target.key, admit)));
        }
        for (part, target, reply) in replies {
            match reply.await {
                Ok(admission) => part.on_admission(target, admission),
                Err(_) => part.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            }
        }
        self.read_partitions().await;
    }

    /// Looks up the `Unresolved` partitions again after passing the metadata read gate, because a node with
    /// stale metadata must not report a new topic as unknown. If the request also has resolved partitions,
    /// the wait is limited to `GATE_STRAGGLER_MS_MAX`.
    async fn retry_unresolved(&mut self) {
        if !self.partitions.iter().any(PartitionFetch::is_unresolved) {
            return;
        }
        let deadline_ms = if self.partitions.iter().all(PartitionFetch::is_unresolved) {
            self.gate_deadline_ms
        } else {
            self.gate_deadline_ms.min(self.context.arrived_ms + limits::GATE_STRAGGLER_MS_MAX)
        };
        let is_current = self.context.broker.controller.pass_metadata_gate(deadline_ms).await.is_ok();
        self.resolve_partitions();
        self.fail_unauthorized_partitions();
        for part in self.partitions.iter_mut().filter(|part| part.is_unresolved()) {
            part.fail(if is_current {
                part.topic.unknown_topic_error()
            } else {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            });
        }
        self.submit_to_replicas().await;
    }

    /// Waits until no partition is `Gated`, and reads each one as its gate opens. Once there is something to return,
    /// the remaining gates get at most `GATE_STRAGGLER_MS_MAX`.
    async fn wait_for_gates(&mut self) {
        let broker = Rc::clone(&self.context.broker);
        self.context.add_trace_step("waits at the read gate");
        let entered_us = broker.runtime.now_us();
        let mut deadline_ms = self.gate_deadline_ms + GATE_GRACE_MS;
        while self.has_gated_partition() {
            if is_injected(Mutant::PendingGateSkipped) && self.has_result() {
                self.read_without_gates().await;
                break;
            }
            if self.has_result() {
                deadline_ms = deadline_ms.min(broker.runtime.now_ms() + limits::GATE_STRAGGLER_MS_MAX);
            }
            if timeout_at(&*broker.runtime, deadline_ms, poll_fn(|task| self.poll_gates(task)))
                .await
                .is_none()
            {
                self.fail_pending_gates();
                break;
            }
            self.finish_failed_gates().await;
            self.read_partitions().await;
        }
        broker.node.counters.gate_timings.add(broker.runtime.now_us().saturating_sub(entered_us));
    }

    /// Polls the read gate of every `Gated` partition. Returns `Ready` if at least one has responded.
    fn poll_gates(&mut self, task: &mut TaskContext<'_>) -> Poll<()> {
        let mut responded = false;
        for part in &mut self.partitions {
            responded |= part.poll_gate(task);
        }
        if responded { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Fails the partitions that are still `Gated`. The consumer would interpret an empty success as the end
    /// of the log, which the replica has not confirmed.
    fn fail_pending_gates(&mut self) {
        let code = crate::shard::errors::from_fetch_gate_error(GateErrorKind::Behind, self.context.version);
        for part in self.partitions.iter_mut().filter(|part| part.is_waiting_at_gate()) {
            increment(&self.context.broker.node.counters.fetches_refused_by_gate);
            part.fail(code);
        }
    }

    /// Builds the results of the `GateFailed` partitions.
    ///
    /// A client that chose this follower by its rack is redirected to the leader instead of getting the
    /// error. After an error, some clients (kafka-python, kafkajs) keep fetching from this node for as long
    /// as Metadata lists it, which can be minutes if only its link to the leader is down. The redirect has no
    /// watermarks. It is sent only after the gate's deadline, so two nodes that disagree about the leader
    /// cannot bounce a client back and forth at network speed.
    async fn finish_failed_gates(&mut self) {
        if !self.partitions.iter().any(|part| matches!(part.state(), FetchState::GateFailed { .. })) {
            return;
        }
        let broker = &self.context.broker;
        let mut used_bytes = self.record_bytes();
        for part in &mut self.partitions {
            let FetchState::GateFailed { target, role, error } = *part.state() else { continue };
            increment(&broker.node.counters.fetches_refused_by_gate);
            let spec = FetchSpec::new(target, &part.request, &self.options);
            let limit = ReadLimit::new(&part.request, self.max_bytes, used_bytes);
            let read =
                move |host: &mut Host| partition::serve_after_gate_failure(host, &spec, &error, role, limit);
            let Ok(result) = broker.logs.read(target.key, read).await else {
                part.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER);
                continue;
            };
            // Only these error kinds mean that the gate's deadline has passed. The others, a stopped or
            // removed replica, are reported earlier and cause no redirect.
            let timed_out = matches!(error.kind, GateErrorKind::Behind | GateErrorKind::NoLeader);
            let chosen_by_rack = role == Role::Follower && self.options.racks.is_some();
            if timed_out
                && chosen_by_rack
                && result.data.error_code != ErrorCode::NONE
                && let Some(leader) = remote_leader(&broker.node, target.key)
            {
                part.finish(partition::redirect_data(part.request.partition, leader));
            } else {
                part.finish(result.data);
            }
            used_bytes += part.record_bytes();
        }
    }

    /// Reads the `Readable` partitions in order. Each read is limited to the part of `max_bytes` that the
    /// other partitions have not used.
    async fn read_partitions(&mut self) {
        let mut used_bytes = self.record_bytes();
        for part in &mut self.partitions {
            let FetchState::Readable(permit) = *part.state() else { continue };
            // This read replaces the result of an earlier one.
            used_bytes -= part.record_bytes();
            let spec = FetchSpec::new(permit.target, &part.request, &self.options)
                .with_gate_index(permit.gate_index);
            let limit = ReadLimit::new(&part.request, self.max_bytes, used_bytes);
            let read = move |host: &mut Host| partition::read_partition(host, &spec, permit.role, limit);
            match self.context.broker.logs.read(permit.target.key, read).await {
                Ok(result) => part.on_read(permit, result),
                Err(_) => part.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            }
            used_bytes += part.record_bytes();
        }
    }

    /// Reads the `Served` partitions again whenever they change, until the response can be sent or
    /// `max_wait_ms` has passed.
    async fn long_poll(&mut self) {
        let broker = Rc::clone(&self.context.broker);
        let keys: Vec<PartitionKey> =
            self.partitions.iter().filter_map(PartitionFetch::long_poll_key).collect();
        if keys.is_empty() || broker.runtime.now_ms() >= self.long_poll_deadline_ms {
            return;
        }
        increment(&broker.node.counters.fetches_parked);
        self.context.add_trace_step("waits for records");
        let parked = ParkedWaiter::new(broker.hosts.clone(), keys).await;
        // Read again, because records that were applied between the first read and the registration of the
        // waiter did not wake it.
        self.partitions.iter_mut().for_each(PartitionFetch::mark_for_reread);
        self.read_partitions().await;
        while !self.can_respond() {
            let Some(changed) =
                timeout_at(&*broker.runtime, self.long_poll_deadline_ms, parked.waiter.wait_for_changes())
                    .await
            else {
                return;
            };
            let changed: HashSet<PartitionKey> = changed.into_iter().collect();
            for part in &mut self.partitions {
                if part.long_poll_key().is_some_and(|key| changed.contains(&key)) {
                    part.mark_for_reread();
                }
            }
            self.read_partitions().await;
        }
    }

    fn has_gated_partition(&self) -> bool {
        self.partitions.iter().any(PartitionFetch::is_waiting_at_gate)
    }

    /// Whether the response can be sent without waiting for more records.
    fn can_respond(&self) -> bool {
        self.has_result() || self.min_bytes == 0 || self.partitions.is_empty()
    }

    /// Whether there is something to return: enough records, an error, a redirect or a diverging epoch.
    fn has_result(&self) -> bool {
        self.record_bytes() >= self.min_bytes.max(1) || self.partitions.iter().any(PartitionFetch::is_done)
    }

    fn record_bytes(&self) -> usize {
        self.partitions.iter().map(PartitionFetch::record_bytes).sum()
    }

    /// Builds the response, and updates the fetch session, the quota and the counters.
    fn finish_and_build_response(mut self, session: SessionKind) -> FetchResponse {
        let broker = Rc::clone(&self.context.broker);
        let mut sessions = broker.fetch_sessions.borrow_mut();
        let throttle_time_ms = self
            .quota
            .as_ref()
            .map_or(0, |quota| charge_and_throttle(&self.context, quota, self.record_bytes()));
        let mut response = FetchResponse {
            throttle_time_ms,
            session_id: match session {
                SessionKind::Sessionless => 0,
                SessionKind::New(id) | SessionKind::Incremental(id) => id,
            },
            ..FetchResponse::default()
        };
        let mut with_records = HashSet::new();
        let mut hints = Vec::new();
        for mut part in std::mem::take(&mut self.partitions) {
            if self.context.connection.is_client() {
                update_counters(&broker.node.counters, &part);
                if let Some(key) = part.diagnostics().key {
                    broker.node.topic_traffic.count_fetched(key.topic, part.result.records.chunks());
                }
            }
            log_fetch(&self.context, &part);
            part.result.error_code = crate::shard::errors::downgrade_for_version(
                part.result.error_code,
                ApiKey::Fetch,
                self.context.version,
            );
            if !part.result.records.is_empty() {
                with_records.insert((part.topic.clone(), part.request.partition));
            }
            // Omit the leader hint in two cases. A client of the pinned address knows only this node. In
            // versions without `node_endpoints`, the client may not know the hinted leader's address, and
            // kafka-python then raises an exception in the application. Without the hint, the error makes the
            // client refresh its metadata.
            if self.context.connection.pinned || self.context.version < ENDPOINTS_FROM {
                part.result.current_leader = LeaderIdAndEpoch::default();
            }
            if !sessions.record_result(session, &part.topic, &part.result) {
                continue;
            }
            if part.result.current_leader.leader_id >= 0 {
                hints.push(part.result.current_leader.clone());
            }
            push_partition(&mut response.responses, &part.topic, part.result);
        }
        sessions.move_served_partitions_to_end(session, &with_records);
        if !hints.is_empty() {
            let listener = self.context.connection.listener.as_deref();
            response.node_endpoints = leader_endpoints(&broker.node.image(), &hints, listener);
        }
        response
    }
}

/// Test support: interceptions, timelines and a mutant.
impl ActiveFetch {
    /// Applies the errors that interceptions inject. `after_serving` selects those that replace a served
    /// result; otherwise it applies those that reject a partition before it is read.
    fn inject_errors(&mut self, faults: &Faults, after_serving: bool) {
        if !faults.has_errors() {
            return;
        }
        let image = self.context.broker.node.image();
        for part in &mut self.partitions {
            let (topic, partition) = (topic_name(&image, &part.topic), Some(part.request.partition));
            if let Some(code) = faults.error_for(topic, partition)
                && faults.rejects(topic, partition) != after_serving
            {
                part.fail(code);
            }
        }
    }

    fn update_timeline(&self) {
        if let Some(trace) = &self.context.trace {
            let partitions =
                self.partitions.iter().map(|PartitionFetch { topic, request, result, .. }| {
                    (topic, request.partition, request.fetch_offset, result)
                });
            trace.record_fetch_results(&self.context.broker.node.image(), partitions);
        }
    }

    /// Implements a mutant (injected bug): reads the `Gated` partitions as if their gates had opened.
    async fn read_without_gates(&mut self) {
        for part in &mut self.partitions {
            match *part.state() {
                FetchState::Gated { target, role, .. } => part.skip_gate(target, role),
                _ => part.mark_for_reread(),
            }
        }
        self.read_partitions().await;
    }
}

/// Returns the partitions that interception rules are matched against. These are all partitions of the
/// session, because an incremental request lists only those that have changed.
fn interception_subject(image: &MetaImage, partitions: &[RequestedPartition]) -> Subject {
    let mut subject = Subject::default();
    for (topic, requested) in partitions {
        subject.add_partitions(image, topic, vec![requested.partition]);
    }
    subject
}

fn begin_session(broker: &BrokerParts, request: &FetchRequest, version: i16) -> Result<FetchPlan, ErrorCode> {
    let mut sessions = broker.fetch_sessions.borrow_mut();
    let evicted = sessions.evicted;
    let settings = broker.topic_configs.broker_settings(&broker.node.image(), &broker.node.config);
    sessions.max_sessions = settings.fetch_sessions_max;
    let plan = sessions.begin_fetch(request, version, version >= BY_ID_FROM)?;
    let counters = &broker.node.counters;
    if matches!(plan.session, SessionKind::New(id) if id != 0) {
        increment(&counters.fetch_sessions_created);
    }
    if sessions.evicted > evicted {
        increment(&counters.fetch_sessions_evicted);
    }
    Ok(plan)
}

/// Returns the racks from which a preferred read replica is chosen. Returns `None` if the client must not be
/// redirected: it has sent no rack id, it uses the pinned address, or follower fetches are disabled.
fn rack_info_for_redirect(context: &Context, client_rack: &str) -> Option<Arc<RackInfo>> {
    let config = &context.broker.node.config;
    if client_rack.is_empty()
        || context.version < RACK_FROM
        || context.connection.pinned
        || !config.fetch_from_followers
    {
        return None;
    }
    let image = context.broker.node.image();
    let live_node_racks = context.broker.node.with_cluster_view(|view| view.live_nodes());
    let live_node_racks = live_node_racks
        .into_iter()
        .filter_map(|node| Some((node, image.brokers.get(&node)?.rack.clone()?)))
        .collect();
    Some(Arc::new(RackInfo {
        client_rack: client_rack.to_owned(),
        local_rack: config.rack.clone(),
        live_node_racks,
    }))
}

/// Returns the leader of the partition if it is known and is another node.
fn remote_leader(node: &NodeState, key: PartitionKey) -> Option<NodeId> {
    let leader = node.with_cluster_view(|view| view.leadership(key).and_then(|known| known.leader));
    leader.filter(|leader| *leader != node.config.node)
}

/// Appends a partition to the response, and starts a new topic entry unless the last one is for the same
/// topic.
fn push_partition(responses: &mut Vec<FetchableTopicResponse>, topic: &TopicNameOrId, data: PartitionData) {
    let is_same_topic =
        responses.last().is_some_and(|last| last.topic == topic.name() && last.topic_id == topic.id());
    if !is_same_topic {
        responses.push(FetchableTopicResponse {
            topic: topic.name(),
            topic_id: topic.id(),
            partitions: Vec::new(),
        });
    }
    if let Some(last) = responses.last_mut() {
        last.partitions.push(data);
    }
}

/// Logs which replica served the partition and whether it had to wait at the gate. Operators rely on this line.
fn log_fetch(context: &Context, part: &PartitionFetch) {
    let diagnostics = part.diagnostics();
    tracing::debug!(
        target: "chronik_server::fetch_handler",
        node = context.broker.node.config.node.0,
        client = context.client_id.as_deref().unwrap_or_default(),
        partition = diagnostics.key.map(tracing::field::debug),
        offset = part.request.fetch_offset,
        role = ?diagnostics.role,
        gate_waited = diagnostics.gate_waited,
        error = part.result.error_code.0,
        bytes = part.record_bytes(),
        "fetch"
    );
}

/// Counts the partition's result. A redirect does not count as a served fetch.
fn update_counters(counters: &BrokerCounters, part: &PartitionFetch) {
    counters.count_partition_error(part.result.error_code);
    add(&counters.bytes_fetched, part.record_bytes());
    if part.result.diverging_epoch.end_offset >= 0 {
        increment(&counters.epochs_diverging);
    }
    if part.result.preferred_read_replica >= 0 {
        increment(&counters.preferred_replica_hints);
    } else if part.result.error_code == ErrorCode::NONE {
        let is_leader = part.diagnostics().role == Some(Role::Leader);
        increment(if is_leader {
            &counters.fetches_served_as_leader
        } else {
            &counters.fetches_served_as_follower
        });
    }
}
