//! A Fetch request in progress: which partitions it visits, and their admission. Its wait loop is in `waiting`, its
//! confirmation in `gates`, its log reads in `reads`, its reads at other nodes in `forwarding`, and its response in
//! `response`. A request that needs no gate ends in `continuing`, and `streaming` reads the rest of a large response.

mod continuing;
mod forwarding;
mod gates;
mod reads;
mod redirects;
mod response;
mod stragglers;
pub(crate) mod streaming;
mod waiting;

use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::ReadConsistency;
use chronik_replica::{Charge, GateDeadline, Host, Ticket, Witnesses};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::{FetchRequest, FetchResponse};
use chronik_wire::types::PartitionKey;

use self::stragglers::Stragglers;
use crate::api::admin::throttling::find_quota;
use crate::api::fetch::partition_state::{FetchState, PartitionFetch};
use crate::api::fetch::preferred_replica::RackInfo;
use crate::api::fetch::replica_steps::{self, FetchSpec, FetchTarget, ReadOptions};
use crate::api::fetch::subscription::{Basis, Subscription};
use crate::api::request::Context;
use crate::limits;
use crate::shard::metadata::lookup::find_partition;
use crate::shard::response_memory;
use crate::state::counters::add;
use crate::state::interception::faults::Faults;
use crate::state::interception::subject::topic_name;
use crate::state::quotas::{Quota, QuotaType};
use crate::state::runtime::LocalFuture;

const RACK_FROM: i16 = 11;
const READ_COMMITTED: i8 = 1;

/// A Fetch request in progress.
pub(crate) struct ActiveFetch {
    pub(crate) context: Context,
    subscription: Subscription,
    /// The partitions that this request visits, in response order. The others are quiet.
    partitions: Vec<PartitionFetch>,
    options: ReadOptions,
    quota: Option<Quota>,
    max_bytes: usize,
    min_bytes: usize,
    /// Memory for the next read, after a wait for it.
    admission: Option<Charge>,
    ticket: Ticket,
    /// The witnesses of quiet partitions whose fresh statuses have yet to arrive.
    unconfirmed: Vec<Witnesses>,
    /// The wait of the `Unresolved` partitions at the metadata read gate. It returns whether the gate has opened.
    metadata_gate: Option<LocalFuture<bool>>,
    stragglers: Stragglers,
    /// The requests for the leaders' watermarks (see `redirects`).
    watermark_calls: Vec<LocalFuture<Option<FetchResponse>>>,
    gate_deadline: GateDeadline,
    long_poll_deadline_ms: u64,
    /// Whether the response has only the partitions whose reads continue.
    is_continuing: bool,
    /// How long the request has waited for its confirmation.
    gate_wait_ms: u64,
}

