//! The definition of one configuration key: its name, type, default, validation rule, update mode, effect in
//! chronik and description.
//!
//! The builder functions are `const`, so the key tables in the neighbouring files are static data with one
//! row per key.

use chronik_wire::level::Level;

use super::config_rules::ConfigRules;

/// The type of a configuration value. The discriminants are Kafka's codes (DescribeConfigs v3+).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigKind {
    /// `true` or `false`.
    Boolean = 1,
    /// Any text.
    String = 2,
    /// A 32-bit integer.
    Int = 3,
    /// A 16-bit integer.
    Short = 4,
    /// A 64-bit integer.
    Long = 5,
    /// A floating-point number.
    Double = 6,
    /// A comma-separated list of strings.
    List = 7,
    /// The name of a Java class. It is stored as text and never loaded.
    Class = 8,
    /// A secret, which is never displayed.
    Password = 9,
}

/// The update mode of a broker key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigScope {
    /// The key can be set only at startup.
    ReadOnly,
    /// The key can be changed at run time for one broker. chronik also accepts a cluster-wide value for it.
    PerBroker,
    /// The key can be changed at run time, cluster-wide or for one broker.
    ClusterWide,
}

/// Whether a key affects chronik's behaviour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigEffect {
    /// chronik reads the key and acts on it.
    Implemented,
    /// The key is accepted for compatibility with Kafka. It is stored and described, but never acted on.
    None,
}

/// Who decides the value of a broker key that is set at startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigOwner {
    Node,
    /// The key is part of the [cluster's policy](crate::ClusterPolicy).
    Cluster(ConflictRule),
}

/// Which value of a cluster setting applies while the members disagree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictRule {
    /// The largest, which deletes least. A negative value means unlimited.
    Largest,
    /// The list elements that all members have.
    Intersection,
    /// `false`, which deletes least.
    False,
    MostCommon,
    /// Each member's own. Authorization works only together with a node's listeners and credentials, so a node cannot
    /// adopt it, and a new node is rejected unless it sets it.
    Own,
}

/// A constraint that a value must satisfy in addition to its type.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ValueRule {
    /// No constraint.
    Any,
    /// An integer with this minimum.
    AtLeast(i64),
    /// An integer with this minimum, or -1.
    MinusOneOrAtLeast(i64),
    /// An integer in this inclusive range.
    Between(i64, i64),
    /// A floating-point number from 0 to 1.
    Fraction,
    /// An offset reset strategy of a share group; see [`super::AutoOffsetReset`].
    OffsetReset,
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// A list whose elements are all among these strings.
    ListOf(&'static [&'static str]),
    /// Only `false`, because the key enables a feature that chronik does not support. The text explains that.
    OnlyFalse(&'static str),
}

/// The names under which `chronik-server` takes a setting directly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServerNames {
    /// The flag, including its leading dashes.
    pub flag: Option<&'static str>,
    pub variable: Option<&'static str>,
    /// The key in the TOML file. A key inside a table is written as `table.key`.
    pub key: Option<&'static str>,
}

impl ServerNames {
    pub const NONE: ServerNames = ServerNames { flag: None, variable: None, key: None };
}

/// The definition of one configuration key.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ConfigKey {
    pub name: &'static str,
    pub kind: ConfigKind,
    /// The default value, or `None` if the default is null.
    pub default: Option<&'static str>,
    pub rule: ValueRule,
    /// The update mode of a broker key. It is not used for topic and group keys, which can always be changed.
    pub scope: ConfigScope,
    pub owner: ConfigOwner,
    /// Whether the value is hidden from clients.
    pub sensitive: bool,
    pub effect: ConfigEffect,
    /// The description in the manual, in Markdown.
    pub description: Option<&'static str>,
    /// Further names of a broker key. A test cluster reads the variable too.
    pub server_names: ServerNames,
    /// The first version of the rules under which the key can be changed at run time. It is not used for
    /// read-only keys.
    pub(crate) dynamic_since: ConfigRules,
    /// Whether an AlterConfigs command may name this broker key. See [`super::controller_broker_keys`].
    pub(super) is_known_to_controller: bool,
    /// The lowest cluster level at which a command can set this key. Releases without that level do not know the key.
    pub level: Level,
    is_listed: bool,
}

impl ConfigKey {
    const fn new(name: &'static str, kind: ConfigKind, default: Option<&'static str>) -> Self {
        let sensitive = matches!(kind, ConfigKind::Password);
        ConfigKey {
            name,
            kind,
            default,
            rule: ValueRule::Any,
            scope: ConfigScope::ReadOnly,
            owner: ConfigOwner::Node,
            sensitive,
            effect: ConfigEffect::None,
            description: None,
            server_names: ServerNames::NONE,
            dynamic_since: ConfigRules::First,
            is_known_to_controller: true,
            level: Level::V1,
            is_listed: true,
        }
    }

    /// Whether the key is internal. As in Kafka, an internal key is listed only where it is set.
    pub fn is_internal(&self) -> bool {
        self.name.starts_with("internal.") || self.name.starts_with("unstable.")
    }

