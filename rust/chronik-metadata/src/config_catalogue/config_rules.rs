//! The versions of the rules by which configuration changes are validated.

/// The version of the rules for dynamic broker configuration.
///
/// The versions differ in which settings can change at run time. A change that was rejected originally must
/// also be rejected when the log is replayed, so each command records the rules that it was proposed under.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigRules {
    /// The original rules, which apply to commands written before the rules were versioned.
    First,
    /// Also allows `max.connections` and `max.connections.per.ip` to change at run time.
    Connections,
}

impl ConfigRules {
    /// The rules for new commands.
    pub const CURRENT: ConfigRules = ConfigRules::Connections;
}
