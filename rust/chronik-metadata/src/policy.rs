//! The cluster's policy: the values of the startup settings that belong to the cluster, such as topic defaults.
//!
//! At every start, a node declares which of these settings it has. For each setting, a member then votes for its value
//! or, if it has none, for the default. A node that has joined or was restored does not vote on a setting until it has
//! set it once, and so adopts the cluster's value. The setting's [`ConflictRule`] chooses among the votes.
//!
//! Unless a majority of the members votes, the previous value counts as a vote too. It therefore outlives the nodes
//! that set it, and one node cannot lower it for all that have adopted it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use chronik_wire::coded::coded_struct;
use chronik_wire::types::{DirectoryId, NodeId};

use crate::config_catalogue::{
    self, ANONYMOUS_BYPASS, ConfigKey, ConfigKind, ConfigOwner, ConflictRule, Synonym,
};

/// Values by the name of their broker key.
type Settings = BTreeMap<String, String>;

/// The key under which a setting is given, and its value. `None` is the default.
type Vote = Option<(String, String)>;

const AUTHORIZER: &str = "authorizer.class.name";

/// The cluster settings with which a node has started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyDeclaration {
    pub node: NodeId,
    pub directory: DirectoryId,
    /// Whether the cluster was bootstrapped with this disk.
    pub is_founder: bool,
    pub settings: Settings,
}
coded_struct!(PolicyDeclaration {
    node: NodeId,
    directory: DirectoryId,
    is_founder: bool,
    settings: Settings
});

#[derive(Debug, Clone, PartialEq, Eq)]
struct MemberPolicy {
    directory: DirectoryId,
    settings: Settings,
    /// The names of the settings on which the member does not vote.
    adopted: Vec<String>,
}
coded_struct!(MemberPolicy { directory: DirectoryId, settings: Settings, adopted: Vec<String> });

/// The members' declarations, and the values that result from them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterPolicy {
    members: BTreeMap<NodeId, MemberPolicy>,
    /// The values that are not defaults. It is `None` until all members have declared theirs for the first time, and
    /// each node uses its own settings meanwhile.
    applied: Option<Settings>,
}
coded_struct!(ClusterPolicy { members: BTreeMap<NodeId, MemberPolicy>, applied: Option<Settings> });

/// A cluster setting for which a member has another value than the one that applies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disagreement {
    pub setting: &'static str,
    /// The value of each member that votes, as `key=value` or `the default`.
    pub values: BTreeMap<NodeId, String>,
    /// The value that applies, or `None` if each member uses its own.
    pub applied: Option<String>,
}

/// A cluster setting, named by the first of the keys that can set it.
struct Setting {
    key: &'static ConfigKey,
    rule: ConflictRule,
    spellings: Vec<Synonym>,
}

impl Setting {
    /// The list is built once, because a start replays the declarations of all earlier starts.
    fn all() -> impl Iterator<Item = &'static Setting> {
        static ALL: LazyLock<Vec<Setting>> = LazyLock::new(|| {
            let setting = |key: &'static ConfigKey| {
                let ConfigOwner::Cluster(rule) = key.owner else { return None };
                let spellings = config_catalogue::spellings(key.name);
                (spellings[0].name == key.name).then_some(Setting { key, rule, spellings })
            };
            config_catalogue::broker_keys().iter().chain([&ANONYMOUS_BYPASS]).filter_map(setting).collect()
        });
        ALL.iter()
    }

    fn of(name: &str) -> Option<&'static Setting> {
        Setting::all().find(|setting| setting.spellings.iter().any(|key| key.name == name))
    }

    fn find_in(&self, settings: &Settings) -> Vote {
        self.spellings.iter().find_map(|key| Some((key.name.to_owned(), settings.get(key.name)?.clone())))
    }

    /// Returns a vote's value in the unit of the first key, and in a form that is equal for equivalent values.
    fn normalize(&self, vote: &Vote) -> String {
        let value = self
            .spellings
            .iter()
            .find_map(|key| {
                let value = match vote {
                    Some((name, value)) => (name == key.name).then_some(&**value),
                    None => config_catalogue::broker_key(key.name)?.default,
                };
                Some(key.conversion.apply(value?.trim()))
            })
            .unwrap_or_default();
        match self.key.kind {
            ConfigKind::Boolean => value.to_ascii_lowercase(),
            ConfigKind::List => Vec::from_iter(elements(&value)).join(","),
            _ => value,
        }
    }

    /// Chooses among the votes. Of equally good ones, the last wins.
    fn choose(&self, votes: &[Vote]) -> Vote {
        let values: Vec<String> = votes.iter().map(|vote| self.normalize(vote)).collect();
        let chosen = choose_value(self.rule, &values)?;
        let winner = values.iter().rposition(|value| *value == chosen);
        winner.map_or(Some((self.key.name.to_owned(), chosen)), |index| votes[index].clone())
    }
}

