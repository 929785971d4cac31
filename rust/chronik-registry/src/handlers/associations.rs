//! Lists, creates and deletes associations. Confluent's serializers request those of a topic before anything else, and
//! use the subject `TOPIC-key` or `TOPIC-value` if there is none.

use chronik_broker::security::Operation;
use chronik_coordinator::registry::{Association, AssociationKey, Command, RegistryError, names};
use serde_json::{Value, json};

use crate::bodies::{AssociationsRequest, parse_name};
use crate::response::Response;
use crate::session::Session;

/// The namespace of a client that does not know its cluster's id.
const ANY_NAMESPACE: &str = "-";
const RESOURCE_TYPE: &str = "topic";
const LIFECYCLE: &str = "WEAK";

impl Session<'_> {
    pub(super) fn list_topic_associations(
        &self,
        namespace: &str,
        topic: &str,
    ) -> Result<Response, RegistryError> {
        self.access.authorize_topic(Operation::Describe, topic)?;
        self.view.with(|state| {
            let found = state.associations_of_topic(topic);
            self.render_associations(
                found.filter(|(key, _)| namespace == ANY_NAMESPACE || key.resource_namespace == namespace),
            )
        })
    }

    pub(super) fn list_resource_associations(&self, resource_id: &str) -> Result<Response, RegistryError> {
        self.view.with(|state| {
            let found = state.associations().filter(|(_, found)| found.resource_id == resource_id);
            self.render_associations(
                found.filter(|(key, _)| self.access.may_describe_topic(&key.resource_name)),
            )
        })
    }

    pub(super) async fn associate(
        &mut self,
        request: AssociationsRequest,
        replace: bool,
    ) -> Result<Response, RegistryError> {
        self.access.authorize_topic(Operation::AlterConfigs, &request.resource_name)?;
        let mut associations = Vec::new();
        for requested in request.associations {
            let subject = self
                .view
                .with(|state| state.resolve_alias(&names::qualify(&self.context, &requested.subject)));
            // An association prevents the deletion of its subject, so reading the subject is not enough.
            self.access.authorize(Operation::Write, &subject)?;
            if let Some(schema) = &requested.schema {
                self.register(&subject, schema, requested.normalize).await?;
            }
            associations
                .push((requested.key, Association { resource_id: request.resource_id.clone(), subject }));
        }
        let response = json!({
            "resourceName": request.resource_name,
            "resourceNamespace": request.resource_namespace,
            "resourceId": request.resource_id,
            "resourceType": RESOURCE_TYPE,
            "associations": Vec::from_iter(associations.iter().map(|(key, found)| association_json(key, found))),
        });
        self.write(Command::Associate { associations, replace }).await?;
        Ok(Response::json(&response))
    }

    pub(super) async fn dissociate(&self, resource_id: String) -> Result<Response, RegistryError> {
        let keys: Vec<AssociationKey> = self.view.with(|state| {
            let found = state
                .associations()
                .filter(|(key, found)| found.resource_id == resource_id && self.selects(key));
            found.map(|(key, _)| key.clone()).collect()
        });
        for key in &keys {
            self.access.authorize_topic(Operation::AlterConfigs, &key.resource_name)?;
        }
        if !keys.is_empty() {
            self.write(Command::Dissociate { resource_id, keys }).await?;
        }
        Ok(Response::no_content())
    }

    fn render_associations<'s>(
        &self,
        found: impl Iterator<Item = (&'s AssociationKey, &'s Association)>,
    ) -> Result<Response, RegistryError> {
        let selected =
            found.filter(|(key, _)| self.selects(key)).map(|(key, found)| association_json(key, found));
        Ok(Response::json(&self.parameters.page(selected)?))
    }

    /// Whether `resourceType`, `associationType` and `lifecycle` select an association.
    fn selects(&self, key: &AssociationKey) -> bool {
        let allows = |parameter, matches: &dyn Fn(&str) -> bool| {
            let mut values = self.parameters.all(parameter).filter(|value| !value.is_empty()).peekable();
            values.peek().is_none() || values.any(matches)
        };
        allows("resourceType", &|value| value == RESOURCE_TYPE)
            && allows("lifecycle", &|value| value.eq_ignore_ascii_case(LIFECYCLE))
            && allows("associationType", &|value| parse_name(value.to_owned()) == Some(key.association_type))
    }
}

fn association_json(key: &AssociationKey, association: &Association) -> Value {
    json!({
        "subject": association.subject,
        "resourceName": key.resource_name,
        "resourceNamespace": key.resource_namespace,
        "resourceId": association.resource_id,
        "resourceType": RESOURCE_TYPE,
        "associationType": key.association_type,
        "lifecycle": LIFECYCLE,
        "frozen": false,
    })
}
