//! Changes configs on behalf of AlterConfigs and IncrementalAlterConfigs.
//!
//! The controller accepts or rejects each resource independently, and applies the changes to one resource
//! atomically. Success is reported only after every live node has applied the change, so the client's next
//! request sees it on any node.

use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::config_catalogue;
use chronik_metadata::{
    Action, AlterConfigs, ConfigChange, ConfigOpKind, ConfigResource, ConfigUpdate, ItemError, ReplyBody,
    check_legal_topic_name,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use crate::shard::errors;
use crate::shard::internal_rpc::controller::{ControllerClient, ControllerError};
use crate::state::config::BrokerConfig;
use crate::state::fences::requester::Requester;
use crate::state::metadata::MetadataState;

/// Kafka's config resource type for a topic.
pub(crate) const TOPIC: i8 = 2;
/// Kafka's config resource type for a broker.
pub(crate) const BROKER: i8 = 4;
/// Kafka's config resource type for a broker's loggers.
pub(crate) const BROKER_LOGGER: i8 = 8;
/// Kafka's config resource type for a client metrics subscription.
pub(crate) const CLIENT_METRICS: i8 = 16;
/// Kafka's config resource type for a group.
pub(crate) const GROUP: i8 = 32;

/// The requested change to one resource, or the error with which this node rejected it before contacting the
/// controller.
pub(crate) type CheckedConfigChange = Result<ConfigChange, ItemError>;

/// Validates config changes and submits them to the controller.
pub(crate) struct ConfigAdmin {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    controller: Rc<ControllerClient>,
}

impl ConfigAdmin {
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        metadata: Arc<MetadataState>,
        controller: Rc<ControllerClient>,
    ) -> ConfigAdmin {
        ConfigAdmin { config, metadata, controller }
    }

    /// Parses the resource type and name in a request.
    pub(crate) fn parse_resource(&self, kind: i8, name: &str) -> Result<ConfigResource, ItemError> {
        match kind {
            TOPIC => {
                if name.is_empty() {
                    return Err(invalid_request("Default topic resources are not allowed.".to_owned()));
                }
                check_legal_topic_name(name)?;
                Ok(ConfigResource::Topic(name.to_owned()))
            }
            BROKER if name.is_empty() => Ok(ConfigResource::Broker(None)),
            BROKER => self.parse_broker_resource(name),
            GROUP if name.is_empty() => {
                Err(invalid_request("Default group resources are not allowed.".to_owned()))
            }
            GROUP => Ok(ConfigResource::Group(name.to_owned())),
            other => Err(invalid_request(format!(
                "Unknown resource type {other}. Expected 2 (topic), 4 (broker) or 32 (group)."
            ))),
        }
    }

    /// Parses a broker id, which must be this node's: clients send per-broker config changes to the broker
    /// concerned.
    fn parse_broker_resource(&self, name: &str) -> Result<ConfigResource, ItemError> {
        let local_node = self.config.node;
        match name.parse().map(NodeId) {
            Ok(node) if node == local_node => Ok(ConfigResource::Broker(Some(local_node))),
            Ok(_) => Err(invalid_request(format!(
                "Unexpected broker id, expected {local_node}, but received {name}. Send the request to that broker."
            ))),
            Err(_) => Err(invalid_request(format!("Node id must be an integer, but it is: {name}"))),
        }
    }

    /// Validates a change to a resource on this node. Group configs must stay within the bounds in this
    /// broker's static configuration, which the controller cannot check because it knows only the configs
    /// that all brokers share.
    pub(crate) fn validate_change(
        &self,
        resource: ConfigResource,
        mut change: ConfigUpdate,
    ) -> CheckedConfigChange {
        let (image, config) = (self.metadata.image(), &self.config);
        if let ConfigUpdate::Incremental(ops) = &mut change {
            // Deleting an unknown key is a no-op, because the key can never have been set.
            ops.retain(|op| op.kind != ConfigOpKind::Delete || is_known_key(&resource, &op.name));
        }
        let change = ConfigChange { resource, change };
        image.check_group_change(&change, config.node, &config.broker_config)?;
        image.check_topic_change(&change)?;
        image.check_broker_change(&change).map_err(to_broker_config_error)?;
        Ok(change)
    }

    /// Submits the valid changes to the controller and waits until every live node has applied them. With
    /// `validate_only`, nothing is changed. Returns one result per input, in the same order.
    pub(crate) async fn alter(
        &self,
        requester: &Requester,
        checked_changes: Vec<CheckedConfigChange>,
        validate_only: bool,
        deadline_ms: u64,
    ) -> Vec<Result<(), ItemError>> {
        let changes: Vec<ConfigChange> =
            checked_changes.iter().filter_map(|checked| checked.as_ref().ok().cloned()).collect();
        let valid_count = changes.len();
        let outcomes = if valid_count == 0 {
            Vec::new()
        } else {
            let result = self.submit_changes(requester, changes, validate_only, deadline_ms).await;
            result.unwrap_or_else(|error| vec![Err(error); valid_count])
        };
        let mut outcomes = outcomes.into_iter();
        let outcome = |checked: CheckedConfigChange| {
            let change = checked?;
            let outcome = outcomes.next().unwrap_or_else(|| Err(missing_result_error()));
            if let (Ok(()), ConfigResource::Topic(topic), false) = (&outcome, &change.resource, validate_only)
            {
                warn_of_ineffective_configs(topic, change.change.assigned_names().into_iter());
            }
            outcome.map_err(|error| match &change.resource {
                ConfigResource::Broker(_) => to_broker_config_error(error),
                _ => error,
            })
        };
        checked_changes.into_iter().map(outcome).collect()
    }

    async fn submit_changes(
        &self,
        requester: &Requester,
        resources: Vec<ConfigChange>,
        validate_only: bool,
        deadline_ms: u64,
    ) -> Result<Vec<Result<(), ItemError>>, ItemError> {
        let action = Action::AlterConfigs(AlterConfigs::new(resources));
        let reply = if validate_only {
            self.controller.dry_run(action, deadline_ms).await
        } else {
            self.controller.call_for(requester, action, deadline_ms).await
        };
        let reply = reply.map_err(|error| errors::to_item_error(&error))?;
        let ReplyBody::ConfigsAltered(outcomes) = reply.body else {
            return Err(errors::to_item_error(&ControllerError::from_unexpected_reply(&reply.body)));
        };
        let mut outcomes: Vec<_> = outcomes.into_iter().map(|(_, outcome)| outcome).collect();
        let changed = !validate_only && outcomes.iter().any(Result::is_ok);
        if changed && !self.controller.await_topics_on_live_nodes(reply.offset, &[], deadline_ms).await {
            let message =
                "The request timed out. The configs were changed, but not every broker has applied the \
                 change yet."
                    .to_owned();
            let timeout_error = ItemError { code: ErrorCode::REQUEST_TIMED_OUT, message };
            outcomes
                .iter_mut()
                .filter(|outcome| outcome.is_ok())
                .for_each(|outcome| *outcome = Err(timeout_error.clone()));
        }
        Ok(outcomes)
    }
}

