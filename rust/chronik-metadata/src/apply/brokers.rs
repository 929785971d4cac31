//! Applies the commands that set the cluster id, register and unregister brokers, set their listeners and
//! allocate producer ids.

use std::sync::Arc;

use chronik_wire::types::NodeId;

use super::checks::not_registered_error;
use super::reassignments::{fill_vacancies, prune_displaced_replicas};
use crate::command::{BrokerListeners, BrokerRegistration, Endpoint};
use crate::controller_state::ControllerState;
use crate::item_error::ItemError;
use crate::limits;
use crate::policy::PolicyDeclaration;
use crate::reply::ReplyBody;
use chronik_wire::error_code::ErrorCode;

/// Sets the cluster id unless the cluster already has one. The reply carries the effective id in both cases.
pub(crate) fn set_cluster_id(state: &mut ControllerState, cluster_id: &str) -> Result<ReplyBody, ItemError> {
    if let Some(existing_id) = &state.image.cluster_id {
        return Ok(ReplyBody::ClusterId(existing_id.clone()));
    }
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    if cluster_id.len() != limits::CLUSTER_ID_BYTES || !cluster_id.bytes().all(is_legal) {
        return Err(ItemError::new(
            ErrorCode::INVALID_REQUEST,
            format!(
                "Cluster ID {cluster_id:?} is not a base64-encoded UUID. Expected 22 characters of [a-zA-Z0-9_-]."
            ),
        ));
    }
    state.image.cluster_id = Some(cluster_id.to_owned());
    Ok(ReplyBody::ClusterId(cluster_id.to_owned()))
}

/// Adds a broker or replaces its registration. A new broker also joins the metadata group, and takes over the
/// replicas that broker removals left vacant.
///
/// A removed broker cannot register again with the same disk. Otherwise a registration that was in flight
/// during the removal would add back a node that is no longer running, and the other nodes would wait for it.
pub(crate) fn register(
    state: &mut ControllerState,
    registration: &BrokerRegistration,
) -> Result<ReplyBody, ItemError> {
    check_registration(registration)?;
    let is_registered = state.image.brokers.contains_key(&registration.id);
    if state.image.has_left_with_directory(registration.id, registration.directory) {
        return Err(ItemError::new(
            ErrorCode::INVALID_REQUEST,
            format!(
                "Broker {} was removed from the cluster. To rejoin, start it with an empty data directory as \
                 a joining node.",
                registration.id
            ),
        ));
    }
    if !is_registered && state.image.brokers.len() >= limits::BROKERS_MAX {
        return Err(ItemError::new(
            ErrorCode::POLICY_VIOLATION,
            format!(
                "The cluster has reached its limit of {} brokers. Unregister a broker first.",
                limits::BROKERS_MAX
            ),
        ));
    }
    if state.image.policy.awaits_declaration(registration.id, registration.directory) {
        let message =
            format!("Broker {} must declare its cluster settings before it registers.", registration.id);
        return Err(ItemError::new(ErrorCode::UNSUPPORTED_VERSION, message));
    }
    Arc::make_mut(&mut state.image.brokers).insert(registration.id, Arc::new(registration.clone()));
    state.image.join_quorum(registration);
    fill_vacancies(&mut state.image, registration.id);
    Ok(ReplyBody::Done)
}

/// Records a node's cluster settings. It ignores those of a node whose registration will be rejected.
pub(crate) fn declare_policy(
    state: &mut ControllerState,
    declaration: &PolicyDeclaration,
) -> Result<ReplyBody, ItemError> {
    let image = &mut state.image;
    if !image.has_left_with_directory(declaration.node, declaration.directory)
        && !image.policy.is_full_without(declaration.node, limits::BROKERS_MAX)
    {
        let declared =
            Arc::make_mut(&mut image.policy).declare(declaration, &image.brokers.keys().copied().collect());
        declared.map_err(|message| ItemError::new(ErrorCode::INVALID_CONFIG, message))?;
    }
    Ok(ReplyBody::Done)
}