    /// Whether the key is listed where it is not set.
    pub fn is_listed_if_unset(&self) -> bool {
        !self.is_internal() && self.is_listed
    }

    /// Returns the documentation string of the key: its valid values, and a note if it has no effect in
    /// chronik.
    pub fn documentation(&self) -> String {
        let effect = match self.effect {
            ConfigEffect::Implemented => "",
            ConfigEffect::None => " Known to Kafka; has no effect in chronik.",
        };
        format!("{}.{effect}", self.describe_valid_values())
    }

    /// Describes the valid values, for example `Int, at least 1`.
    pub(super) fn describe_valid_values(&self) -> String {
        let rule = match self.rule {
            ValueRule::Any => String::new(),
            ValueRule::AtLeast(min) => format!(", at least {min}"),
            ValueRule::MinusOneOrAtLeast(min) => format!(", -1 or at least {min}"),
            ValueRule::Between(min, max) => format!(", {min} to {max}"),
            ValueRule::Fraction => ", 0 to 1".to_owned(),
            ValueRule::OffsetReset => ", earliest, latest or by_duration:PnDTnHnMn.nS".to_owned(),
            ValueRule::OneOf(allowed) => format!(", one of {}", allowed.join(", ")),
            ValueRule::ListOf(allowed) => format!(" of {}", allowed.join(", ")),
            ValueRule::OnlyFalse(_) => ", always false".to_owned(),
        };
        format!("{:?}{rule}", self.kind)
    }

    const fn rule(mut self, rule: ValueRule) -> Self {
        self.rule = rule;
        self
    }

    pub(super) const fn at_least(self, min: i64) -> Self {
        self.rule(ValueRule::AtLeast(min))
    }

    pub(super) const fn minus_one_or_at_least(self, min: i64) -> Self {
        self.rule(ValueRule::MinusOneOrAtLeast(min))
    }

    pub(super) const fn between(self, min: i64, max: i64) -> Self {
        self.rule(ValueRule::Between(min, max))
    }

    pub(super) const fn fraction(self) -> Self {
        self.rule(ValueRule::Fraction)
    }

    pub(super) const fn offset_reset(self) -> Self {
        self.rule(ValueRule::OffsetReset)
    }

    pub(super) const fn one_of(self, allowed: &'static [&'static str]) -> Self {
        self.rule(ValueRule::OneOf(allowed))
    }

    pub(super) const fn list_of(self, allowed: &'static [&'static str]) -> Self {
        self.rule(ValueRule::ListOf(allowed))
    }

    pub(super) const fn only_false(self, reason: &'static str) -> Self {
        self.rule(ValueRule::OnlyFalse(reason))
    }

    pub(super) const fn per_broker(mut self) -> Self {
        self.scope = ConfigScope::PerBroker;
        self
    }

    pub(super) const fn cluster_wide(mut self) -> Self {
        self.scope = ConfigScope::ClusterWide;
        self
    }

    pub(super) const fn dynamic_since(mut self, rules: ConfigRules) -> Self {
        self.dynamic_since = rules;
        self
    }

    pub(super) const fn unknown_to_controller(mut self) -> Self {
        self.is_known_to_controller = false;
        self
    }

    /// Also stops listing the key where it is not set, because tools that copy a listed configuration would fail on
    /// a cluster below that level, and on a Kafka release without the key.
    pub(super) const fn needs_level(mut self, level: Level) -> Self {
        self.level = level;
        self.listed(false)
    }

    /// Sets whether the key is listed where it is not set, to match Kafka.
    pub(super) const fn listed(mut self, is_listed: bool) -> Self {
        self.is_listed = is_listed;
        self
    }

    pub(super) const fn policy(mut self, rule: ConflictRule) -> Self {
        self.owner = ConfigOwner::Cluster(rule);
        self
    }

    pub(super) const fn also_named(mut self, names: ServerNames) -> Self {
        self.server_names = names;
        self
    }

    /// Marks the key as implemented, and describes its effect.
    pub(super) const fn described(mut self, description: &'static str) -> Self {
        self.description = Some(description);
        self.implemented()
    }

    /// For a key that needs no description: an internal key, or the default or a bound of another key.
    pub(super) const fn implemented(mut self) -> Self {
        self.effect = ConfigEffect::Implemented;
        self
    }
}

pub(super) const fn boolean(name: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigKind::Boolean, Some(default))
}

pub(super) const fn string(name: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigKind::String, Some(default))
}

pub(super) const fn int(name: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigKind::Int, Some(default))
}

pub(super) const fn short(name: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigKind::Short, Some(default))
}

pub(super) const fn long(name: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigKind::Long, Some(default))
}

pub(super) const fn double(name: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigKind::Double, Some(default))
}

pub(super) const fn list(name: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigKind::List, Some(default))
}

pub(super) const fn class(name: &'static str, default: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigKind::Class, Some(default))
}

/// Defines a key whose default is null.
pub(super) const fn without_default(name: &'static str, kind: ConfigKind) -> ConfigKey {
    ConfigKey::new(name, kind, None)
}
