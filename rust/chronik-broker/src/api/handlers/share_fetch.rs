//! ShareFetch (key 78), versions 1-2.
//!
//! A member of a share group acquires available records from the partitions of its share session. The
//! acquisition locks expire on the broker clock. The same request can acknowledge records that the member
//! acquired earlier; fetching and acknowledging run concurrently. Acknowledgements take effect, and the
//! response is sent, once the share coordinator has committed them.
//!
//! Each partition first passes its read gate to confirm that this node is the leader. A partition with
//! another leader gets an error with a leader hint. If no records are available, the request waits for the commit
//! of the writes that were acknowledged with `acks=1`, and then for up to `max_wait_ms`. The record bytes count
//! toward `consumer_byte_rate`, as for Fetch.
//!
//! Version 2 adds strict record limits (KIP-1206) and lock renewal (KIP-1222).
//!
//! On the pinned address, partitions with another leader are forwarded (see `api/share_groups/forwarding`). The leaders
//! take turns, and a response has the records of one of them.
//!
//! Tests: tests/share_fetches.rs, tests/clients/test_java.py.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use chronik_coordinator::share::{AcquireMode, AcquireRequest, AcquiredRange};
use chronik_replica::{GateDeadline, Watch};
use chronik_wire::api::ApiKey;
use chronik_wire::codec::Records;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::share_fetch::{
    AcquiredRecords, PartitionData, ShareFetchRequest, ShareFetchResponse, ShareFetchableTopicResponse,
};
use chronik_wire::types::{NodeId, Offset};
use futures_util::future::select_all;
use tokio::sync::{oneshot, watch};

use super::share_acknowledge::submit_acknowledgements;
use super::{Context, HandlerResult};
use crate::api::admin::throttling::{charge_and_throttle, find_quota};
use crate::api::share_groups::forwarding::{
    RemoteLeader, awaited_receipt, close_when_idle, group_by_node, is_probe,
};
use crate::api::share_groups::partitions::{LedPartition, confirm_leadership, gate_error_code, leader_hints};
use crate::limits;
use crate::shard::response_memory;
use crate::shard::share_groups::acknowledgements::PartitionAcknowledgements;
use crate::shard::share_groups::rules::{ShareRules, sessions_max};
use crate::state::connection::CloseReason;
use crate::state::counters::increment;
use crate::state::quotas::{Quota, QuotaType};
use crate::state::runtime::timeout_at;
use crate::state::share_groups::leader_requests::{AcquiredBatches, ShareLeaderRequest};
use crate::state::share_groups::sessions::{EPOCH_OPEN, SessionPlan, ShareMember};
use crate::state::share_groups::table::ShareHandle;

const RENEWALS_FROM: i16 = 2;
const ACQUIRE_MODE_RECORD_LIMIT: i8 = 1;

/// The topic id and partition index that identify a partition in a share session.
type SharePartitionId = (chronik_wire::types::TopicId, i32);

