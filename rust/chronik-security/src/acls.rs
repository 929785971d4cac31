//! The cluster's access control entries, arranged so that a question touches only those that can answer it.
//!
//! The rules are those of Kafka's StandardAuthorizer: an entry that denies wins over any that allows, and what no entry
//! allows is refused. Where a resource has no entry at all, the caller decides.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt;
use std::net::IpAddr;

use chronik_metadata::Acl;
use chronik_metadata::acl_kinds::{PREFIXED, WILDCARD};

use crate::USER;
use crate::operation::{Operation, ResourceType};
use crate::principal::LegacyPrincipal;

/// Kafka's number for "every operation" in an entry.
const ALL_OPERATIONS: u8 = 2;
/// Kafka's number for an entry that denies.
const DENY: u8 = 2;

/// Whoever wants something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AclRequester<'a> {
    /// The user, as `User:name`.
    pub principal: &'a str,
    /// What release 0.1 called it, if that differs.
    pub legacy: Option<&'a LegacyPrincipal>,
    /// The address it calls from.
    pub host: IpAddr,
}

/// An entry as far as it decides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    acl: Acl,
    /// The host, if it is an IP address. An IPv6 address has many spellings, and Java's differs from Rust's.
    address: Option<IpAddr>,
}

impl Rule {
    fn new(acl: &Acl) -> Rule {
        // Java appends the interface to a link-local address, as in `fe80:0:0:0:0:0:0:1%2`.
        let host = acl.host.trim_matches(['[', ']']).split('%').next().unwrap_or_default();
        Rule { acl: acl.clone(), address: host.parse().ok().map(|address: IpAddr| address.to_canonical()) }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acl { resource_name, principal, host, operation, permission, pattern_type, .. } = &self.acl;
        let verb = if *permission == DENY { "denies" } else { "allows" };
        let kind = if *pattern_type == PREFIXED { "prefix " } else { "" };
        let what = Operation::ALL.iter().find(|known| **known as u8 == *operation);
        let what = what.map_or_else(|| "all operations".to_owned(), |known| format!("{known:?}"));
        write!(f, "an ACL {verb} {principal} {what} on {kind}{resource_name:?} from {host}")
    }
}

/// What the entries say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AclDecision<'a> {
    /// This entry allows it, and none denies it.
    Allowed(&'a Rule),
    /// This entry denies it.
    Denied(&'a Rule),
    /// The resource has entries, and none allows it.
    NotAllowed,
    /// The resource has no entry.
    NoEntry,
}

impl fmt::Display for AclDecision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AclDecision::Allowed(rule) | AclDecision::Denied(rule) => rule.fmt(f),
            AclDecision::NotAllowed => f.write_str("no ACL of the resource allows the operation"),
            AclDecision::NoEntry => f.write_str("the resource has no ACLs"),
        }
    }
}

/// The entries of one pattern, by principal.
type ByPrincipal = HashMap<String, Vec<Rule>>;

/// The entries about one type of resource.
#[derive(Debug, Default)]
struct OfType {
    literal: HashMap<String, ByPrincipal>,
    prefixed: HashMap<String, ByPrincipal>,
    /// How long prefixes are, in bytes.
    prefix_bytes: BTreeSet<usize>,
}

impl OfType {
    /// The entries of every pattern that covers a name.
    fn covering<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a ByPrincipal> {
        let literal = [name, WILDCARD].into_iter().filter_map(|name| self.literal.get(name));
        literal.chain(self.prefixes_of(name))
    }

    fn prefixes_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a ByPrincipal> {
        let prefixes = self.prefix_bytes.range(..=name.len()).filter_map(|bytes| name.get(..*bytes));
        prefixes.filter_map(|prefix| self.prefixed.get(prefix))
    }
}

/// All entries of a cluster at one moment.
#[derive(Debug, Default)]
pub struct Acls {
    types: HashMap<u8, OfType>,
    principals: HashSet<String>,
}