impl ActiveFetch {
    pub(crate) fn new(context: Context, request: &FetchRequest, subscription: Subscription) -> ActiveFetch {
        let broker = &context.broker;
        let config = &broker.node.config;
        let wait_ms = u64::try_from(request.max_wait_ms).unwrap_or(0).min(limits::FETCH_WAIT_MS_MAX);
        let quota = find_quota(&context, QuotaType::Fetch);
        // Limit the response to the quota's burst size. A larger one could throttle the client for longer
        // than its request timeout.
        let quota_bytes = quota.as_ref().map_or(limits::FETCH_RESPONSE_BYTES_MAX, Quota::burst_bytes);
        let settings = broker.topic_configs.broker_settings(&broker.node.image(), config);
        let max_bytes = usize::try_from(request.max_bytes).unwrap_or(0).min(settings.fetch_max_bytes);
        let max_bytes = max_bytes.min(limits::FETCH_RESPONSE_BYTES_MAX).min(quota_bytes);
        // A timeline, and a test that holds responses, inspect all records.
        let stream = context
            .connection
            .response_stream
            .as_ref()
            .filter(|_| context.trace.is_none() && context.hold.is_none());
        ActiveFetch {
            subscription,
            partitions: Vec::new(),
            options: ReadOptions {
                version: context.version,
                committed_only: request.isolation_level == READ_COMMITTED,
                pinned: context.connection.pinned,
                wants_records: !context.connection.is_forwarded
                    || request.max_bytes != replica_steps::WATERMARKS_ONLY,
                fetch_from_followers: config.fetch_from_followers,
                racks: rack_info_for_redirect(&context, &request.rack_id),
                chunk_bytes: stream.map(|stream| stream.chunk_bytes),
            },
            quota,
            max_bytes,
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes),
            admission: None,
            ticket: broker.node.statuses.ticket(),
            unconfirmed: Vec::new(),
            metadata_gate: None,
            stragglers: Stragglers::new(context.arrived_ms),
            watermark_calls: Vec::new(),
            gate_deadline: context.fetch_gate_deadline(wait_ms),
            long_poll_deadline_ms: context.arrived_ms + wait_ms,
            is_continuing: false,
            gate_wait_ms: 0,
            context,
        }
    }

    /// Has all partitions admitted again if the metadata, the client or the options differ from those of the
    /// previous request, or if a test injects errors.
    pub(crate) fn check_basis(&mut self, faults: &Faults) {
        let Context { broker, connection, permissions, .. } = &self.context;
        self.subscription.set_basis(Basis {
            image: Arc::downgrade(&broker.node.image()),
            acl_image: permissions.acl_image(),
            client: Arc::downgrade(&connection.auth),
            options: self.options.clone(),
        });
        if faults.has_errors() {
            self.subscription.revisit_all();
        }
    }

    /// Finds the pending and the changed partitions in this node's metadata, authorizes the client, and submits them
    /// to their replicas.
    pub(crate) async fn admit_changed_partitions(&mut self, faults: &Faults) {
        let changed = self.subscription.changes().take_changes();
        self.record_changes(&changed);
        changed.into_iter().for_each(|key| self.subscription.end_quiet(key));
        let pending = self.subscription.take_pending();
        if pending.is_empty() {
            return;
        }
        self.add_partitions(pending);
        self.resolve_partitions();
        self.inject_errors(faults, false);
        self.fail_unauthorized_partitions();
        self.submit_to_replicas().await;
        self.enter_metadata_gate();
    }

    fn add_partitions(&mut self, partitions: Vec<PartitionFetch>) {
        add(&self.context.broker.node.counters.fetch_partitions_visited, partitions.len());
        self.partitions.extend(partitions);
        self.partitions.sort_by_key(|part| part.rank);
    }

    /// Notifies the visited partitions among `changed`.
    fn record_changes(&mut self, changed: &[PartitionKey]) {
        if !changed.is_empty() && !self.partitions.is_empty() {
            let changed: HashSet<&PartitionKey> = changed.iter().collect();
            let is_changed =
                |part: &&mut PartitionFetch| part.key().is_some_and(|key| changed.contains(&key));
            self.partitions.iter_mut().filter(is_changed).for_each(PartitionFetch::on_changed);
        }
    }

    /// Looks up the `Unresolved` partitions in the current metadata image.
    fn resolve_partitions(&mut self) {
        let broker = &self.context.broker;
        let image = broker.node.image();
        for part in self.partitions.iter_mut().filter(|part| part.is_unresolved()) {
            if let Some(found) = find_partition(&image, &part.topic, part.request.partition) {
                let settings = broker.topic_configs.get(&image, &found.topic, &broker.node.config);
                self.subscription.watch(part, found.key);
                let may_be_stale = settings.read_consistency == ReadConsistency::Local;
                let forward_to = self.context.forwarding_node(&image, found.key, may_be_stale);
                part.on_resolved(FetchTarget {
                    key: found.key,
                    consistency: settings.read_consistency,
                    forward_to,
                });
            }
        }
    }

    /// Fails the partitions that the client may not read, before they are submitted.
    fn fail_unauthorized_partitions(&mut self) {
        let is_new =
            |part: &&mut PartitionFetch| part.is_unresolved() || part.is_resolved() || part.is_done();
        for part in self.partitions.iter_mut().filter(is_new) {
            match self.context.permissions.authorize_topic_name_or_id(&part.topic) {
                Ok(()) => {}
                // The metadata may be stale: `retry_unresolved` authorizes this partition again.
                Err(ErrorCode::UNKNOWN_TOPIC_ID) if part.is_unresolved() => {}
                Err(code) => part.fail(code),
            }
        }
    }

    /// Submits the `Resolved` partitions to their replicas, where they enter the read gate if they need to.
    async fn submit_to_replicas(&mut self) {
        self.forward_partitions();
        let (ticket, deadline) = (self.ticket, self.gate_deadline);
        let now_ms = self.context.broker.runtime.now_ms();
        self.stragglers.postpone_check(now_ms);
        let specs = self.select_partitions(|part| {
            let FetchState::Resolved(target) = *part.state() else { return None };
            let must_serve =
                self.options.racks.is_some() && self.subscription.ignores_redirects(part, now_ms);
            Some((target.key, (FetchSpec::new(target, &part.request, &self.options), must_serve)))
        });
        let admit = move |host: &mut Host, (spec, must_serve)| {
            replica_steps::admit(host, &spec, must_serve, ticket, deadline)
        };
        for (position, admission) in self.context.broker.hosts.run_per_shard(specs, admit).await {
            match admission {
                Ok(admission) => self.partitions[position].on_admission(admission),
                Err(_) => self.partitions[position].fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            }
        }
    }

    /// Returns the position, the key and the task's input for each partition that `select` chooses.
    fn select_partitions<T>(
        &self,
        select: impl Fn(&PartitionFetch) -> Option<(PartitionKey, T)>,
    ) -> Vec<(usize, PartitionKey, T)> {
        let select = |(position, part)| select(part).map(|(key, input)| (position, key, input));
        self.partitions.iter().enumerate().filter_map(select).collect()
    }

    /// Lets the `Unresolved` partitions wait at the metadata read gate, because a node with stale metadata must not
    /// report a new topic as unknown. If the request also has other partitions, the wait is limited as for a
    /// straggler (see `gates`).
    fn enter_metadata_gate(&mut self) {
        let unresolved = self.partitions.iter().filter(|part| part.is_unresolved()).count();
        if unresolved == 0 || self.metadata_gate.is_some() {
            return;
        }
        let deadline = if unresolved == self.subscription.len() {
            self.gate_deadline
        } else {
            self.straggler_deadline()
        };
        let controller = Rc::clone(&self.context.broker.controller);
        self.metadata_gate =
            Some(Box::pin(async move { controller.pass_metadata_gate_by(deadline).await.is_ok() }));
    }

    /// Looks up the `Unresolved` partitions for the last time, after the metadata read gate has responded.
    async fn retry_unresolved(&mut self, is_current: bool) {
        self.metadata_gate = None;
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

    /// Whether the response can be sent without waiting for more records.
    fn can_respond(&self) -> bool {
        self.has_result() || self.min_bytes == 0 || self.subscription.len() == 0
    }

    /// Whether there is something to return: enough records, an error, a redirect or a diverging epoch.
    fn has_result(&self) -> bool {
        // A node would repeat a forwarded poll that ends early, in a tight loop.
        let parked_bytes_max = match self.context.connection.is_forwarded {
            true => usize::MAX,
            false => response_memory::parked_bytes_max(&self.context.broker.node.config.memory),
        };
        self.record_bytes() >= self.min_bytes.min(parked_bytes_max).max(1)
            || self.partitions.iter().any(PartitionFetch::is_done)
    }

    fn record_bytes(&self) -> usize {
        self.partitions.iter().map(PartitionFetch::record_bytes).sum()
    }
}

/// Test support: interceptions and timelines.
impl ActiveFetch {
    /// Applies the errors that interceptions inject. `after_serving` selects those that replace a served
    /// result; otherwise it applies those that reject a partition before it is read.
    pub(crate) fn inject_errors(&mut self, faults: &Faults, after_serving: bool) {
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

    pub(crate) fn update_timeline(&self) {
        let Some(trace) = &self.context.trace else { return };
        let quiet_max = if self.is_continuing { 0 } else { limits::TIMELINE_PARTITIONS_MAX };
        let quiet: Vec<_> = self.subscription.quiet_results(&self.options).take(quiet_max).collect();
        let partitions =
            self.partitions.iter().chain(&quiet).map(|PartitionFetch { topic, request, result, .. }| {
                (&**topic, request.partition, request.fetch_offset, result)
            });
        trace.record_fetch_results(&self.context.broker.node.image(), partitions, self.subscription.len());
    }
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