pub(crate) async fn handle(
    context: Context,
    mut request: ShareFetchRequest,
) -> HandlerResult<ShareFetchResponse> {
    let error_response =
        |code| Ok(Some(ShareFetchResponse { error_code: code, ..ShareFetchResponse::default() }));
    let member = match ShareMember::from_ids(request.group_id.as_ref(), request.member_id.as_ref()) {
        Ok(member) => member,
        Err(code) => return error_response(code),
    };
    let renews = context.version >= RENEWALS_FROM && request.is_renew_ack;
    let fetch_limits = request.max_bytes | request.min_bytes | request.max_records | request.max_wait_ms;
    if renews && fetch_limits != 0 {
        return error_response(ErrorCode::INVALID_REQUEST);
    }
    if request.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>()
        > limits::REQUEST_PARTITIONS_MAX
    {
        return Err(CloseReason::TooManyItems("too many partitions in ShareFetch request"));
    }
    if is_probe(&context, &request) && request.share_session_epoch > EPOCH_OPEN {
        for partition in listed_partitions(&request) {
            context.broker.node.share.confirm_delivery(&member, partition, request.share_session_epoch);
        }
        return Ok(Some(ShareFetchResponse::default()));
    }
    if is_probe(&context, &request) {
        let Some(mut activity) = context.broker.node.share.watch_session(&member) else {
            return error_response(ErrorCode::SHARE_SESSION_NOT_FOUND);
        };
        tokio::select! {
            biased;
            _ = activity.changed() => {}
            () = ActiveShareFetch::new(&context, &member, &request).probe(listed_partitions(&request)) => {}
        }
        return Ok(Some(ShareFetchResponse::default()));
    }
    let plan = match begin_session(&context, &member, &request) {
        Ok(plan) => plan,
        Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED) => {
            // Delay the error by `max_wait_ms`, because the client retries immediately.
            context.broker.runtime.sleep_until(wait_deadline_ms(&context, &request)).await;
            return error_response(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        }
        Err(code) => return error_response(code),
    };
    let acknowledgements = take_acknowledgements(&mut request);
    let fetches = !plan.closes_session && !renews && request.max_records > 0 && request.max_bytes > 0;
    let partitions = if fetches { plan.partitions } else { Vec::new() };
    let acknowledged: Vec<SharePartitionId> =
        acknowledgements.iter().map(|(partition, _)| *partition).collect();
    let acknowledging = submit_acknowledgements(&context, member.clone(), acknowledgements, renews);
    let by_node = group_by_node(&context, partitions, |partition| *partition);
    let forwards = by_node.keys().any(|node| *node != context.broker.node.config.node);
    let fetch = ActiveShareFetch::new(&context, &member, &request);
    let fetching = async {
        if forwards {
            // Boxed, so that this case does not enlarge the future of every request.
            Box::pin(fetch.run_at_nodes(by_node.into_iter().collect())).await
        } else {
            fetch.run(by_node.into_values().flatten().collect()).await
        }
    };
    let fetching = async {
        tokio::select! {
            biased;
            () = context.connection.disconnected() => Err(CloseReason::Abandoned),
            parts = fetching => Ok(parts),
        }
    };
    // Two requests of a forwarded session must not be in flight together, because they could overtake each other.
    let (codes, parts) =
        if forwards { (acknowledging.await, fetching.await) } else { tokio::join!(acknowledging, fetching) };
    if plan.closes_session {
        context.broker.node.share.close_session(&member, None);
    }
    let acknowledgements = acknowledged.into_iter().zip(codes).collect();
    let response = build_response(&context, &member, parts?, acknowledgements, plan.opened_session.is_some());
    let delivered = response
        .responses
        .iter()
        .filter(|topic| topic.partitions.iter().any(|data| !data.records.is_empty()));
    context
        .check_delivery(ApiKey::ShareFetch, delivered.map(|topic| TopicNameOrId::Id(topic.topic_id)))
        .await?;
    Ok(Some(response))
}

fn wait_deadline_ms(context: &Context, request: &ShareFetchRequest) -> u64 {
    let wait_ms = u64::try_from(request.max_wait_ms).unwrap_or(0).min(limits::FETCH_WAIT_MS_MAX);
    context.arrived_ms + wait_ms
}

fn listed_partitions(request: &ShareFetchRequest) -> Vec<SharePartitionId> {
    let topics = request.topics.iter();
    topics
        .flat_map(|topic| topic.partitions.iter().map(|entry| (topic.topic_id, entry.partition_index)))
        .collect()
}

/// Removes the acknowledgement batches from the request and returns them by partition.
fn take_acknowledgements(request: &mut ShareFetchRequest) -> Vec<PartitionAcknowledgements> {
    let topics = request.topics.iter_mut();
    let partitions =
        topics.flat_map(|topic| topic.partitions.iter_mut().map(|partition| (topic.topic_id, partition)));
    let acknowledgements = partitions.map(|(topic, partition)| {
        ((topic, partition.partition_index), std::mem::take(&mut partition.acknowledgement_batches))
    });
    acknowledgements.filter(|(_, batches)| !batches.is_empty()).collect()
}