impl Acls {
    /// Arranges entries.
    pub fn new<'a>(entries: impl IntoIterator<Item = &'a Acl>) -> Acls {
        let mut acls = Acls::default();
        for acl in entries {
            let of_type = acls.types.entry(acl.resource_type).or_default();
            let names = if acl.pattern_type == PREFIXED {
                of_type.prefix_bytes.insert(acl.resource_name.len());
                &mut of_type.prefixed
            } else {
                &mut of_type.literal
            };
            let by_principal = names.entry(acl.resource_name.clone()).or_default();
            by_principal.entry(acl.principal.clone()).or_default().push(Rule::new(acl));
            acls.principals.insert(acl.principal.clone());
        }
        acls
    }

    /// Whether any ACL names this principal.
    pub fn mention(&self, principal: &str) -> bool {
        self.principals.contains(principal)
    }

    /// What the entries say of one wish.
    pub fn authorize<'a>(
        &'a self,
        requester: AclRequester<'_>,
        operation: Operation,
        kind: ResourceType,
        name: &'a str,
    ) -> AclDecision<'a> {
        let Some(of_type) = self.types.get(&(kind as u8)) else { return AclDecision::NoEntry };
        let (mut allowed, mut has_entries) = (None, false);
        for by_principal in of_type.covering(name) {
            has_entries = true;
            for rule in rules_for(by_principal, requester) {
                if concerns(rule, operation) {
                    if rule.acl.permission == DENY {
                        return AclDecision::Denied(rule);
                    }
                    allowed = allowed.or(Some(rule));
                }
            }
        }
        match allowed {
            Some(rule) => AclDecision::Allowed(rule),
            None if has_entries => AclDecision::NotAllowed,
            None => AclDecision::NoEntry,
        }
    }

    /// Whether there is a name for which the operation is allowed; `None` if no entry is about that type of resource.
    pub fn allows_somewhere(
        &self,
        requester: AclRequester<'_>,
        operation: Operation,
        kind: ResourceType,
    ) -> Option<bool> {
        let of_type = self.types.get(&(kind as u8))?;
        let has_rule = |by_principal: &ByPrincipal, deny: bool| {
            rules_for(by_principal, requester)
                .any(|rule| concerns(rule, operation) && (rule.acl.permission == DENY) == deny)
        };
        // What is denied for a pattern is denied for every narrower one.
        let is_denied = |name: &str, literally: bool| {
            let everywhere = of_type.literal.get(WILDCARD).is_some_and(|rules| has_rule(rules, true));
            let here = literally && of_type.literal.get(name).is_some_and(|rules| has_rule(rules, true));
            everywhere || here || of_type.prefixes_of(name).any(|rules| has_rule(rules, true))
        };
        let allowed = |names: &HashMap<String, ByPrincipal>, literally: bool| {
            names.iter().any(|(name, rules)| has_rule(rules, false) && !is_denied(name, literally))
        };
        Some(allowed(&of_type.literal, true) || allowed(&of_type.prefixed, false))
    }
}

/// The entries for an asker, and those for everybody, that count where it calls from.
fn rules_for<'a>(
    by_principal: &'a ByPrincipal,
    requester: AclRequester<'_>,
) -> impl Iterator<Item = &'a Rule> {
    const WILDCARD_PRINCIPAL: &str = "User:*";
    debug_assert!(WILDCARD_PRINCIPAL.starts_with(USER));
    let named = by_principal.get(requester.principal);
    let wildcard = by_principal.get(WILDCARD_PRINCIPAL).filter(|_| requester.principal != WILDCARD_PRINCIPAL);
    let legacy = requester.legacy.into_iter().flat_map(|legacy| {
        let rules = by_principal.get(&legacy.name).into_iter().flatten();
        rules.filter(|rule| legacy.grants || rule.acl.permission == DENY)
    });
    let address = requester.host.to_canonical();
    let here = move |rule: &&Rule| rule.acl.host == WILDCARD || rule.address == Some(address);
    named.into_iter().chain(wildcard).flatten().chain(legacy).filter(here)
}

