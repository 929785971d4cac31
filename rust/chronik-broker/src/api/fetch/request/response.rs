//! Builds the response to a Fetch request, and updates the fetch session, the quota and the counters.

use std::rc::Rc;

use chronik_replica::Role;
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::common::LeaderIdAndEpoch;
use chronik_wire::messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};

use super::ActiveFetch;
use crate::api::admin::throttling::charge_and_throttle;
use crate::api::fetch::leader_hint::leader_endpoints;
use crate::api::fetch::partition_state::PartitionFetch;
use crate::api::fetch::session::SessionKind;
use crate::api::request::Context;
use crate::shard::errors::downgrade_for_version;
use crate::state::counters::{BrokerCounters, add, increment};

const ENDPOINTS_FROM: i16 = 16;
const LOG_TARGET: &str = "chronik_server::fetch_handler";

impl ActiveFetch {
    /// Completes the request.
    pub(crate) fn into_response(mut self, session: SessionKind) -> FetchResponse {
        let (context, broker) = (&self.context, Rc::clone(&self.context.broker));
        let throttle_time_ms =
            self.quota.as_ref().map_or(0, |quota| charge_and_throttle(context, quota, self.record_bytes()));
        let mut response =
            FetchResponse { throttle_time_ms, session_id: session.id(), ..FetchResponse::default() };
        if !self.is_continuing {
            self.count_quiet_partitions();
            // A lagging replica waits for longer than a round trip, and a leader for a nearer peer than the most distant.
            let round_trip_ms = || match self.gate_wait_ms {
                0 => 0,
                waited_ms => waited_ms.min(broker.node.statuses.longest_round_trip_ms()),
            };
            self.subscription.backlogs.begin(
                &self.partitions,
                &self.options,
                context.arrived_ms,
                round_trip_ms,
            );
        }
        let is_full = !matches!(session, SessionKind::Incremental(_));
        let mut listed = Vec::new();
        if !self.is_continuing && (is_full || tracing::enabled!(target: LOG_TARGET, tracing::Level::DEBUG)) {
            let quiet =
                self.subscription.quiet_results(&self.options).inspect(|part| log_fetch(context, part));
            listed.extend(quiet.filter(|_| is_full).map(|part| (part.rank, part.topic, part.result)));
        }
        let (mut hints, mut gaps, now_ms) = (Vec::new(), Vec::new(), broker.runtime.now_ms());
        for mut part in self.partitions {
            if context.connection.is_client() {
                update_counters(&broker.node.counters, &part);
                if let Some(key) = part.key() {
                    broker.node.topic_traffic.count_fetched(key.topic, part.result.records.chunks());
                }
            }
            log_fetch(context, &part);
            part.result.error_code =
                downgrade_for_version(part.result.error_code, ApiKey::Fetch, context.version);
            // Omit the leader hint in two cases. A client of the pinned address knows only this node. In
            // versions without `node_endpoints`, the client may not know the hinted leader's address, and
            // kafka-python then raises an exception in the application. Without the hint, the error makes the
            // client refresh its metadata.
            if context.connection.pinned || context.version < ENDPOINTS_FROM {
                part.result.current_leader = LeaderIdAndEpoch::default();
            }
            if part.result.current_leader.leader_id >= 0 {
                hints.push(part.result.current_leader.clone());
            }
            if self.subscription.finish(&part, &broker.node.statuses, now_ms) || is_full {
                part.result.records.set_gap(part.unread.map_or(0, |unread| unread.bytes));
                gaps.extend(part.unread);
                listed.push((part.rank, part.topic, part.result));
            }
        }
        if let Some(stream) = &context.connection.response_stream {
            stream.set_gaps(gaps);
        }
        broker.fetch_sessions.borrow_mut().end_fetch(session, self.subscription, &context.connection);
        listed.sort_by_cached_key(|(rank, ..)| *rank);
        for (_, topic, result) in listed {
            push_partition(&mut response.responses, &topic, result);
        }
        if !hints.is_empty() {
            let listener = context.connection.listener.as_deref();
            response.node_endpoints = leader_endpoints(&broker.node.image(), &hints, listener);
        }
        response
    }

    /// Counts the quiet partitions as if each had passed its gate and been read.
    fn count_quiet_partitions(&self) {
        let (broker, quiet) = (&self.context.broker, self.subscription.quiet_counts());
        if self.context.connection.is_client() {
            add(&broker.node.counters.fetches_served_as_leader, quiet.led);
            add(&broker.node.counters.fetches_served_as_follower, quiet.followed);
        }
        let host = broker.hosts.own_host().borrow();
        host.counters().read_gate_waits.add(quiet.gated as u64);
        host.counters().read_gate_passes.add(quiet.gated as u64);
    }
}

/// Appends a partition to the response, and starts a new topic entry unless the last one is for the same
/// topic.
fn push_partition(responses: &mut Vec<FetchableTopicResponse>, topic: &TopicNameOrId, data: PartitionData) {
    let is_same_topic = responses.last().is_some_and(|last| match topic {
        TopicNameOrId::Name(name) => last.topic == *name && last.topic_id == topic.id(),
        TopicNameOrId::Id(id) => last.topic.is_empty() && last.topic_id == *id,
    });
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
        target: LOG_TARGET,
        node = context.broker.node.config.node.0,
        client = context.client_id.as_deref().unwrap_or_default(),
        partition = part.key().map(tracing::field::debug),
        offset = part.request.fetch_offset,
        role = ?diagnostics.role,
        forwarded_to = part.forwarded_to().map(|node| node.0),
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
        increment(match part.diagnostics().role {
            _ if part.forwarded_to().is_some() => &counters.fetches_forwarded,
            Some(Role::Leader) => &counters.fetches_served_as_leader,
            _ => &counters.fetches_served_as_follower,
        });
    }
}