/// One partition of a ShareFetch request, and its result so far.
struct SharePartitionFetch {
    partition: SharePartitionId,
    /// The partition and the handle of its share-partition leader. `None` if the read gate did not
    /// confirm that this node leads the partition, or if the client is not authorized.
    leader: Option<(LedPartition, ShareHandle)>,
    error: ErrorCode,
    acquired: AcquiredBatches,
}

impl SharePartitionFetch {
    fn new(partition: SharePartitionId, error: ErrorCode) -> SharePartitionFetch {
        SharePartitionFetch { partition, leader: None, error, acquired: AcquiredBatches::default() }
    }
}

/// The fetching half of a ShareFetch request in progress.
struct ActiveShareFetch {
    context: Context,
    member: ShareMember,
    mode: AcquireMode,
    records_max: i64,
    batch_records: i64,
    bytes_max: usize,
    quota: Option<Quota>,
    gate_deadline: GateDeadline,
    long_poll_deadline_ms: u64,
    /// Whether the records that are found stay available.
    is_probe: bool,
    awaited_receipt: Option<i32>,
}

/// The per-partition results of a share fetch, and the quota to charge for them.
struct ShareFetchResult {
    parts: Vec<SharePartitionFetch>,
    quota: Option<Quota>,
}

impl ActiveShareFetch {
    fn new(context: &Context, member: &ShareMember, request: &ShareFetchRequest) -> ActiveShareFetch {
        let quota = find_quota(context, QuotaType::Fetch);
        let quota_bytes = quota.as_ref().map_or(limits::FETCH_RESPONSE_BYTES_MAX, Quota::burst_bytes);
        let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0);
        let strict =
            context.version >= RENEWALS_FROM && request.share_acquire_mode == ACQUIRE_MODE_RECORD_LIMIT;
        let long_poll_deadline_ms = wait_deadline_ms(context, request);
        ActiveShareFetch {
            context: context.clone(),
            member: member.clone(),
            mode: if strict { AcquireMode::RecordLimit } else { AcquireMode::BatchOptimized },
            records_max: request.max_records.into(),
            batch_records: request.batch_size.max(1).into(),
            bytes_max: bytes_max.min(limits::FETCH_RESPONSE_BYTES_MAX).min(quota_bytes),
            quota,
            gate_deadline: context.fetch_gate_deadline(long_poll_deadline_ms - context.arrived_ms),
            long_poll_deadline_ms,
            is_probe: false,
            awaited_receipt: awaited_receipt(context, request),
        }
    }

    /// Waits like [`ActiveShareFetch::run`], but acquires nothing.
    async fn probe(self, partitions: Vec<SharePartitionId>) {
        let mode = AcquireMode::RecordLimit;
        ActiveShareFetch { is_probe: true, mode, records_max: 1, bytes_max: 1, ..self }.run(partitions).await;
    }

    async fn run(self, partitions: Vec<SharePartitionId>) -> ShareFetchResult {
        let broker = &self.context.broker;
        let led = confirm_leadership(&self.context, &partitions, self.gate_deadline).await;
        let part = |(partition, led): (SharePartitionId, Result<_, ErrorCode>)| {
            let allowed =
                self.context.permissions.authorize_topic_name_or_id(&TopicNameOrId::Id(partition.0));
            let leader = allowed.and(led).map(|led: LedPartition| {
                (led, broker.share_leaders.get_or_start_leader(&self.member.group, led.key, led.epoch))
            });
            let (leader, error) = match leader {
                Ok(leader) => (Some(leader), ErrorCode::NONE),
                Err(code) => (None, code),
            };
            SharePartitionFetch { leader, ..SharePartitionFetch::new(partition, error) }
        };
        let mut parts: Vec<SharePartitionFetch> = partitions.into_iter().zip(led).map(part).collect();
        self.acquire_records(&mut parts).await;
        if !has_records_or_error(&parts) {
            self.wait_for_acknowledged_writes(&mut parts).await;
        }
        if !has_records_or_error(&parts) {
            self.long_poll(&mut parts).await;
        }
        ShareFetchResult { parts, quota: self.quota }
    }

    /// Acquires records again once the writes that were acknowledged with `acks=1` before the request are committed.
    async fn wait_for_acknowledged_writes(&self, parts: &mut [SharePartitionFetch]) {
        let mut has_waited = false;
        for part in parts.iter_mut() {
            let Some((led, _)) = &part.leader else { continue };
            has_waited |= led.pass.acknowledged.is_some();
            let passed = self.context.broker.hosts.await_acknowledged(led.key, led.pass, self.gate_deadline);
            part.error = passed
                .await
                .map_or_else(|kind| gate_error_code(&self.context, led.key, kind), |_| ErrorCode::NONE);
        }
        if has_waited {
            self.acquire_records(parts).await;
        }
    }

    /// Acquires the available records from each share-partition leader in order, until the record or byte
    /// limit is reached.
    async fn acquire_records(&self, parts: &mut [SharePartitionFetch]) {
        let runtime = &*self.context.broker.runtime;
        // With distant followers, the gate may have taken the whole wait.
        let deadline_ms = self.long_poll_deadline_ms.max(runtime.now_ms() + limits::GATE_WAIT_MS_MIN);
        let memory = &self.context.broker.node.config.memory;
        let bytes_max = self.bytes_max.min(response_memory::allowance(memory));
        let (mut records, mut bytes) = (0, 0);
        for part in parts {
            let Some((_, handle)) = part.leader.as_mut().filter(|_| part.error == ErrorCode::NONE) else {
                continue;
            };
            if records >= self.records_max || bytes >= bytes_max {
                return;
            }
            handle.changes.borrow_and_update();
            let acquire = AcquireRequest {
                member: Arc::clone(&self.member.member),
                records_max: self.records_max - records,
                batch_size: self.batch_records,
                mode: self.mode,
            };
            let (reply, receiver) = oneshot::channel();
            let message = ShareLeaderRequest::Fetch {
                request: acquire,
                bytes_max: bytes_max - bytes,
                is_probe: self.is_probe,
                awaited_receipt: self.awaited_receipt,
                reply,
            };
            let result = async {
                handle.inbox.send(message).await.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
                receiver.await.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)?
            };
            match timeout_at(runtime, deadline_ms, result).await {
                Some(Ok(acquired)) => {
                    records += acquired.ranges.iter().map(record_count).sum::<i64>();
                    bytes += acquired.batches.iter().map(|batch| batch.len()).sum::<usize>();
                    part.acquired = acquired;
                }
                Some(Err(code)) => part.error = code,
                // The share-partition leader did not respond in time, typically because it is still loading
                // its state.
                None => part.error = ErrorCode::OFFSET_NOT_AVAILABLE,
            }
        }
    }

    /// Waits until records have been acquired, an error occurs or `max_wait_ms` has passed. Records become
    /// available when they are appended or released.
    async fn long_poll(&self, parts: &mut [SharePartitionFetch]) {
        let broker = &self.context.broker;
        if broker.runtime.now_ms() >= self.long_poll_deadline_ms {
            return;
        }
        increment(&broker.node.counters.share_fetches_parked);
        let mut watch = Watch::new(&broker.node.statuses);
        parts.iter().filter_map(|part| part.leader.as_ref()).for_each(|(led, _)| watch.add(led.key));
        loop {
            // Records may have arrived before the watch began, so try first. Any later change wakes
            // the request.
            self.acquire_records(parts).await;
            if has_records_or_error(parts) {
                return;
            }
            let handles = parts.iter_mut().filter_map(|part| part.leader.as_mut());
            let released = wait_for_any_change(handles.map(|(_, handle)| &mut handle.changes).collect());
            let change = async {
                tokio::select! {
                    biased;
                    _ = watch.wait_for_changes() => {}
                    () = released => {}
                }
            };
            if timeout_at(&*broker.runtime, self.long_poll_deadline_ms, change).await.is_none() {
                return;
            }
        }
    }
}