fn is_known_key(resource: &ConfigResource, name: &str) -> bool {
    match resource {
        ConfigResource::Topic(_) => config_catalogue::topic_key(name).is_some(),
        ConfigResource::Broker(_) => config_catalogue::broker_key(name).is_some(),
        ConfigResource::Group(_) => config_catalogue::group_key(name).is_some(),
    }
}

/// Logs a warning that lists the topic configs among `names` that are stored but have no effect.
pub(crate) fn warn_of_ineffective_configs<'a>(topic: &str, names: impl Iterator<Item = &'a str>) {
    let ineffective = config_catalogue::topic_keys_without_effect(names).join(", ");
    if !ineffective.is_empty() {
        // The `client` field subjects the line to the rate limit.
        tracing::warn!(
            client = tracing::field::Empty,
            topic,
            settings = ineffective,
            "topic settings are stored but have no effect"
        );
    }
}

/// Turns INVALID_CONFIG into INVALID_REQUEST, which is what Kafka returns for an invalid broker config.
fn to_broker_config_error(error: ItemError) -> ItemError {
    if error.code == ErrorCode::INVALID_CONFIG { invalid_request(error.message) } else { error }
}

pub(crate) fn invalid_request(message: String) -> ItemError {
    ItemError { code: ErrorCode::INVALID_REQUEST, message }
}

fn missing_result_error() -> ItemError {
    let message = "The controller returned no result for this resource.".to_owned();
    ItemError { code: ErrorCode::UNKNOWN_SERVER_ERROR, message }
}
