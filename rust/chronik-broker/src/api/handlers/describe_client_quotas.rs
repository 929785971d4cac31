//! DescribeClientQuotas (key 48), versions 0-1.
//!
//! Passes the metadata read gate and returns the quotas of the entities that match every component of the
//! filter. With `strict`, entities that have additional entity types are omitted. An unknown entity type gets
//! UNSUPPORTED_VERSION, and any other invalid filter gets INVALID_REQUEST.
//!
//! Version 1 is flexible.
//!
//! Tests: tests/administration/quotas.rs.

use std::collections::BTreeMap;

use chronik_metadata::{ItemError, QuotaEntity, QuotaEntityKind};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData, EntryData,
    ValueData,
};

use super::{Context, HandlerResult};
use crate::api::metadata_view::MetadataView;
use crate::shard::admin::configs::invalid_request;
use crate::shard::errors;

/// Matches the entity with the given name.
const MATCH_TYPE_EXACT: i8 = 0;
/// Matches the default entity of the type.
const MATCH_TYPE_DEFAULT: i8 = 1;
/// Matches any entity of the type, including the default.
const MATCH_TYPE_SPECIFIED: i8 = 2;

pub(crate) async fn handle(
    context: Context,
    request: DescribeClientQuotasRequest,
) -> HandlerResult<DescribeClientQuotasResponse> {
    let filter = match parse_filter(&request.components) {
        Ok(filter) => filter,
        Err(error) => return error_response(error),
    };
    let metadata = MetadataView::for_request(&context).await;
    if !metadata.has_passed_gate {
        let message = errors::METADATA_UNCONFIRMED.to_owned();
        return error_response(ItemError { code: ErrorCode::LEADER_NOT_AVAILABLE, message });
    }
    let matching =
        metadata.image.quotas.iter().filter(|(entity, _)| matches_filter(&filter, request.strict, entity));
    let entries = matching.map(|(entity, quotas)| EntryData {
        entity: entity
            .iter()
            .map(|(kind, name)| EntityData { entity_type: kind.name().to_owned(), entity_name: name.clone() })
            .collect(),
        values: quotas
            .iter()
            .map(|(key, value)| ValueData { key: key.clone(), value: value.get() })
            .collect(),
    });
    let response = DescribeClientQuotasResponse { entries: Some(entries.collect()), ..Default::default() };
    Ok(Some(response))
}

fn error_response(error: ItemError) -> HandlerResult<DescribeClientQuotasResponse> {
    Ok(Some(DescribeClientQuotasResponse {
        error_code: error.code,
        error_message: Some(error.message),
        ..DescribeClientQuotasResponse::default()
    }))
}

/// The condition that a filter component places on the name of one entity type.
enum EntityNameFilter {
    Name(String),
    Default,
    Any,
}

fn parse_filter(
    components: &[ComponentData],
) -> Result<BTreeMap<QuotaEntityKind, EntityNameFilter>, ItemError> {
    let mut filter = BTreeMap::new();
    for component in components {
        let entity_type = &component.entity_type;
        if entity_type.is_empty() {
            return Err(invalid_request(
                "Invalid empty entity type. Expected user, client-id or ip.".to_owned(),
            ));
        }
        let kind = QuotaEntityKind::from_name(entity_type).ok_or_else(|| ItemError {
            code: ErrorCode::UNSUPPORTED_VERSION,
            message: format!("Unsupported entity type {entity_type}. Expected user, client-id or ip."),
        })?;
        let name_filter = match (component.match_type, &component.match_name) {
            (MATCH_TYPE_EXACT, Some(name)) => EntityNameFilter::Name(name.clone()),
            (MATCH_TYPE_DEFAULT, None) => EntityNameFilter::Default,
            (MATCH_TYPE_SPECIFIED, None) => EntityNameFilter::Any,
            (MATCH_TYPE_EXACT, None) => {
                return Err(invalid_request(
                    "Request specified MATCH_TYPE_EXACT, but set match string to null.".to_owned(),
                ));
            }
            (MATCH_TYPE_DEFAULT | MATCH_TYPE_SPECIFIED, Some(_)) => {
                let name = if component.match_type == MATCH_TYPE_DEFAULT { "DEFAULT" } else { "SPECIFIED" };
                return Err(invalid_request(format!(
                    "Request specified MATCH_TYPE_{name}, but also specified a match string."
                )));
            }
            (unknown, _) => {
                return Err(invalid_request(format!(
                    "Unknown match type {unknown}. Expected 0 (exact), 1 (default) or 2 (specified)."
                )));
            }
        };
        if filter.insert(kind, name_filter).is_some() {
            return Err(invalid_request(format!(
                "Entity type {entity_type} cannot appear more than once in the filter."
            )));
        }
    }
    if filter.contains_key(&QuotaEntityKind::Ip) && filter.len() > 1 {
        return Err(invalid_request(
            "Invalid entity filter component combination. IP filter component should not be used with user \
             or clientId filter component."
                .to_owned(),
        ));
    }
    Ok(filter)
}

fn matches_filter(
    filter: &BTreeMap<QuotaEntityKind, EntityNameFilter>,
    strict: bool,
    entity: &QuotaEntity,
) -> bool {
    let matches_component = |(kind, name_filter): (&QuotaEntityKind, &EntityNameFilter)| {
        entity.get(kind).is_some_and(|name| match name_filter {
            EntityNameFilter::Name(name_filter) => name.as_ref() == Some(name_filter),
            EntityNameFilter::Default => name.is_none(),
            EntityNameFilter::Any => true,
        })
    };
    filter.iter().all(matches_component) && (!strict || entity.len() == filter.len())
}
