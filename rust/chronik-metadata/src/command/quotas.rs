//! The command that alters client quotas, and the entities that quotas apply to.

use chronik_wire::coded::{coded_enum, coded_struct};

use std::collections::BTreeMap;

/// Quotas to change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterQuotas {
    /// One change per entity.
    pub entries: Vec<QuotaChange>,
}
coded_struct!(AlterQuotas { entries: Vec<QuotaChange> });

/// A change to the quotas of one entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuotaChange {
    /// The entity as the client sent it: pairs of entity type and name. A name of `None` selects the default
    /// entity of that type.
    pub entity: Vec<(String, Option<String>)>,
    /// Pairs of quota name and new value. A value of `None` removes the quota.
    pub ops: Vec<(String, Option<QuotaValue>)>,
}
coded_struct!(QuotaChange {
    entity: Vec<(String, Option<String>)>,
    ops: Vec<(String, Option<QuotaValue>)>,
});

/// The type of a quota entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaEntityKind {
    /// An authenticated user.
    User = 0,
    ClientId = 1,
    /// A client's IP address.
    Ip = 2,
}

impl QuotaEntityKind {
    /// Returns the name of the entity type in Kafka's protocol.
    pub const fn name(self) -> &'static str {
        match self {
            QuotaEntityKind::User => "user",
            QuotaEntityKind::ClientId => "client-id",
            QuotaEntityKind::Ip => "ip",
        }
    }

    /// Parses the name of an entity type in Kafka's protocol.
    pub fn from_name(name: &str) -> Option<QuotaEntityKind> {
        [QuotaEntityKind::User, QuotaEntityKind::ClientId, QuotaEntityKind::Ip]
            .into_iter()
            .find(|kind| kind.name() == name)
    }
}

coded_enum!(QuotaEntityKind, "kind of quota entity" {
    0 => User,
    1 => ClientId,
    2 => Ip,
});

/// The entity that a quota applies to: one name per entity type, where `None` is the default entity of that
/// type.
pub type QuotaEntity = BTreeMap<QuotaEntityKind, Option<String>>;

/// The value of a quota: a floating-point number that is stored and compared by its bit pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuotaValue {
    bits: u64,
}
coded_struct!(QuotaValue { bits: u64 });

impl QuotaValue {
    pub fn new(value: f64) -> QuotaValue {
        QuotaValue { bits: value.to_bits() }
    }

    pub fn get(self) -> f64 {
        f64::from_bits(self.bits)
    }
}
