//! Confirms at the read gate that this node leads the partitions of a share request, and builds leader hints
//! for those that it does not lead.

use chronik_replica::{GateDeadline, GateError, GateErrorKind, GatePass, Role, Ticket};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::common::{LeaderIdAndEpoch, NodeEndpoint};
use chronik_wire::types::{LeaderEpoch, PartitionIndex, PartitionKey};
use tokio::sync::oneshot;

use crate::api::fetch::leader_hint::{current_leader_hint, leader_endpoints};
use crate::api::request::Context;
use crate::shard::errors;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::state::hosts::{HostReply, Hosts};
use crate::state::share_groups::sessions::SessionPartition;

type EnteredGate = HostReply<Result<oneshot::Receiver<Result<GatePass, GateError>>, ErrorCode>>;

/// A partition that this node leads, according to a pass of its read gate.
#[derive(Clone, Copy)]
pub(crate) struct LedPartition {
    pub(crate) key: PartitionKey,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) pass: GatePass,
}

/// Confirms that this node leads each partition, by a read gate pass that starts after this call. All gates are
/// entered before any is awaited.
pub(crate) async fn confirm_leadership(
    context: &Context,
    partitions: &[SessionPartition],
    deadline: GateDeadline,
) -> Vec<Result<LedPartition, ErrorCode>> {
    let requested: Vec<(TopicNameOrId, i32)> =
        partitions.iter().map(|(topic, partition)| (TopicNameOrId::Id(*topic), *partition)).collect();
    let broker = &context.broker;
    let ticket = broker.node.statuses.ticket();
    let enter = |_, _: &_, target: crate::shard::metadata::lookup::ResolvedPartition| {
        (target.key, enter_gate(&broker.hosts, target.key, ticket, deadline))
    };
    let gates = broker.lookup.resolve_partitions(deadline.if_silent_ms, &requested, enter).await;
    let mut led = Vec::with_capacity(gates.len());
    for gate in gates {
        led.push(match gate {
            Ok((key, gate)) => await_gate(context, key, gate).await,
            Err(PartitionLookupError::Unknown(code)) => Err(code),
            Err(PartitionLookupError::Unconfirmed) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        });
    }
    led
}

/// Returns a leader hint for each partition and the addresses of the hinted leaders. Only partitions that
/// failed with NOT_LEADER_OR_FOLLOWER or FENCED_LEADER_EPOCH get a real hint, and none does on the pinned
/// address, whose clients know only this node.
pub(crate) fn leader_hints(
    context: &Context,
    partitions: impl Iterator<Item = (SessionPartition, ErrorCode)>,
) -> (Vec<LeaderIdAndEpoch>, Vec<NodeEndpoint>) {
    let hints: Vec<LeaderIdAndEpoch> = partitions
        .map(|((topic, partition), code)| {
            let leader_moved_codes = [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::FENCED_LEADER_EPOCH];
            if context.connection.pinned || !leader_moved_codes.contains(&code) {
                // Send zeros for "no hint", because unlike in Produce and Fetch, this field has no default
                // value for "unknown".
                return LeaderIdAndEpoch { leader_id: 0, leader_epoch: 0 };
            }
            current_leader_hint(
                &context.broker.node.view,
                PartitionKey::new(topic, PartitionIndex(partition)),
            )
        })
        .collect();
    let known_leaders: Vec<LeaderIdAndEpoch> =
        hints.iter().filter(|hint| hint.leader_epoch > 0).cloned().collect();
    (
        hints,
        leader_endpoints(
            &context.broker.node.image(),
            &known_leaders,
            context.connection.listener.as_deref(),
        ),
    )
}

fn enter_gate(hosts: &Hosts, key: PartitionKey, ticket: Ticket, deadline: GateDeadline) -> EnteredGate {
    hosts.run_on_host(key, move |host| {
        let view = host.view(key).map_err(|error| errors::from_replica_error(&error))?;
        if view.role != Role::Leader {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        Ok(host.enter_gate_with_ticket(key, ticket, deadline))
    })
}

async fn await_gate(
    context: &Context,
    key: PartitionKey,
    gate: EnteredGate,
) -> Result<LedPartition, ErrorCode> {
    let not_leader = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let gate = gate.await.map_err(|_| not_leader)??;
    let passed = gate.await.map_err(|_| not_leader)?;
    let pass = passed.map_err(|error| gate_error_code(context, key, error.kind))?;
    let led = context.broker.hosts.run_on_host(key, move |host| {
        let view = host.view(key).map_err(|error| errors::from_replica_error(&error))?;
        let leads = view.role == Role::Leader && view.is_established_leader && !view.stopped;
        if leads { Ok(LedPartition { key, epoch: view.leader_epoch, pass }) } else { Err(not_leader) }
    });
    led.await.map_err(|_| not_leader)?
}

/// Returns the error code for a partition of a share request that failed at the read gate.
pub(crate) fn gate_error_code(context: &Context, key: PartitionKey, kind: GateErrorKind) -> ErrorCode {
    errors::from_gate_error(kind, (ApiKey::ShareFetch, context.version), context.retry_for(key))
}