/// A fetch on the pinned address, of partitions with different leaders.
impl ActiveShareFetch {
    /// Returns the records of the first node that has any, so that no locks are held during a wait for another node.
    async fn run_at_nodes(self, mut nodes: Vec<(NodeId, Vec<SharePartitionId>)>) -> ShareFetchResult {
        let (share, runtime) = (&self.context.broker.node.share, &*self.context.broker.runtime);
        let last_source = share.with_forwarding(&self.member, |forwarding| forwarding.last_source);
        let first = nodes.partition_point(|(node, _)| Some(*node) <= last_source);
        nodes.rotate_left(first);
        // The session's own rotation could put the same partition first in every turn of a node.
        for (_, partitions) in &mut nodes {
            let first = runtime.random_u64() % partitions.len() as u64;
            partitions.rotate_left(first as usize);
        }
        let mut parts = BTreeMap::new();
        for partition in nodes.iter().flat_map(|(_, partitions)| partitions) {
            parts.insert(*partition, SharePartitionFetch::new(*partition, ErrorCode::NONE));
        }
        let (mut unvisited, mut probes) = (nodes.iter(), Vec::new());
        let mut deadline_ms = self.long_poll_deadline_ms;
        loop {
            let visited @ (node, partitions) = match unvisited.next() {
                Some(next) => next,
                None if runtime.now_ms() >= deadline_ms => break,
                None if probes.is_empty() => break runtime.sleep_until(deadline_ms).await,
                None => {
                    let ended =
                        timeout_at(runtime, deadline_ms, select_all(std::mem::take(&mut probes))).await;
                    let Some((next, _, others)) = ended else { break };
                    probes = others;
                    next
                }
            };
            if runtime.now_ms() >= self.acquisition_deadline_ms() {
                break;
            }
            let results = self.acquire_at(*node, partitions).await;
            let has_records = results.iter().any(|part| !part.acquired.ranges.is_empty());
            let has_error = results.iter().any(|part| part.error != ErrorCode::NONE);
            parts.extend(results.into_iter().map(|part| (part.partition, part)));
            if has_records || has_error {
                share.with_forwarding(&self.member, |forwarding| forwarding.last_source.replace(*node));
            }
            if has_records {
                break;
            } else if has_error {
                // A late failure keeps the client from retrying in a tight loop.
                deadline_ms = deadline_ms.min(self.context.arrived_ms + limits::GATE_WAIT_MS_MIN);
            } else {
                let probe = self.probe_at(*node, partitions);
                probes.push(Box::pin(async move {
                    probe.await;
                    visited
                }));
            }
        }
        drop(probes);
        ShareFetchResult { parts: parts.into_values().collect(), quota: self.quota }
    }

