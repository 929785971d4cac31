//! Lets a share consumer on the pinned address reach the partitions that other nodes lead.
//!
//! This node acts as a share consumer of each such leader. It opens a *forwarded session* there, and sends ShareFetch and
//! ShareAcknowledge requests with the client's principal. The session ends with the client's own session, which releases
//! the member's records. A forwarded session has no connection, so the leader closes it if it stays unused.
//!
//! # Late requests
//!
//! Each forwarded session has a member id of its own, its *alias*, which is never used again. The leader accepts each
//! session epoch once and in order, and the request that opens a session acquires nothing. If the result of a request is
//! unknown, this node closes the session and later opens another, like a Kafka client whose connection has failed. A
//! late request therefore finds no session, or one that is about to close. It cannot acknowledge or release the records
//! of a later session, because their locks belong to another alias.
//!
//! # Receipts
//!
//! A response that is lost or late between the nodes must not count toward the delivery limit of its records. This node
//! therefore confirms each response with records by a *receipt*: a probe (see below) with the session epoch of that response.
//! If the session or the lock ends before the leader has a receipt or a later request, the leader reverts the acquisition.
//! A lost receipt can thus cost one more delivery, but never a record. Cluster level 8 has no receipts.
//!
//! After a failed request, this node halves the size of the next one, so that a slow link delivers what it can.
//!
//! # Long polls
//!
//! A request that acquires records never waits for them. Another leader could respond first, and the records would stay
//! locked without reaching the client. Instead, this node sends a *probe*: a ShareFetch request that waits, with a
//! `max_records` of 0. It uses no session epoch, and ends when records are available or the session has a new request.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest,
};
use chronik_wire::messages::share_fetch::{
    FetchPartition, FetchTopic, ShareFetchRequest, ShareFetchResponse,
};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};
use tokio::sync::oneshot;

use crate::api::request::Context;
use crate::limits;
use crate::shard::share_groups::acknowledgements::PartitionAcknowledgements;
use crate::shard::share_groups::rules::ShareRules;
use crate::state::runtime::timeout_at;
use crate::state::share_groups::sessions::{
    EPOCH_CLOSE, EPOCH_OPEN, ForwardedSession, SessionPartition, ShareMember, next_epoch,
};

/// The version of ShareFetch and ShareAcknowledge that is used for forwarding.
const FORWARD_VERSION: i16 = 2;

/// Groups `items` by the node that serves their partition. That is this node, unless the client is pinned and another
/// node is the leader.
pub(crate) fn group_by_node<T>(
    context: &Context,
    items: Vec<T>,
    partition_of: impl Fn(&T) -> SessionPartition,
) -> BTreeMap<NodeId, Vec<T>> {
    let node = &context.broker.node;
    let mut groups: BTreeMap<NodeId, Vec<T>> = BTreeMap::new();
    for item in items {
        let (topic, index) = partition_of(&item);
        let key = PartitionKey::new(topic, PartitionIndex(index));
        let leader =
            context.connection.pinned.then(|| node.with_cluster_view(|view| view.live_leader(key))).flatten();
        groups.entry(leader.map_or(node.config.node, |(leader, _)| leader)).or_default().push(item);
    }
    groups
}

pub(crate) fn is_probe(context: &Context, request: &ShareFetchRequest) -> bool {
    context.connection.is_forwarded && request.max_records == 0 && request.max_wait_ms > 0
}

/// Returns the session epoch of a request that another node has forwarded, if that node will send a receipt for it.
pub(crate) fn awaited_receipt(context: &Context, request: &ShareFetchRequest) -> Option<i32> {
    let is_awaited = context.connection.is_forwarded && !is_probe(context, request) && has_receipts(context);
    is_awaited.then_some(request.share_session_epoch)
}

fn has_receipts(context: &Context) -> bool {
    context.broker.node.membership.active_level() >= Level::V9 && !is_injected(Mutant::UnreceivedRecordsCount)
}

/// Closes a session that another node has opened here once it is unused, because that node may have stopped.
pub(crate) fn close_when_idle(context: &Context, member: ShareMember, number: u64) {
    let (node, runtime) = (Arc::clone(&context.broker.node), Rc::clone(&context.broker.runtime));
    let Some(mut activity) = node.share.watch_session(&member) else { return };
    context.broker.runtime.spawn(Box::pin(async move {
        let deadline_ms = || {
            let lock_ms =
                ShareRules::resolve(&node.config, &node.image(), &member.group).delivery.lock_duration_ms;
            runtime.now_ms() + lock_ms.unsigned_abs() + limits::FORWARDED_SHARE_SESSION_IDLE_MS
        };
        while let Some(Ok(())) = timeout_at(&*runtime, deadline_ms(), activity.changed()).await {}
        node.share.close_session(&member, Some(number));
    }));
}