fn check_registration(registration: &BrokerRegistration) -> Result<(), ItemError> {
    let reject = |message: String| Err(ItemError::new(ErrorCode::INVALID_REQUEST, message));
    if registration.id.0 < 0 {
        return reject(format!("Invalid negative broker ID {}.", registration.id));
    }
    check_endpoint(&registration.endpoint)?;
    for other in [&registration.pinned, &registration.peer].into_iter().flatten() {
        check_endpoint(other)?;
    }
    match &registration.rack {
        Some(rack) if rack.is_empty() || rack.len() > limits::RACK_BYTES_MAX => {
            reject(format!("Rack {rack:?} is empty or longer than {} bytes.", limits::RACK_BYTES_MAX))
        }
        _ => Ok(()),
    }
}

fn check_endpoint(endpoint: &Endpoint) -> Result<(), ItemError> {
    if endpoint.host.is_empty() || endpoint.host.len() > limits::HOST_BYTES_MAX || endpoint.port == 0 {
        return Err(ItemError::new(
            ErrorCode::INVALID_REQUEST,
            format!(
                "Invalid address {:?}:{}. Expected a host of 1 to {} bytes and a port above 0.",
                endpoint.host,
                endpoint.port,
                limits::HOST_BYTES_MAX
            ),
        ));
    }
    Ok(())
}

/// Replaces the addresses of a broker's named listeners.
pub(crate) fn set_listeners(
    state: &mut ControllerState,
    listeners: &BrokerListeners,
) -> Result<ReplyBody, ItemError> {
    if !state.image.brokers.contains_key(&listeners.id) {
        return Err(not_registered_error(listeners.id));
    }
    let (count, max) = (listeners.endpoints.len(), limits::LISTENERS_PER_BROKER_MAX);
    if count > max {
        let message = format!("Broker {} has {count} listeners, but the limit is {max}.", listeners.id);
        return Err(ItemError::new(ErrorCode::INVALID_REQUEST, message));
    }
    for (name, endpoint) in &listeners.endpoints {
        if name.is_empty() || name.len() > limits::HOST_BYTES_MAX {
            let message =
                format!("Invalid listener name {name:?}. Expected 1 to {} bytes.", limits::HOST_BYTES_MAX);
            return Err(ItemError::new(ErrorCode::INVALID_REQUEST, message));
        }
        check_endpoint(endpoint)?;
    }
    state.image.set_listeners(listeners.id, listeners.endpoints.clone());
    Ok(ReplyBody::Done)
}

/// Removes a broker along with its configuration overrides and listeners. Fails if the broker still hosts a
/// replica.
pub(crate) fn unregister(state: &mut ControllerState, id: NodeId) -> Result<ReplyBody, ItemError> {
    let Some(broker) = state.image.brokers.get(&id).cloned() else { return Err(not_registered_error(id)) };
    let replica_count = state.image.partitions_on_node(id).count();
    if replica_count > 0 {
        return Err(ItemError::new(
            ErrorCode::INVALID_REQUEST,
            format!("Broker {id} still hosts {replica_count} replica(s). Reassign or delete them first."),
        ));
    }
    Arc::make_mut(&mut state.image.brokers).remove(&id);
    state.image.set_broker_overrides(Some(id), Default::default());
    state.image.set_listeners(id, Default::default());
    Arc::make_mut(&mut state.image.policy).remove(id, &state.image.brokers.keys().copied().collect());
    state.image.record_removed_broker(&broker);
    prune_displaced_replicas(&mut state.image);
    Ok(ReplyBody::Done)
}

/// Reserves the next block of producer ids.
pub(crate) fn allocate_producer_ids(
    state: &mut ControllerState,
    broker: NodeId,
) -> Result<ReplyBody, ItemError> {
    if !state.image.brokers.contains_key(&broker) {
        return Err(not_registered_error(broker));
    }
    let (first, count) = (state.image.next_producer_id, limits::PRODUCER_ID_BLOCK);
    let next = first.checked_add(count.into()).ok_or_else(|| {
        ItemError::new(
            ErrorCode::UNKNOWN_SERVER_ERROR,
            "All producer IDs have been allocated. New producers need a new cluster.",
        )
    })?;
    state.image.next_producer_id = next;
    Ok(ReplyBody::ProducerIds { first, count })
}
