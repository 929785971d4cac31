//! Calls the share coordinator: directly if it runs on this node, otherwise by a request to its node.
//!
//! A call is retried until it gets a reply or its deadline passes. This is safe because the calls are
//! idempotent.

use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::share::{
    ShareCall, ShareCoordinator, ShareKey, ShareReply, ShareRequest, to_wire_batches,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::delete_share_group_state::{self as delete, DeleteShareGroupStateRequest};
use chronik_wire::messages::initialize_share_group_state::{
    self as initialize, InitializeShareGroupStateRequest,
};
use chronik_wire::messages::read_share_group_state::{self as read, ReadShareGroupStateRequest};
use chronik_wire::messages::read_share_group_state_summary::{
    self as summary, ReadShareGroupStateSummaryRequest,
};
use chronik_wire::messages::write_share_group_state::{self as write, WriteShareGroupStateRequest};
use chronik_wire::types::{LeaderEpoch, NodeId};

use super::state_requests::StateRequest;
use crate::limits;
use crate::shard::coordinators::finder::{CoordinatorFinder, NoCoordinator};
use crate::shard::coordinators::topics::InternalTopic;
use crate::shard::internal_rpc::peer_requests::PeerRequests;
use crate::state::cluster::shared_view::SharedView;
use crate::state::runtime::{Runtime, timeout_at};

const SUMMARY_VERSION: i16 = 1;
const WRITE_VERSION: i16 = 1;
const ONLY_VERSION: i16 = 0;

/// Calls the share coordinators on this and other nodes.
pub(crate) struct ShareCoordinatorClient {
    view: Arc<SharedView>,
    runtime: Rc<dyn Runtime>,
    coordinators: Rc<CoordinatorFinder>,
    peers: Rc<PeerRequests>,
}

impl ShareCoordinatorClient {
    pub(crate) fn new(
        view: Arc<SharedView>,
        runtime: Rc<dyn Runtime>,
        coordinators: Rc<CoordinatorFinder>,
        peers: Rc<PeerRequests>,
    ) -> ShareCoordinatorClient {
        ShareCoordinatorClient { view, runtime, coordinators, peers }
    }

    /// Calls the share coordinator of a share-partition, and retries while it is unavailable.
    ///
    /// # Errors
    /// The coordinator's error, or COORDINATOR_NOT_AVAILABLE if there is no reply by `deadline_ms`.
    pub(crate) async fn call(&self, key: &ShareKey, call: &ShareCall, deadline_ms: u64) -> ShareReply {
        let name = key.to_coordinator_key();
        let mut view_changes = self.view.subscribe();
        loop {
            view_changes.borrow_and_update();
            if let Some(reply) = self.try_call(&name, key, call, deadline_ms).await {
                return reply;
            }
            let now_ms = self.runtime.now_ms();
            if now_ms >= deadline_ms {
                return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
            }
            let retry_at_ms = (now_ms + limits::COORDINATOR_RETRY_MS).min(deadline_ms);
            timeout_at(&*self.runtime, retry_at_ms, view_changes.changed()).await;
        }
    }

    /// Makes one attempt. Returns `None` if the coordinator is currently unavailable or did not reply.
    async fn try_call(
        &self,
        name: &str,
        key: &ShareKey,
        call: &ShareCall,
        deadline_ms: u64,
    ) -> Option<ShareReply> {
        self.coordinators
            .ensure_topic_and_find_partition(InternalTopic::ShareGroupState, name, deadline_ms)
            .await
            .ok()?;
        let reply = match self.coordinators.find_local::<ShareCoordinator>(name) {
            Ok(partition) => {
                let request = ShareRequest { key: key.clone(), call: call.clone() };
                self.coordinators.call::<ShareCoordinator>(partition, request).await?
            }
            Err(NoCoordinator::Elsewhere(node, _)) => self.call_remote(node, key, call, deadline_ms).await?,
            Err(NoCoordinator::NoTopic | NoCoordinator::Unavailable | NoCoordinator::Loading) => return None,
        };
        let retriable_errors = [
            ErrorCode::NOT_COORDINATOR,
            ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ];
        match reply {
            Err(code) if retriable_errors.contains(&code) => None,
            reply => Some(reply),
        }
    }

    async fn call_remote(
        &self,
        node: NodeId,
        key: &ShareKey,
        call: &ShareCall,
        deadline_ms: u64,
    ) -> Option<ShareReply> {
        let deadline_ms = deadline_ms.min(self.runtime.now_ms() + limits::SHARE_CALL_MS);
        let partition = key.partition.0;
        match call {
            ShareCall::Initialize { state_epoch, start } => {
                let (state_epoch, start_offset) = (*state_epoch, start.0);
                let partition_data = initialize::PartitionData { partition, state_epoch, start_offset };
                self.send::<InitializeShareGroupStateRequest>(
                    node,
                    ONLY_VERSION,
                    key,
                    partition_data,
                    deadline_ms,
                )
                .await
            }
            ShareCall::Write { state_epoch, leader_epoch, start, batches } => {
                let partition_data = write::PartitionData {
                    partition,
                    state_epoch: *state_epoch,
                    leader_epoch: leader_epoch.0,
                    start_offset: start.0,
                    state_batches: to_wire_batches(batches),
                    ..write::PartitionData::default()
                };
                self.send::<WriteShareGroupStateRequest>(
                    node,
                    WRITE_VERSION,
                    key,
                    partition_data,
                    deadline_ms,
                )
                .await
            }
            ShareCall::Delete => {
                let partition_data = delete::PartitionData { partition };
                self.send::<DeleteShareGroupStateRequest>(
                    node,
                    ONLY_VERSION,
                    key,
                    partition_data,
                    deadline_ms,
                )
                .await
            }
            ShareCall::Read { leader_epoch } => {
                let partition_data = read::PartitionData { partition, leader_epoch: leader_epoch.0 };
                self.send::<ReadShareGroupStateRequest>(node, ONLY_VERSION, key, partition_data, deadline_ms)
                    .await
            }
            ShareCall::Summarize => {
                let partition_data = summary::PartitionData { partition, leader_epoch: LeaderEpoch::NONE.0 };
                self.send::<ReadShareGroupStateSummaryRequest>(
                    node,
                    SUMMARY_VERSION,
                    key,
                    partition_data,
                    deadline_ms,
                )
                .await
            }
        }
    }

    async fn send<Q: StateRequest>(
        &self,
        node: NodeId,
        version: i16,
        key: &ShareKey,
        partition_data: Q::PartitionRequest,
        deadline_ms: u64,
    ) -> Option<ShareReply> {
        let request = Q::for_partition(key.group.to_string(), key.topic, partition_data);
        let response = self.peers.call_node(node, version, &request, deadline_ms).await?;
        Q::partition_results(response).into_iter().next().map(Q::to_reply)
    }
}