/// Sends the requests of one member to another node.
pub(crate) struct RemoteLeader<'a> {
    pub(crate) context: &'a Context,
    pub(crate) member: &'a ShareMember,
    pub(crate) node: NodeId,
}

impl RemoteLeader<'_> {
    /// Acquires the available records within the limits of `request`. Returns `None` if the request fails as a whole, or has
    /// no response by `deadline_ms`.
    pub(crate) async fn acquire(
        &self,
        partitions: &[SessionPartition],
        request: ShareFetchRequest,
        deadline_ms: u64,
    ) -> Option<ShareFetchResponse> {
        if self.alias().is_none() {
            timeout_at(&*self.context.broker.runtime, deadline_ms, self.open_session()).await??;
        }
        let (alias, share_session_epoch) = self.begin_request()?;
        let share = &self.context.broker.node.share;
        let halvings = share.with_forwarding(self.member, |forwarding| Some(forwarding.halvings))?;
        let max_bytes = (request.max_bytes >> halvings).max(1);
        let response =
            self.fetch(&alias, partitions, ShareFetchRequest { share_session_epoch, max_bytes, ..request });
        let response = timeout_at(&*self.context.broker.runtime, deadline_ms, response).await.flatten();
        let halvings = match &response {
            Some(response) if self.send_receipt(&alias, share_session_epoch, response) => {
                halvings.saturating_sub(1)
            }
            Some(_) => halvings,
            None => {
                self.abandon_session(&alias);
                limits::FORWARDED_FETCH_HALVINGS_MAX.min(halvings + 1)
            }
        };
        share.with_forwarding(self.member, |forwarding| {
            Some(std::mem::replace(&mut forwarding.halvings, halvings))
        });
        response
    }

    /// Confirms the records of a response, and returns whether it has any.
    fn send_receipt(&self, alias: &str, share_session_epoch: i32, response: &ShareFetchResponse) -> bool {
        let mut partitions = Vec::new();
        for topic in &response.responses {
            let with_records = topic.partitions.iter().filter(|data| !data.acquired_records.is_empty());
            partitions.extend(with_records.map(|data| (topic.topic_id, data.partition_index)));
        }
        if !partitions.is_empty() && has_receipts(self.context) {
            let receipt =
                ShareFetchRequest { share_session_epoch, max_wait_ms: 1, ..ShareFetchRequest::default() };
            // The request is sent immediately, and its response has no content.
            drop(self.fetch(alias, &partitions, receipt));
        }
        !partitions.is_empty()
    }

    /// Returns when records may be available, or after about `wait_ms`.
    pub(crate) async fn probe(&self, partitions: &[SessionPartition], wait_ms: u64) {
        let Some(alias) = self.alias() else { return };
        let max_wait_ms = wait_ms.clamp(1, limits::FORWARDED_POLL_MS_MAX) as i32;
        self.fetch(&alias, partitions, ShareFetchRequest { max_wait_ms, ..ShareFetchRequest::default() })
            .await;
    }

    /// Returns one error code per partition, in order. REQUEST_TIMED_OUT means that the result is unknown.
    pub(crate) async fn acknowledge(
        &self,
        acknowledgements: Vec<PartitionAcknowledgements>,
        is_renew_ack: bool,
    ) -> Vec<ErrorCode> {
        let count = acknowledgements.len();
        // Without a session, the member holds no records at that node.
        let Some((alias, share_session_epoch)) = self.begin_request() else {
            return vec![ErrorCode::INVALID_RECORD_STATE; count];
        };
        let topic = |((topic_id, partition_index), acknowledgement_batches)| AcknowledgeTopic {
            topic_id,
            partitions: vec![AcknowledgePartition { partition_index, acknowledgement_batches }],
        };
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.member.group.to_string()),
            member_id: Some(alias.clone()),
            share_session_epoch,
            is_renew_ack,
            topics: acknowledgements.into_iter().map(topic).collect(),
        };
        let deadline_ms = self.context.broker.runtime.now_ms() + limits::SHARE_WRITE_MS;
        let code = match self.context.forward_read(self.node, FORWARD_VERSION, &request, deadline_ms).await {
            Some(response) if response.error_code.is_none() => {
                let results = response.responses.iter().flat_map(|topic| &topic.partitions);
                return results.map(|result| result.error_code).collect();
            }
            Some(_) => ErrorCode::INVALID_RECORD_STATE,
            None => ErrorCode::REQUEST_TIMED_OUT,
        };
        self.abandon_session(&alias);
        vec![code; count]
    }

    fn fetch(
        &self,
        alias: &str,
        partitions: &[SessionPartition],
        mut request: ShareFetchRequest,
    ) -> impl Future<Output = Option<ShareFetchResponse>> + use<> {
        // One entry per partition keeps the order in which the partitions consume the limits.
        let topic = |&(topic_id, partition_index): &SessionPartition| FetchTopic {
            topic_id,
            partitions: vec![FetchPartition { partition_index, ..FetchPartition::default() }],
        };
        request.topics = partitions.iter().map(topic).collect();
        (request.group_id, request.member_id) = (Some(self.member.group.to_string()), Some(alias.to_owned()));
        let broker = &self.context.broker;
        let wait_ms = broker.node.config.gate_cap_ms.max(request.max_wait_ms.unsigned_abs().into());
        let response = self.context.forward_read(
            self.node,
            FORWARD_VERSION,
            &request,
            broker.runtime.now_ms() + wait_ms,
        );
        async { response.await.filter(|response| response.error_code.is_none()) }
    }

    async fn open_session(&self) -> Option<()> {
        let node = &self.context.broker.node;
        let alias = format!(
            "{:08x}{:016x}{:x}",
            node.config.node.0,
            node.config.incarnation,
            if is_injected(Mutant::ShareAliasReused) { 0 } else { node.share.next_number() }
        );
        let session = ForwardedSession {
            _close_on_drop: self.close_on_drop(&alias),
            alias,
            epoch: next_epoch(EPOCH_OPEN),
        };
        let request = ShareFetchRequest { share_session_epoch: EPOCH_OPEN, ..ShareFetchRequest::default() };
        self.fetch(&session.alias, &[], request).await?;
        node.share.with_forwarding(self.member, |forwarding| {
            forwarding.sessions.entry(self.node).or_insert_with(|| session);
            Some(())
        })
    }

    /// Starts a task that closes the session when the returned sender is dropped, which can happen on any shard.
    fn close_on_drop(&self, alias: &str) -> oneshot::Sender<()> {
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.member.group.to_string()),
            member_id: Some(alias.to_owned()),
            share_session_epoch: EPOCH_CLOSE,
            ..ShareAcknowledgeRequest::default()
        };
        let (broker, to) = (&self.context.broker, self.node);
        let (peers, runtime) = (Rc::clone(&broker.peers), Rc::clone(&broker.runtime));
        let (sender, dropped) = oneshot::channel();
        broker.runtime.spawn(Box::pin(async move {
            let _ = dropped.await;
            for _ in 0..limits::FORWARDED_SHARE_CLOSE_ATTEMPTS_MAX {
                let deadline_ms = runtime.now_ms() + limits::SHARE_CALL_MS;
                if peers.call_node(to, FORWARD_VERSION, &request, deadline_ms).await.is_some() {
                    return;
                }
                runtime.sleep_until(deadline_ms).await;
            }
        }));
        sender
    }

    fn alias(&self) -> Option<String> {
        let share = &self.context.broker.node.share;
        share.with_forwarding(self.member, |forwarding| {
            Some(forwarding.sessions.get(&self.node)?.alias.clone())
        })
    }

    /// Returns the alias and the session epoch of a new request, if there is a session.
    fn begin_request(&self) -> Option<(String, i32)> {
        self.context.broker.node.share.with_forwarding(self.member, |forwarding| {
            let session = forwarding.sessions.get_mut(&self.node)?;
            let epoch = session.epoch;
            session.epoch = next_epoch(epoch);
            Some((session.alias.clone(), epoch))
        })
    }

    fn abandon_session(&self, alias: &str) {
        self.context.broker.node.share.with_forwarding(self.member, |forwarding| {
            forwarding.sessions.get(&self.node).filter(|session| session.alias == alias)?;
            forwarding.sessions.remove(&self.node)
        });
    }
}
