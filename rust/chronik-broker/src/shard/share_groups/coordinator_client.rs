//! Calls the share coordinator: directly if it runs on this node, otherwise by a request to its node.
//!
//! A call is retried until it gets a reply or its deadline passes. The calls are idempotent, and their fences
//! keep an attempt from taking effect after a later call.

use std::rc::Rc;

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
use chronik_wire::types::LeaderEpoch;

use super::state_requests::StateRequest;
use crate::limits;
use crate::shard::coordinators::finder::{CoordinatorFinder, NoCoordinator};
use crate::shard::coordinators::topics::InternalTopic;
use crate::shard::internal_rpc::peer_calls::{Callee, Leader};
use crate::shard::internal_rpc::peer_requests::{PeerRequests, RequestOrigin};
use crate::state::fences::requester::Requester;
use crate::state::runtime::Runtime;

const SUMMARY_VERSION: i16 = 1;
const WRITE_VERSION: i16 = 1;
const ONLY_VERSION: i16 = 0;

/// Calls the share coordinators on this and other nodes.
pub(crate) struct ShareCoordinatorClient {
    runtime: Rc<dyn Runtime>,
    coordinators: Rc<CoordinatorFinder>,
    peers: Rc<PeerRequests>,
}

impl ShareCoordinatorClient {
    pub(crate) fn new(
        runtime: Rc<dyn Runtime>,
        coordinators: Rc<CoordinatorFinder>,
        peers: Rc<PeerRequests>,
    ) -> ShareCoordinatorClient {
        ShareCoordinatorClient { runtime, coordinators, peers }
    }

    /// Calls the share coordinator of a share-partition, and retries while it is unavailable.
    ///
    /// # Errors
    /// The coordinator's error, or COORDINATOR_NOT_AVAILABLE if there is no reply by `deadline_ms`.
    pub(crate) async fn call(&self, key: &ShareKey, call: &ShareCall, deadline_ms: u64) -> ShareReply {
        let name = key.to_coordinator_key();
        let mut attempts = self.peers.calls.attempts(limits::COORDINATOR_RETRY_MS, deadline_ms);
        while attempts.next().await {
            if let Some(reply) = self.try_call(&name, key, call, deadline_ms).await {
                return reply;
            }
        }
        Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)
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
                self.coordinators.call::<ShareCoordinator>(partition, request, deadline_ms).await?
            }
            Err(NoCoordinator::Elsewhere(node, log)) => {
                self.call_remote(Leader::of(log, node), key, call, deadline_ms).await?
            }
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
        leader: Leader,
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
                    leader,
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
                    leader,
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
                    leader,
                    ONLY_VERSION,
                    key,
                    partition_data,
                    deadline_ms,
                )
                .await
            }
            ShareCall::Read { leader_epoch } => {
                let partition_data = read::PartitionData { partition, leader_epoch: leader_epoch.0 };
                self.send::<ReadShareGroupStateRequest>(
                    leader,
                    ONLY_VERSION,
                    key,
                    partition_data,
                    deadline_ms,
                )
                .await
            }
            ShareCall::Summarize => {
                let partition_data = summary::PartitionData { partition, leader_epoch: LeaderEpoch::NONE.0 };
                self.send::<ReadShareGroupStateSummaryRequest>(
                    leader,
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
        leader: Leader,
        version: i16,
        key: &ShareKey,
        partition_data: Q::PartitionRequest,
        deadline_ms: u64,
    ) -> Option<ShareReply> {
        let request = Q::for_partition(key.group.to_string(), key.topic, partition_data);
        let response = self
            .peers
            .call(
                Callee::Leader(leader, Requester::ThisNode),
                RequestOrigin::default(),
                (version, &request),
                deadline_ms,
            )
            .await?;
        Q::partition_results(response).into_iter().next().map(Q::to_reply)
    }
}
