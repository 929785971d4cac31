//! Interception rules, which describe the requests that a test intercepts and what happens to them.

use chronik_splitmix::SplitMix;
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use super::subject::{Field, Subject};
use crate::limits;
use crate::state::client_api::ClientApi;

/// Filters, triggers and an action. A request must pass every filter that is set. The triggers then apply in the order
/// `skip`, `chance`, `times`.
#[derive(Debug, Clone, Default)]
pub struct InterceptionRule {
    /// Only requests of this API. `None` stands for every Kafka API, and in a `Close` rule also for the Schema
    /// Registry.
    pub api: Option<ClientApi>,
    /// Only requests for this topic.
    pub topic: Option<String>,
    /// Only requests for this partition: of `topic` if that is set, otherwise of any topic.
    pub partition: Option<i32>,
    /// Only requests for this group.
    pub group: Option<String>,
    /// Only requests with this transactional id.
    pub transactional_id: Option<String>,
    /// Only requests with this client id.
    pub client_id: Option<String>,
    /// Only requests to this node.
    pub node: Option<NodeId>,
    /// Only requests that a holder selects with its decision.
    pub needs_selection: bool,
    /// The number of matching requests to let through before intercepting any.
    pub skip: u64,
    /// Intercepts only a random fraction of the requests.
    pub chance: Option<Chance>,
    /// How many requests to intercept; `None` for all until the rule is removed.
    pub times: Option<u64>,
    /// The latency that is added to each request, in milliseconds. Removing the rule ends the wait.
    pub delay_ms: u64,
    /// Whether the response waits instead of the request.
    pub delays_response: bool,
    /// What happens to each request.
    pub action: InterceptionAction,
    /// When the rule was added, in microseconds on the clock of the timeline.
    pub added_us: u64,
}

/// What happens to an intercepted request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum InterceptionAction {
    /// The request is served normally.
    #[default]
    Serve,
    /// The request is not served, and the response carries this error.
    Reject(ErrorCode),
    /// The request is served, and the response carries this error.
    FailAfterServing(ErrorCode),
    /// Like `Reject`, with an error code of the Schema Registry.
    RejectRegistry(u32),
    /// Like `FailAfterServing`, with an error code of the Schema Registry.
    FailRegistryAfterServing(u32),
    /// The request is served, and the connection closes without a response.
    DropResponse,
    /// The connection closes before the request is decoded, so only the filters `api`, `client_id` and `node` can
    /// match. No other rule sees the request.
    Close,
}

/// A reproducible sequence of random decisions.
#[derive(Debug, Clone, Copy)]
pub struct Chance {
    /// From 0 (never) to 1 (always).
    pub probability: f64,
    /// The same seed gives the same sequence.
    pub seed: u64,
}

impl Chance {
    /// Whether the request that gets random draw number `index` is intercepted. The result depends only on
    /// the seed, the probability and `index`.
    pub(super) fn selects(self, index: u64) -> bool {
        SplitMix::at(self.seed, index).chance(self.probability)
    }
}

/// Why a rule was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InterceptionError {
    /// The rule filters by a field that requests of its API do not have.
    #[error("{api} requests name no {field}, so {field}= can never match; omit it, or filter by client_id=")]
    NoSuchField {
        /// The API of the rule.
        api: ApiKey,
        /// The name of the filter.
        field: &'static str,
    },
    /// The rule filters by a field that requests to the Schema Registry do not have.
    #[error(
        "SchemaRegistry requests name no {0}, so {0}= can never match; omit it, or filter by topic= or node="
    )]
    NoSuchRegistryField(&'static str),
    /// The rule's delay exceeds the limit.
    #[error(
        "a delay of {delay_ms} ms exceeds the limit of {} ms; pass a shorter delay",
        limits::INTERCEPTION_DELAY_MS_MAX
    )]
    DelayTooLong {
        /// The requested delay.
        delay_ms: u64,
    },
    /// The maximum number of rules is already active.
    #[error("{} interceptions are active; remove one first", limits::INTERCEPTIONS_MAX)]
    TooManyRules,
}

/// The part of a request that is known from its header and its connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Envelope<'a> {
    pub(crate) api: ClientApi,
    pub(crate) version: i16,
    pub(crate) client_id: Option<&'a str>,
    pub(crate) node: NodeId,
    /// The broker clock, in milliseconds since the Unix epoch.
    pub(crate) wall_ms: i64,
    /// The clock of the timeline, in microseconds.
    pub(crate) now_us: u64,
}

impl InterceptionRule {
    pub(super) fn validate(&self) -> Result<(), InterceptionError> {
        match self.api.map(|api| (api, self.filter_field_missing_from(api))) {
            Some((ClientApi::Kafka(api), Some(field))) => {
                return Err(InterceptionError::NoSuchField { api, field: field.name() });
            }
            Some((ClientApi::SchemaRegistry, Some(field))) => {
                return Err(InterceptionError::NoSuchRegistryField(field.name()));
            }
            Some((ClientApi::SchemaRegistry, None)) if self.client_id.is_some() => {
                return Err(InterceptionError::NoSuchRegistryField("client_id"));
            }
            _ => {}
        }
        if self.delay_ms > limits::INTERCEPTION_DELAY_MS_MAX {
            return Err(InterceptionError::DelayTooLong { delay_ms: self.delay_ms });
        }
        Ok(())
    }

    /// Whether a request passes all filters.
    pub(super) fn matches(&self, envelope: &Envelope<'_>, subject: &Subject) -> bool {
        let matches_without_api =
            envelope.api != ClientApi::SchemaRegistry || self.action == InterceptionAction::Close;
        self.api.map_or(matches_without_api, |api| api == envelope.api)
            && self.node.is_none_or(|node| node == envelope.node)
            && self.client_id.as_deref().is_none_or(|id| Some(id) == envelope.client_id)
            && self.filter_field_missing_from(envelope.api).is_none()
            && self.group.as_ref().is_none_or(|group| subject.groups.contains(group))
            && self.transactional_id.as_ref().is_none_or(|id| subject.transactional_ids.contains(id))
            && subject.includes(self.topic.as_deref(), self.partition)
    }

    /// Returns a field that this rule filters by but that requests of `api` do not have.
    fn filter_field_missing_from(&self, api: ClientApi) -> Option<Field> {
        let exists = |field: Field| match api {
            ClientApi::Kafka(api) => field.exists_in_api(api),
            ClientApi::SchemaRegistry => matches!(field, Field::Topic),
        };
        let filters = [
            (Field::Topic, self.topic.is_some()),
            (Field::Partition, self.partition.is_some()),
            (Field::Group, self.group.is_some()),
            (Field::TransactionalId, self.transactional_id.is_some()),
        ];
        filters.into_iter().find(|(field, is_set)| *is_set && !exists(*field)).map(|(field, _)| field)
    }
}
