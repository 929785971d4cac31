//! Applies AlterClientQuotas commands, using Kafka's rules for entities, quota names and values. The changes
//! to one entity are atomic.

use std::collections::BTreeMap;

use chronik_wire::error_code::ErrorCode;

use crate::apply::checks::find_duplicates;
use crate::command::{AlterQuotas, QuotaChange, QuotaEntity, QuotaEntityKind, QuotaValue};
use crate::controller_state::ControllerState;
use crate::item_error::ItemError;
use crate::limits;

/// The numeric type of a quota, which determines its maximum and whether it may be fractional.
#[derive(Clone, Copy)]
enum QuotaValueType {
    Long,
    Int,
    Double,
}

/// The quotas that can be set on users and client ids.
const CLIENT_QUOTAS: &[(&str, QuotaValueType)] = &[
    ("producer_byte_rate", QuotaValueType::Long),
    ("consumer_byte_rate", QuotaValueType::Long),
    ("request_percentage", QuotaValueType::Double),
    ("controller_mutation_rate", QuotaValueType::Double),
];
/// The quotas that can be set on IP addresses.
const IP_QUOTAS: &[(&str, QuotaValueType)] = &[("connection_creation_rate", QuotaValueType::Int)];

/// Whether `name` is a quota of any entity type.
pub fn is_quota_name(name: &str) -> bool {
    CLIENT_QUOTAS.iter().chain(IP_QUOTAS).any(|(known, _)| *known == name)
}

/// Alters the quotas of each entity independently and returns one result per entry.
pub(crate) fn alter(state: &mut ControllerState, alter: &AlterQuotas) -> Vec<Result<(), ItemError>> {
    let entities: Vec<Result<QuotaEntity, ItemError>> =
        alter.entries.iter().map(|change| parse_entity(&change.entity)).collect();
    let duplicates = find_duplicates(entities.iter().flatten());
    let mut outcomes = Vec::with_capacity(alter.entries.len());
    for (change, entity) in alter.entries.iter().zip(&entities) {
        outcomes.push(match entity {
            Ok(entity) if duplicates.contains(entity) => Err(invalid_request_error(
                "Ignoring duplicate entity. Each entity must appear at most once.".to_owned(),
            )),
            Ok(entity) => alter_entity(state, entity, change),
            Err(error) => Err(error.clone()),
        });
    }
    outcomes
}

fn alter_entity(
    state: &mut ControllerState,
    entity: &QuotaEntity,
    change: &QuotaChange,
) -> Result<(), ItemError> {
    let mut quotas = state.image.quotas.get(entity).cloned().unwrap_or_default();
    for (name, value) in &change.ops {
        let value_type = quota_value_type(entity, name)?;
        match value {
            Some(value) => {
                validate_quota_value(name, value_type, value.get())?;
                quotas.insert(name.clone(), *value);
            }
            None => {
                quotas.remove(name);
            }
        }
    }
    let is_new = !state.image.quotas.contains_key(entity);
    if is_new && !quotas.is_empty() && state.image.quotas.len() >= limits::QUOTA_ENTITIES_MAX {
        let message = format!(
            "The limit of {} entities with quotas has been reached. Remove unused quotas first.",
            limits::QUOTA_ENTITIES_MAX
        );
        return Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    state.image.set_quotas(entity.clone(), quotas);
    Ok(())
}

/// Parses and validates the entity of a request: a user, a client id, both, or an IP address.
fn parse_entity(parts: &[(String, Option<String>)]) -> Result<QuotaEntity, ItemError> {
    let mut entity = QuotaEntity::new();
    for (kind, name) in parts {
        let entity_kind = QuotaEntityKind::from_name(kind).ok_or_else(|| {
            invalid_request_error(format!(
                "Unhandled client quota entity type: {kind}. Expected user, client-id or ip."
            ))
        })?;
        if name.as_deref() == Some("") {
            return Err(invalid_request_error(format!(
                "Empty {kind} not supported. Use a null name for the default quota."
            )));
        }
        if entity.insert(entity_kind, name.clone()).is_some() {
            return Err(invalid_request_error(format!(
                "Invalid client quota entity, duplicate entity entry {kind}"
            )));
        }
    }
    if entity.is_empty() {
        return Err(invalid_request_error(
            "Invalid empty client quota entity. Specify a user, a client-id or an ip.".to_owned(),
        ));
    }
    if entity.contains_key(&QuotaEntityKind::Ip) && entity.len() > 1 {
        return Err(invalid_request_error(
            "Invalid quota entity combination, IP entity should not be combined with User or ClientId"
                .to_owned(),
        ));
    }
    Ok(entity)
}

fn quota_value_type(entity: &QuotaEntity, name: &str) -> Result<QuotaValueType, ItemError> {
    let rules = if entity.contains_key(&QuotaEntityKind::Ip) { IP_QUOTAS } else { CLIENT_QUOTAS };
    let known = rules.iter().find(|(known, _)| *known == name);
    known.map(|(_, value_type)| *value_type).ok_or_else(|| {
        let names: Vec<&str> = rules.iter().map(|(name, _)| *name).collect();
        invalid_request_error(format!(
            "Invalid configuration key {name}. Expected one of: {}",
            names.join(", ")
        ))
    })
}

fn validate_quota_value(name: &str, value_type: QuotaValueType, value: f64) -> Result<(), ItemError> {
    let max = match value_type {
        QuotaValueType::Int => f64::from(i32::MAX),
        QuotaValueType::Long => i64::MAX as f64,
        QuotaValueType::Double => f64::MAX,
    };
    let has_valid_precision = matches!(value_type, QuotaValueType::Double) || value.fract() == 0.0;
    if value > 0.0 && value <= max && has_valid_precision {
        return Ok(());
    }
    Err(invalid_request_error(if value > max {
        let kind = match value_type {
            QuotaValueType::Int => "an INT",
            QuotaValueType::Long => "a LONG",
            QuotaValueType::Double => "a DOUBLE",
        };
        format!("Proposed value for {name} is too large for {kind}.")
    } else if value > 0.0 {
        format!("{name} cannot be a fractional value. Round {value} to an integer.")
    } else {
        format!("Quota {name} must be greater than 0, not {value}.")
    }))
}

fn invalid_request_error(message: String) -> ItemError {
    ItemError::new(ErrorCode::INVALID_REQUEST, message)
}

/// All quota values, by entity and quota name.
pub(crate) type Quotas = BTreeMap<QuotaEntity, BTreeMap<String, QuotaValue>>;