    fn acquisition_deadline_ms(&self) -> u64 {
        self.long_poll_deadline_ms + limits::SHARE_FETCH_LATE_MS_MAX
    }

    /// Returns a fetch of local partitions with the same limits, whose deadlines count from now.
    fn local_step(&self, wait_ms: u64) -> ActiveShareFetch {
        let context = Context { arrived_ms: self.context.broker.runtime.now_ms(), ..self.context.clone() };
        let gate_deadline = context.fetch_gate_deadline(wait_ms);
        ActiveShareFetch {
            gate_deadline: GateDeadline {
                at_ms: gate_deadline.at_ms.min(self.acquisition_deadline_ms()),
                ..gate_deadline
            },
            long_poll_deadline_ms: context.arrived_ms + wait_ms,
            context,
            member: self.member.clone(),
            quota: None,
            ..*self
        }
    }

    async fn probe_at(&self, node: NodeId, partitions: &[SharePartitionId]) {
        let ActiveShareFetch { context, member, .. } = self;
        let wait_ms = self.long_poll_deadline_ms.saturating_sub(context.broker.runtime.now_ms());
        if node == context.broker.node.config.node {
            self.local_step(wait_ms).probe(partitions.to_vec()).await;
        } else {
            RemoteLeader { context, member, node }.probe(partitions, wait_ms).await;
        }
    }