fn elements(list: &str) -> BTreeSet<&str> {
    list.split([',', ';']).map(str::trim).filter(|element| !element.is_empty()).collect()
}

/// Returns the value that applies among different `values` of one unit.
pub(crate) fn choose_value(rule: ConflictRule, values: &[String]) -> Option<String> {
    let size = |value: &str| value.trim().parse().ok().filter(|size| *size >= 0.0).unwrap_or(f64::INFINITY);
    match rule {
        ConflictRule::Largest => values.iter().max_by(|a, b| size(a).total_cmp(&size(b))).cloned(),
        ConflictRule::Intersection => {
            Some(Vec::from_iter(values.iter().map(|value| elements(value)).reduce(|a, b| &a & &b)?).join(","))
        }
        ConflictRule::False => values.iter().max_by_key(|value| *value == "false").cloned(),
        ConflictRule::MostCommon | ConflictRule::Own => {
            values.iter().max_by_key(|value| values.iter().filter(|other| other == value).count()).cloned()
        }
    }
}

impl ClusterPolicy {
    /// Whether the broker key `name` belongs to the cluster.
    pub fn covers(name: &str) -> bool {
        config_catalogue::broker_key(name).is_some_and(|key| key.owner != ConfigOwner::Node)
    }

    /// Whether the cluster enforces ACLs; `None` until all members have declared their settings.
    pub(crate) fn has_authorizer(&self) -> Option<bool> {
        Some(self.applied.as_ref()?.get(AUTHORIZER).is_some_and(|name| !name.is_empty()))
    }

    /// Adds to a node's cluster settings that its authorizer, if it has one, applies to every client. A cluster with
    /// ACLs rejects a new node that does not declare this, and the stored declarations must keep their results.
    pub fn declare_enforcement(settings: &mut Settings) {
        if settings.get(AUTHORIZER).is_some_and(|name| !name.is_empty()) {
            settings.insert(ANONYMOUS_BYPASS.name.to_owned(), "false".to_owned());
        }
    }

    pub(crate) fn declared_by(&self, node: NodeId) -> Option<&Settings> {
        self.members.get(&node).map(|member| &member.settings)
    }

