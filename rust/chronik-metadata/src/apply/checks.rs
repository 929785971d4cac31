//! The checks and errors that the commands for brokers, topics and reassignments have in common.

use std::collections::BTreeSet;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use crate::image::MetaImage;
use crate::item_error::ItemError;
use crate::limits;
use crate::old_rules;

/// Returns the BROKER_ID_NOT_REGISTERED error for `id`.
pub(crate) fn not_registered_error(id: NodeId) -> ItemError {
    ItemError::new(ErrorCode::BROKER_ID_NOT_REGISTERED, format!("Broker ID {id} is not currently registered"))
}

/// Checks that a manually assigned replica list has a valid length and consists of distinct, registered brokers.
pub(crate) fn check_replica_list(image: &MetaImage, replicas: &[NodeId]) -> Result<(), ItemError> {
    let problem = if replicas.is_empty() {
        "an empty replica list".to_owned()
    } else if replicas.len() > limits::REPLICAS_MAX {
        format!("a partition with {} replicas, but the limit is {}", replicas.len(), limits::REPLICAS_MAX)
    } else if let Some(duplicate) = find_duplicates(replicas.iter()).first() {
        format!("the broker {duplicate} more than once")
    } else if let Some(unknown) = replicas.iter().find(|node| !image.brokers.contains_key(node)) {
        format!("broker {unknown}, but no such broker is registered")
    } else {
        return Ok(());
    };
    let message = format!("The manual partition assignment includes {problem}.");
    Err(ItemError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message))
}

/// Rejects replicas on a broker that is being removed, because the removal could then never finish.
pub(crate) fn check_not_draining(image: &MetaImage, replicas: &[NodeId]) -> Result<(), ItemError> {
    match replicas
        .iter()
        .find(|node| image.is_draining(**node))
        .filter(|_| !old_rules::assigns_to_draining_brokers(image.level))
    {
        Some(node) => Err(ItemError::new(
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            format!(
                "The partition would have a replica on broker {node}, which is being removed from the cluster. \
                 Choose other brokers, or cancel the removal first."
            ),
        )),
        None => Ok(()),
    }
}

/// Returns the values that occur more than once.
pub(crate) fn find_duplicates<T: Ord + Copy>(values: impl Iterator<Item = T>) -> BTreeSet<T> {
    let mut seen = BTreeSet::new();
    values.filter(|value| !seen.insert(*value)).collect()
}