    /// Acquires the records that are available at `node`. The result may omit partitions without records or an error.
    async fn acquire_at(&self, node: NodeId, partitions: &[SharePartitionId]) -> Vec<SharePartitionFetch> {
        let ActiveShareFetch { context, member, .. } = self;
        let config = &context.broker.node.config;
        if node == config.node {
            return self.local_step(0).run(partitions.to_vec()).await.parts;
        }
        let bytes_max = self.bytes_max.min(response_memory::allowance(&config.memory));
        let request = ShareFetchRequest {
            max_bytes: bytes_max.min(limits::FORWARDED_FETCH_BYTES_MAX) as i32,
            max_records: self.records_max as i32,
            batch_size: self.batch_records as i32,
            share_acquire_mode: if self.mode == AcquireMode::RecordLimit {
                ACQUIRE_MODE_RECORD_LIMIT
            } else {
                0
            },
            ..ShareFetchRequest::default()
        };
        let Some(response) = RemoteLeader { context, member, node }
            .acquire(partitions, request, self.acquisition_deadline_ms())
            .await
        else {
            let failed = |partition| SharePartitionFetch::new(partition, ErrorCode::NOT_LEADER_OR_FOLLOWER);
            return partitions.iter().copied().map(failed).collect();
        };
        let range = |records: &AcquiredRecords| AcquiredRange {
            first: Offset(records.first_offset),
            last: Offset(records.last_offset),
            delivery_count: records.delivery_count,
        };
        let mut parts = Vec::new();
        for topic in response.responses {
            parts.extend(topic.partitions.iter().map(|data| SharePartitionFetch {
                acquired: AcquiredBatches {
                    batches: data.records.chunks().to_vec(),
                    ranges: data.acquired_records.iter().map(range).collect(),
                    _memory: response_memory::charge(&config.memory, data.records.len()),
                },
                ..SharePartitionFetch::new((topic.topic_id, data.partition_index), data.error_code)
            }));
        }
        parts
    }
}