    /// Returns the startup value of a broker key on `node`, whose own value is `own`.
    pub(crate) fn value<'a>(
        &'a self,
        name: &str,
        node: NodeId,
        own: Option<&'a String>,
    ) -> Option<&'a String> {
        let Some(applied) = &self.applied else {
            return own;
        };
        let declared = self.declared_by(node);
        // An own value that was not declared belongs to the node, or is only the server's default.
        if !applied.contains_key(name) && declared.is_none_or(|declared| !declared.contains_key(name)) {
            return own;
        }
        let is_overruled = |setting: &Setting| {
            setting.rule != ConflictRule::Own
                && declared.and_then(|declared| setting.find_in(declared)) != setting.find_in(applied)
        };
        if Setting::of(name).is_some_and(is_overruled) { applied.get(name) } else { own }
    }

    /// Returns the settings on which the members disagree.
    pub fn disagreements(&self) -> Vec<Disagreement> {
        let describe = |vote: &Vote| match vote {
            // DescribeConfigs hides this value too.
            Some((name, users)) if name == "super.users" => format!("a list of {}", users.split(';').count()),
            Some((name, value)) if value.is_empty() => format!("an empty {name}"),
            Some((name, value)) => format!("{name}={value}"),
            None => "the default".to_owned(),
        };
        let disagreement = |setting: &Setting| {
            let (votes, applied) = (self.votes(setting), setting.find_in(self.applied.as_ref()?));
            votes.values().any(|vote| setting.normalize(vote) != setting.normalize(&applied)).then(|| {
                Disagreement {
                    setting: setting.key.name,
                    values: votes.iter().map(|(node, vote)| (*node, describe(vote))).collect(),
                    applied: (setting.rule != ConflictRule::Own).then(|| describe(&applied)),
                }
            })
        };
        let configurable = self.settings_in_use().filter(|setting| ClusterPolicy::covers(setting.key.name));
        configurable.filter_map(disagreement).collect()
    }

    /// Returns the settings that a member has declared or that apply. All votes on the others are for the default.
    fn settings_in_use(&self) -> impl Iterator<Item = &'static Setting> {
        let sources = self.members.values().map(|member| &member.settings).chain(&self.applied);
        let names: BTreeSet<&str> = sources.flat_map(Settings::keys).map(String::as_str).collect();
        Setting::all().filter(move |setting| setting.spellings.iter().any(|key| names.contains(key.name)))
    }

    fn votes(&self, setting: &Setting) -> BTreeMap<NodeId, Vote> {
        let voters = self
            .members
            .iter()
            .filter(|(_, member)| !member.adopted.iter().any(|name| name == setting.key.name));
        voters.map(|(node, member)| (*node, setting.find_in(&member.settings))).collect()
    }

    /// Records a declaration. `members` are the nodes that have registered, which a node does after its declaration.
    ///
    /// # Errors
    /// The message for a new node that lacks a setting which it cannot adopt.
    pub(crate) fn declare(
        &mut self,
        declaration: &PolicyDeclaration,
        members: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let PolicyDeclaration { node, directory, is_founder, settings } = declaration;
        let is_restored = self.applied.is_some() && self.members.is_empty();
        let previous = self.members.get(node);
        let is_new = match previous {
            Some(previous) => previous.directory != *directory,
            None => is_restored || !(*is_founder || members.contains(node)),
        };
        if is_new {
            self.check_authorization(*node, settings)?;
        }
        let was_adopted = |name: &String| previous.is_some_and(|previous| previous.adopted.contains(name));
        let unset = Setting::all()
            .filter(|setting| setting.rule != ConflictRule::Own && setting.find_in(settings).is_none());
        let adopted: Vec<String> = unset
            .map(|setting| setting.key.name.to_owned())
            .filter(|name| is_new || was_adopted(name))
            .collect();
        let is_unchanged =
            previous.is_some_and(|previous| previous.settings == *settings && previous.adopted == adopted);
        self.members
            .insert(*node, MemberPolicy { directory: *directory, settings: settings.clone(), adopted });
        if !is_unchanged {
            self.update(members);
        }
        Ok(())
    }

    fn check_authorization(&self, node: NodeId, settings: &Settings) -> Result<(), String> {
        let is_enabled = |settings: &Settings| settings.get(AUTHORIZER).map(|name| !name.is_empty());
        let Some(applied) = self.applied.as_ref().filter(|applied| is_enabled(applied) == Some(true)) else {
            return Ok(());
        };
        let is_missing = |setting: &&Setting| {
            setting.rule == ConflictRule::Own
                && setting.find_in(settings).is_none()
                && setting.normalize(&setting.find_in(applied)) != setting.normalize(&None)
        };
        let missing: Vec<_> = Setting::all().filter(is_missing).map(|setting| setting.key.name).collect();
        if missing.is_empty() || is_enabled(settings) == Some(false) {
            return Ok(());
        }
        Err(format!(
            "The cluster enforces ACLs, but node {node} does not set {}. Start it with the cluster's \
             security settings, or set {AUTHORIZER} to an empty value to let it serve clients without ACLs.",
            missing.join(", ").trim_suffix(&format!(", {}", ANONYMOUS_BYPASS.name))
        ))
    }

    /// Whether the cluster has a policy, but no declaration from this disk.
    pub(crate) fn awaits_declaration(&self, node: NodeId, directory: DirectoryId) -> bool {
        self.applied.is_some() && self.members.get(&node).is_none_or(|member| member.directory != directory)
    }

    /// Whether a declaration of `node` would exceed the limit of `max` members.
    pub(crate) fn is_full_without(&self, node: NodeId, max: usize) -> bool {
        self.members.len() >= max && !self.members.contains_key(&node)
    }

    /// Ends the vote of a node that has left. `members` are the remaining ones.
    pub(crate) fn remove(&mut self, node: NodeId, members: &BTreeSet<NodeId>) {
        self.members.remove(&node);
        self.update(members);
    }

    /// Returns the policy of a cluster that is restored from this one.
    pub(crate) fn without_members(&self) -> ClusterPolicy {
        ClusterPolicy { members: BTreeMap::new(), applied: self.applied.clone() }
    }

    fn update(&mut self, members: &BTreeSet<NodeId>) {
        if self.members.is_empty() || !members.iter().all(|node| self.members.contains_key(node)) {
            return;
        }
        let choose = |setting: &Setting| {
            let mut votes: Vec<Vote> = self.votes(setting).into_values().collect();
            if let Some(previous) = self.applied.as_ref().map(|applied| setting.find_in(applied)) {
                if 2 * votes.len() <= self.members.len() {
                    votes.insert(0, previous);
                } else {
                    votes.sort_by_key(|vote| *vote == previous);
                }
            }
            setting.choose(&votes)
        };
        self.applied = Some(self.settings_in_use().filter_map(choose).collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOURS: &str = "log.retention.hours";

    /// Starts a node. Nodes 1 to 3 are the founders.
    fn start(policy: &mut ClusterPolicy, node: i32, settings: &[(&str, &str)]) -> Result<(), String> {
        let settings = settings.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let declaration = PolicyDeclaration {
            node: NodeId(node),
            directory: DirectoryId(1),
            is_founder: node <= 3,
            settings,
        };
        policy.declare(&declaration, &policy.members.keys().copied().collect())
    }

    #[test]
    fn votes_for_the_default_never_result_in_a_value() {
        for setting in Setting::all() {
            assert_eq!(setting.choose(&[None, None, None]), None, "{}", setting.key.name);
        }
    }

    fn founded_with(settings: [&[(&str, &str)]; 3]) -> ClusterPolicy {
        let mut policy = ClusterPolicy::default();
        (1..).zip(settings).for_each(|(node, settings)| start(&mut policy, node, settings).unwrap());
        policy
    }

    fn applied<'a>(policy: &'a ClusterPolicy, name: &str) -> Option<&'a str> {
        policy.value(name, NodeId(9), None).map(|value| &**value)
    }

    #[test]
    fn one_member_suffices_to_delete_less() {
        for (name, least, more) in [
            (HOURS, "-1", "9"),
            ("log.retention.bytes", "10", "9"),
            ("log.cleanup.policy", "compact", "delete,compact"),
            ("log.cleaner.delete.retention.ms", "10", "9"),
            ("log.cleaner.min.compaction.lag.ms", "10", "9"),
            ("offsets.retention.minutes", "10", "9"),
            ("transactional.id.expiration.ms", "10", "9"),
            ("delete.topic.enable", "false", "true"),
        ] {
            let policy = founded_with([&[(name, more)], &[(name, least)], &[(name, more)]]);
            assert_eq!((applied(&policy, name), policy.disagreements().len()), (Some(least), 1));
        }
    }

    #[test]
    fn after_an_upgrade_a_short_retention_does_not_spread_before_all_members_have_declared() {
        let (mut policy, members) = (ClusterPolicy::default(), [1, 2, 3].map(NodeId).into());
        let mut declare = |node, settings: &[(&str, &str)]| {
            let settings =
                settings.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
            let declaration = PolicyDeclaration {
                node: NodeId(node),
                directory: DirectoryId(1),
                is_founder: true,
                settings,
            };
            policy.declare(&declaration, &members).unwrap();
            applied(&policy, HOURS).map(str::to_owned)
        };
        assert_eq!(
            [declare(2, &[(HOURS, "1")]), declare(3, &[(HOURS, "1")]), declare(1, &[])],
            [None, None, None]
        );
        assert_eq!(declare(1, &[(HOURS, "1")]).as_deref(), Some("1"));
    }

    #[test]
    fn equal_values_in_different_units_agree() {
        assert_eq!(
            founded_with([&[(HOURS, "168")], &[("log.retention.minutes", "10080")], &[]]).disagreements(),
            []
        );
    }

    #[test]
    fn a_restored_cluster_keeps_its_policy_until_a_majority_sets_another() {
        let mut policy = founded_with([&[(HOURS, "-1")]; 3]).without_members();
        [1, 4, 5, 1].into_iter().for_each(|node| start(&mut policy, node, &[]).unwrap());
        assert_eq!(policy.disagreements(), []);
        start(&mut policy, 4, &[(HOURS, "1")]).unwrap();
        assert_eq!((applied(&policy, HOURS), policy.disagreements().len()), (Some("-1"), 1));
        start(&mut policy, 5, &[(HOURS, "1")]).unwrap();
        assert_eq!(applied(&policy, HOURS), Some("1"));
    }

    #[test]
    fn a_new_or_restored_node_must_have_the_authorization_settings() {
        let secured = [(AUTHORIZER, "StandardAuthorizer"), ("super.users", "User:admin")];
        let policy = founded_with([&secured; 3]);
        for (mut policy, node) in [(policy.without_members(), 1), (policy, 4)] {
            assert!(
                start(&mut policy, node, &[])
                    .unwrap_err()
                    .contains("does not set authorizer.class.name, super.users.")
            );
            assert!(
                start(&mut policy, node, &secured[..1]).unwrap_err().contains("does not set super.users.")
            );
            start(&mut policy, node, &secured).unwrap();
        }
    }
}
