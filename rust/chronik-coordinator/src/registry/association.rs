//! Associations, which tell serializers the subject for the keys or values of a topic.

use serde::{Deserialize, Serialize};

/// The part of a topic's records that an association is for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AssociationType {
    Key,
    #[default]
    Value,
}

/// Identifies an association. Keys are ordered by topic first, which is how serializers look them up.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AssociationKey {
    /// The topic.
    pub resource_name: String,
    /// The id of the topic's cluster.
    pub resource_namespace: String,
    pub association_type: AssociationType,
}

/// The target of an association.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Association {
    /// The client's identifier for the topic, by which it deletes the association.
    pub resource_id: String,
    /// The qualified subject. It cannot be deleted while the association exists.
    pub subject: String,
}