/// Completes when any receiver changes or its sender is dropped. Never completes if `receivers` is empty.
async fn wait_for_any_change(receivers: Vec<&mut watch::Receiver<u64>>) {
    let mut changes: Vec<_> = receivers.into_iter().map(|receiver| Box::pin(receiver.changed())).collect();
    poll_fn(|task| {
        let changed = changes.iter_mut().any(|change| Pin::as_mut(change).poll(task).is_ready());
        if changed { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Whether the response should be sent now: a partition has an error or has acquired records. Waiting longer
/// would use up the lock duration of those records.
fn has_records_or_error(parts: &[SharePartitionFetch]) -> bool {
    parts.iter().any(|part| part.error != ErrorCode::NONE || !part.acquired.ranges.is_empty())
}

fn record_count(range: &AcquiredRange) -> i64 {
    range.last.0 - range.first.0 + 1
}

/// Builds the response. The first response of a session lists every partition. Later ones list only the
/// partitions with records, an error or an acknowledgement result.
fn build_response(
    context: &Context,
    member: &ShareMember,
    fetched: ShareFetchResult,
    acknowledgements: Vec<(SharePartitionId, ErrorCode)>,
    is_first: bool,
) -> ShareFetchResponse {
    let mut results: Vec<(SharePartitionId, PartitionData)> = Vec::new();
    let mut bytes = 0;
    for part in fetched.parts {
        if !context.connection.is_forwarded {
            context.broker.node.counters.count_partition_error(part.error);
            context.broker.node.topic_traffic.count_fetched(part.partition.0, &part.acquired.batches);
        }
        if !is_first && part.error == ErrorCode::NONE && part.acquired.ranges.is_empty() {
            continue;
        }
        bytes += part.acquired.batches.iter().map(|batch| batch.len()).sum::<usize>();
        results.push((part.partition, to_partition_data(part)));
    }
    for (partition, code) in acknowledgements {
        let index = results.iter().position(|(known, _)| *known == partition);
        let data = match index.and_then(|index| results.get_mut(index)) {
            Some((_, data)) => data,
            None => {
                results.push((partition, empty_partition_data(partition)));
                let Some((_, data)) = results.last_mut() else { continue };
                data
            }
        };
        data.acknowledge_error_code = code;
    }
    results.sort_by_key(|(partition, _)| *partition);
    let codes = results.iter().map(|(partition, data)| (*partition, fetch_or_acknowledge_error(data)));
    let (hints, node_endpoints) = leader_hints(context, codes);
    let node = &context.broker.node;
    let lock_ms = ShareRules::resolve(&node.config, &node.image(), &member.group).delivery.lock_duration_ms;
    let mut responses: Vec<ShareFetchableTopicResponse> = Vec::new();
    for (((topic_id, _), mut data), current_leader) in results.into_iter().zip(hints) {
        data.current_leader = current_leader;
        match responses.last_mut().filter(|last| last.topic_id == topic_id) {
            Some(last) => last.partitions.push(data),
            None => responses.push(ShareFetchableTopicResponse { topic_id, partitions: vec![data] }),
        }
    }
    ShareFetchResponse {
        throttle_time_ms: fetched
            .quota
            .as_ref()
            .map_or(0, |quota| charge_and_throttle(context, quota, bytes)),
        acquisition_lock_timeout_ms: i32::try_from(lock_ms).unwrap_or(i32::MAX),
        responses,
        node_endpoints,
        ..ShareFetchResponse::default()
    }
}

fn empty_partition_data((_, partition_index): SharePartitionId) -> PartitionData {
    PartitionData { partition_index, ..PartitionData::default() }
}

fn to_partition_data(part: SharePartitionFetch) -> PartitionData {
    let acquired = |range: &AcquiredRange| AcquiredRecords {
        first_offset: range.first.0,
        last_offset: range.last.0,
        delivery_count: range.delivery_count,
    };
    PartitionData {
        error_code: part.error,
        acquired_records: part.acquired.ranges.iter().map(acquired).collect(),
        records: part.acquired.batches.into_iter().collect::<Records>(),
        ..empty_partition_data(part.partition)
    }
}

/// Returns the fetch error, or else the acknowledgement error. This code decides whether the partition gets a
/// leader hint.
fn fetch_or_acknowledge_error(data: &PartitionData) -> ErrorCode {
    if data.error_code == ErrorCode::NONE { data.acknowledge_error_code } else { data.error_code }
}

fn begin_session(
    context: &Context,
    member: &ShareMember,
    request: &ShareFetchRequest,
) -> Result<SessionPlan, ErrorCode> {
    let node = &context.broker.node;
    let is_forwarded = context.connection.is_forwarded;
    // A repeated request must not reset the epoch of a forwarded session.
    if is_forwarded && request.share_session_epoch == EPOCH_OPEN && node.share.watch_session(member).is_some()
    {
        return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
    }
    let mut plan = node.share.begin_fetch(member, request, sessions_max(&node.config, &node.image()))?;
    if let Some(session_number) = plan.opened_session {
        increment(&node.counters.share_sessions_opened);
        if is_forwarded {
            close_when_idle(context, member.clone(), session_number);
        } else {
            context.connection.share_sessions.register(&node.share, member, session_number);
        }
    }
    if is_forwarded {
        // The client's own session decides which partitions are fetched, and in which order.
        plan.partitions = listed_partitions(request);
    }
    Ok(plan)
}