/// Whether an entry is about an operation. Only what allows implies more than it says.
fn concerns(rule: &Rule, operation: Operation) -> bool {
    let stated = rule.acl.operation;
    stated == ALL_OPERATIONS
        || stated == operation as u8
        || (rule.acl.permission != DENY && operation.is_implied_by(stated))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_metadata::acl_kinds::LITERAL;
    use proptest::prelude::*;
    use std::net::Ipv4Addr;

    const ALLOW: u8 = 3;
    const ALICE: AclRequester<'static> =
        AclRequester { principal: "User:alice", legacy: None, host: IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)) };

    fn entry(pattern: u8, name: &str, principal: &str, operation: u8, permission: u8) -> Acl {
        Acl {
            resource_type: ResourceType::Topic as u8,
            pattern_type: pattern,
            resource_name: name.to_owned(),
            principal: principal.to_owned(),
            host: "*".to_owned(),
            operation,
            permission,
        }
    }

    fn may(acls: &Acls, operation: Operation, name: &str) -> Option<bool> {
        match acls.authorize(ALICE, operation, ResourceType::Topic, name) {
            AclDecision::Allowed(_) => Some(true),
            AclDecision::Denied(_) | AclDecision::NotAllowed => Some(false),
            AclDecision::NoEntry => None,
        }
    }

    #[test]
    fn denying_wins_and_only_allowing_implies_more() {
        let read = Operation::Read as u8;
        let acls = Acls::new(&[
            entry(PREFIXED, "orders", "User:alice", read, ALLOW),
            entry(LITERAL, "orders-secret", "User:*", read, DENY),
            entry(LITERAL, "plans", "User:bob", read, ALLOW),
        ]);
        assert_eq!(may(&acls, Operation::Read, "orders-2026"), Some(true));
        assert_eq!(may(&acls, Operation::Describe, "orders-2026"), Some(true));
        assert_eq!(may(&acls, Operation::Write, "orders-2026"), Some(false));
        assert_eq!(may(&acls, Operation::Read, "orders-secret"), Some(false));
        assert_eq!(may(&acls, Operation::Describe, "orders-secret"), Some(true));
        assert_eq!(may(&acls, Operation::Read, "plans"), Some(false));
        assert_eq!(may(&acls, Operation::Read, "order"), None);
        let denied = acls.authorize(ALICE, Operation::Read, ResourceType::Topic, "orders-secret");
        let AclDecision::Denied(rule) = denied else { panic!("{denied:?}") };
        assert_eq!(rule.to_string(), "an ACL denies User:* Read on \"orders-secret\" from *");
    }

    #[test]
    fn an_entry_for_a_host_counts_there_only() {
        let here = Acl { host: "10.0.0.1".to_owned(), ..entry(LITERAL, "*", "User:alice", 2, ALLOW) };
        let acls = Acls::new(&[here]);
        assert_eq!(may(&acls, Operation::Delete, "t"), Some(true));
        let elsewhere = AclRequester { host: [10, 0, 0, 2].into(), ..ALICE };
        let decision = acls.authorize(elsewhere, Operation::Delete, ResourceType::Topic, "t");
        assert_eq!(decision, AclDecision::NotAllowed);
    }

    #[test]
    fn a_host_matches_in_every_spelling_of_its_address() {
        let requester = AclRequester { host: "fe80::a".parse().unwrap(), ..ALICE };
        for (host, matches) in [
            ("fe80::a", true),
            ("FE80:0:0:0:0:0:0:A%2", true),
            ("[fe80::a]", true),
            ("fe80::b", false),
            ("a", false),
        ] {
            let acls = Acls::new(&[Acl { host: host.to_owned(), ..entry(LITERAL, "*", "User:*", 2, DENY) }]);
            let decision = acls.authorize(requester, Operation::Read, ResourceType::Topic, "t");
            assert_eq!(matches!(decision, AclDecision::Denied(_)), matches, "{host}");
        }
    }

    #[test]
    fn a_legacy_name_always_denies_and_allows_only_if_it_grants() {
        let acls = Acls::new(&[
            entry(PREFIXED, "a", "User:alice", 2, ALLOW),
            entry(LITERAL, "a-secret", "User:old", 2, DENY),
            entry(PREFIXED, "b", "User:old", 2, ALLOW),
            entry(LITERAL, "b-secret", "User:alice", 2, DENY),
        ]);
        for grants in [true, false] {
            let legacy = LegacyPrincipal { name: "User:old".to_owned(), grants };
            let allowed = ["a", "a-secret", "b", "b-secret"].map(|topic| {
                let requester = AclRequester { legacy: Some(&legacy), ..ALICE };
                matches!(
                    acls.authorize(requester, Operation::Read, ResourceType::Topic, topic),
                    AclDecision::Allowed(_)
                )
            });
            assert_eq!(allowed, [true, false, grants, false]);
        }
    }

    #[test]
    fn somewhere_is_where_nothing_denies() {
        let write = Operation::Write as u8;
        let somewhere = |entries: &[Acl]| {
            Acls::new(entries).allows_somewhere(ALICE, Operation::Write, ResourceType::Topic)
        };
        let allowed = entry(LITERAL, "a-b", "User:alice", write, ALLOW);
        assert_eq!(somewhere(&[]), None);
        assert_eq!(somewhere(std::slice::from_ref(&allowed)), Some(true));
        assert_eq!(somewhere(&[allowed.clone(), entry(PREFIXED, "a", "User:*", write, DENY)]), Some(false));
        assert_eq!(somewhere(&[allowed.clone(), entry(LITERAL, "*", "User:*", 2, DENY)]), Some(false));
        assert_eq!(somewhere(&[allowed, entry(PREFIXED, "a-bc", "User:*", write, DENY)]), Some(true));
    }

    proptest! {
        /// The arranged entries say what a walk over all of them says.
        #[test]
        fn a_question_touches_every_entry_that_can_answer_it(
            entries in prop::collection::vec(
                (3_u8..=4, "[ab]{1,3}|\\*", "User:(alice|bob|\\*)", 2_u8..=12, 2_u8..=3), 0..12),
            name in "[ab]{1,4}",
            operation in 0_usize..10,
        ) {
            let entries: Vec<Acl> = entries
                .iter()
                .map(|(pattern, name, principal, operation, permission)| {
                    entry(*pattern, name, principal, *operation, *permission)
                })
                .collect();
            let operation = Operation::ALL[operation];
            let covers = |acl: &&Acl| match acl.pattern_type {
                PREFIXED => name.starts_with(&acl.resource_name),
                _ => acl.resource_name == name || acl.resource_name == WILDCARD,
            };
            let covering: Vec<&Acl> = entries.iter().filter(covers).collect();
            let about: Vec<&Acl> = covering
                .iter()
                .copied()
                .filter(|acl| ["User:alice", "User:*"].contains(&acl.principal.as_str()))
                .filter(|acl| concerns(&Rule::new(acl), operation))
                .collect();
            let expected = if covering.is_empty() {
                None
            } else {
                let denied = about.iter().any(|acl| acl.permission == DENY);
                Some(!denied && !about.is_empty())
            };
            prop_assert_eq!(may(&Acls::new(&entries), operation, &name), expected);
        }
    }
}
