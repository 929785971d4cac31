//! An index of the cluster's ACLs, so that an authorization check reads only the ACLs that match the resource
//! and the principal.
//!
//! The rules are those of Kafka's StandardAuthorizer: a DENY ACL takes precedence over every ALLOW ACL, and
//! an operation that no ACL allows is denied. If a resource has no ACLs at all, the caller decides.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::net::IpAddr;

use chronik_metadata::acl_kinds::{PREFIXED, WILDCARD};
use chronik_metadata::{Acl, UNCONFIRMED_ACLS};

use crate::USER;
use crate::address_range::AddressRange;
use crate::operation::{Operation, ResourceType};
use crate::principal::{is_outdated_principal, may_have_changed, spelling_independent_key};

/// Kafka's code for the operation ALL in an ACL.
const ALL_OPERATIONS: u8 = 2;
/// Kafka's code for the permission type DENY.
const DENY: u8 = 2;

/// The identity of a client, which is matched against the principal and host of ACLs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AclRequester<'a> {
    /// The user, as `User:name`.
    pub principal: &'a str,
    /// The client's IP address.
    pub host: IpAddr,
}

/// An ACL with its host parsed for matching.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclRule {
    acl: Acl,
    /// The host, if it is an IP address or a range.
    addresses: Option<AddressRange>,
}

impl AclRule {
    fn new(acl: &Acl) -> AclRule {
        AclRule { acl: acl.clone(), addresses: AddressRange::parse(&acl.host) }
    }
}

impl fmt::Display for AclRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acl { resource_name, principal, host, operation, permission, pattern_type, .. } = &self.acl;
        let verb = if *permission == DENY { "denies" } else { "allows" };
        let kind = if *pattern_type == PREFIXED { "prefix " } else { "" };
        let operation_name = Operation::ALL.iter().find(|known| **known as u8 == *operation);
        let operation_name =
            operation_name.map_or_else(|| "all operations".to_owned(), |known| format!("{known:?}"));
        write!(f, "an ACL {verb} {principal} {operation_name} on {kind}{resource_name:?} from {host}")
    }
}

/// The result of evaluating the ACLs for one operation on one resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AclDecision<'a> {
    /// This ACL allows the operation, and none denies it.
    Allowed(&'a AclRule),
    /// This ACL denies the operation.
    Denied(&'a AclRule),
    /// This DENY ACL names the client in the spelling of release 0.1. Every operation of the client is denied until the
    /// ACL is deleted, because ignoring the ACL could grant access.
    Outdated(&'a AclRule),
    /// Every operation is denied until the operator has confirmed the recovered ACLs.
    Unconfirmed,
    /// The resource has ACLs, but none allows the operation.
    NotAllowed,
    /// No ACL matches the resource.
    NoAclFound,
}

impl fmt::Display for AclDecision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AclDecision::Allowed(rule) | AclDecision::Denied(rule) => rule.fmt(f),
            AclDecision::Outdated(rule) => write!(
                f,
                "{rule}, which is this principal in the spelling of release 0.1; as a super user, create the ACL \
                 for the current spelling and delete the old one"
            ),
            AclDecision::Unconfirmed => f.write_str(UNCONFIRMED_ACLS),
            AclDecision::NotAllowed => f.write_str("no ACL of the resource allows the operation"),
            AclDecision::NoAclFound => f.write_str("the resource has no ACLs"),
        }
    }
}

/// The ACLs of one resource pattern, by principal.
type RulesByPrincipal = HashMap<String, Vec<AclRule>>;

/// The ACLs of one resource type, by literal name and by prefix.
#[derive(Debug, Default)]
struct ResourceTypeIndex {
    literal: HashMap<String, RulesByPrincipal>,
    prefixed: HashMap<String, RulesByPrincipal>,
    /// The distinct lengths of the keys of `prefixed`, in bytes. A lookup tries only prefixes of these
    /// lengths.
    prefix_lengths: BTreeSet<usize>,
}

impl ResourceTypeIndex {
    /// Returns the ACLs of every literal, wildcard or prefixed pattern that matches a resource name.
    fn matching_patterns<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a RulesByPrincipal> {
        let literal = [name, WILDCARD].into_iter().filter_map(|name| self.literal.get(name));
        literal.chain(self.matching_prefixes(name))
    }

    fn matching_prefixes<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a RulesByPrincipal> {
        let prefixes = self.prefix_lengths.range(..=name.len()).filter_map(|bytes| name.get(..*bytes));
        prefixes.filter_map(|prefix| self.prefixed.get(prefix))
    }
}

/// An immutable index of all ACLs of a cluster.
#[derive(Debug, Default)]
pub struct AclIndex {
    by_resource_type: HashMap<u8, ResourceTypeIndex>,
    /// One DENY ACL of each principal that has any.
    denied_principals: HashMap<String, AclRule>,
    /// Those of `denied_principals` that have the spelling of release 0.1, by `spelling_independent_key`.
    outdated_denials: HashMap<String, Vec<AclRule>>,
    is_unconfirmed: bool,
}

impl AclIndex {
    /// Builds the index.
    pub fn new<'a>(entries: impl IntoIterator<Item = &'a Acl>) -> AclIndex {
        let mut acls = AclIndex::default();
        for acl in entries {
            let index = acls.by_resource_type.entry(acl.resource_type).or_default();
            let names = if acl.pattern_type == PREFIXED {
                index.prefix_lengths.insert(acl.resource_name.len());
                &mut index.prefixed
            } else {
                &mut index.literal
            };
            let by_principal = names.entry(acl.resource_name.clone()).or_default();
            by_principal.entry(acl.principal.clone()).or_default().push(AclRule::new(acl));
            if acl.permission == DENY && !acls.denied_principals.contains_key(&acl.principal) {
                acls.denied_principals.insert(acl.principal.clone(), AclRule::new(acl));
                if is_outdated_principal(&acl.principal, true) {
                    let key = spelling_independent_key(&acl.principal);
                    acls.outdated_denials.entry(key).or_default().push(AclRule::new(acl));
                }
            }
        }
        acls
    }

    /// Returns an index that denies every operation with [`AclDecision::Unconfirmed`].
    pub fn unconfirmed() -> AclIndex {
        AclIndex { is_unconfirmed: true, ..AclIndex::default() }
    }

    /// Returns the principals that a DENY ACL names.
    pub fn denied_principals(&self) -> impl Iterator<Item = &str> {
        self.denied_principals.keys().map(String::as_str)
    }

    /// Returns a DENY ACL that names `principal` in the spelling of release 0.1.
    fn find_outdated_denial(&self, principal: &str) -> Option<&AclRule> {
        if self.denied_principals.is_empty() || !may_have_changed(principal) {
            return None;
        }
        // The old spelling of the mapped name `CN\=a` is `CN=a`, which is also a valid name of another client.
        if principal.contains(r"\=")
            && let Some(rule) = self.denied_principals.get(&principal.replace(r"\=", "=").replace(r"\#", "#"))
        {
            return Some(rule);
        }
        if self.outdated_denials.is_empty() {
            return None;
        }
        let rules = self.outdated_denials.get(&spelling_independent_key(principal))?;
        rules.iter().find(|rule| rule.acl.principal != principal)
    }

    /// Evaluates the ACLs for one operation on one resource.
    pub fn authorize<'a>(
        &'a self,
        requester: AclRequester<'_>,
        operation: Operation,
        kind: ResourceType,
        name: &'a str,
    ) -> AclDecision<'a> {
        if self.is_unconfirmed {
            return AclDecision::Unconfirmed;
        }
        if let Some(rule) = self.find_outdated_denial(requester.principal) {
            return AclDecision::Outdated(rule);
        }
        let Some(index) = self.by_resource_type.get(&(kind as u8)) else { return AclDecision::NoAclFound };
        let (mut allowed, mut has_entries) = (None, false);
        for by_principal in index.matching_patterns(name) {
            has_entries = true;
            for rule in applicable_rules(by_principal, requester) {
                if matches_operation(rule, operation) {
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
            None => AclDecision::NoAclFound,
        }
    }

    /// Whether the operation is allowed on at least one resource of this type; `None` if the type has no
    /// ACLs.
    pub fn allows_any_resource(
        &self,
        requester: AclRequester<'_>,
        operation: Operation,
        kind: ResourceType,
    ) -> Option<bool> {
        if self.is_unconfirmed || self.find_outdated_denial(requester.principal).is_some() {
            return Some(false);
        }
        let index = self.by_resource_type.get(&(kind as u8))?;
        let has_rule = |by_principal: &RulesByPrincipal, deny: bool| {
            applicable_rules(by_principal, requester)
                .any(|rule| matches_operation(rule, operation) && (rule.acl.permission == DENY) == deny)
        };
        // An ALLOW ACL has no effect if a DENY ACL has the same pattern or a broader one.
        let is_denied = |name: &str, is_literal: bool| {
            let by_wildcard = index.literal.get(WILDCARD).is_some_and(|rules| has_rule(rules, true));
            let by_literal_name =
                is_literal && index.literal.get(name).is_some_and(|rules| has_rule(rules, true));
            by_wildcard || by_literal_name || index.matching_prefixes(name).any(|rules| has_rule(rules, true))
        };
        let allowed = |names: &HashMap<String, RulesByPrincipal>, is_literal: bool| {
            names.iter().any(|(name, rules)| has_rule(rules, false) && !is_denied(name, is_literal))
        };
        Some(allowed(&index.literal, true) || allowed(&index.prefixed, false))
    }
}

/// Returns the ACLs that match the requester's host, and its principal or the wildcard principal.
fn applicable_rules<'a>(
    by_principal: &'a RulesByPrincipal,
    requester: AclRequester<'_>,
) -> impl Iterator<Item = &'a AclRule> {
    const WILDCARD_PRINCIPAL: &str = "User:*";
    debug_assert!(WILDCARD_PRINCIPAL.starts_with(USER));
    let named = by_principal.get(requester.principal);
    let wildcard = by_principal.get(WILDCARD_PRINCIPAL).filter(|_| requester.principal != WILDCARD_PRINCIPAL);
    let address = requester.host;
    let matches_host = move |rule: &&AclRule| {
        rule.acl.host == WILDCARD || rule.addresses.is_some_and(|range| range.contains(address))
    };
    named.into_iter().chain(wildcard).flatten().filter(matches_host)
}

/// Whether an ACL applies to an operation. Only ALLOW ACLs extend to implied operations, such as Describe for
/// Read.
fn matches_operation(rule: &AclRule, operation: Operation) -> bool {
    let acl_operation = rule.acl.operation;
    acl_operation == ALL_OPERATIONS
        || acl_operation == operation as u8
        || (rule.acl.permission != DENY && operation.is_implied_by(acl_operation))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_metadata::acl_kinds::LITERAL;
    use proptest::prelude::*;
    use std::net::Ipv4Addr;

    const ALLOW: u8 = 3;
    const ALICE: AclRequester<'static> =
        AclRequester { principal: "User:alice", host: IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)) };

    fn topic_acl(pattern: u8, name: &str, principal: &str, operation: u8, permission: u8) -> Acl {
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

    fn is_allowed(acls: &AclIndex, operation: Operation, name: &str) -> Option<bool> {
        match acls.authorize(ALICE, operation, ResourceType::Topic, name) {
            AclDecision::Allowed(_) => Some(true),
            AclDecision::Denied(_)
            | AclDecision::Outdated(_)
            | AclDecision::Unconfirmed
            | AclDecision::NotAllowed => Some(false),
            AclDecision::NoAclFound => None,
        }
    }

    #[test]
    fn deny_takes_precedence_and_only_allow_implies_other_operations() {
        let read = Operation::Read as u8;
        let acls = AclIndex::new(&[
            topic_acl(PREFIXED, "orders", "User:alice", read, ALLOW),
            topic_acl(LITERAL, "orders-secret", "User:*", read, DENY),
            topic_acl(LITERAL, "plans", "User:bob", read, ALLOW),
        ]);
        assert_eq!(is_allowed(&acls, Operation::Read, "orders-2026"), Some(true));
        assert_eq!(is_allowed(&acls, Operation::Describe, "orders-2026"), Some(true));
        assert_eq!(is_allowed(&acls, Operation::Write, "orders-2026"), Some(false));
        assert_eq!(is_allowed(&acls, Operation::Read, "orders-secret"), Some(false));
        assert_eq!(is_allowed(&acls, Operation::Describe, "orders-secret"), Some(true));
        assert_eq!(is_allowed(&acls, Operation::Read, "plans"), Some(false));
        assert_eq!(is_allowed(&acls, Operation::Read, "order"), None);
        let denied = acls.authorize(ALICE, Operation::Read, ResourceType::Topic, "orders-secret");
        let AclDecision::Denied(rule) = denied else { panic!("{denied:?}") };
        assert_eq!(rule.to_string(), "an ACL denies User:* Read on \"orders-secret\" from *");
    }

    #[test]
    fn acl_with_a_host_applies_only_to_that_host() {
        let acl = Acl { host: "10.0.0.1".to_owned(), ..topic_acl(LITERAL, "*", "User:alice", 2, ALLOW) };
        let acls = AclIndex::new(&[acl]);
        assert_eq!(is_allowed(&acls, Operation::Delete, "t"), Some(true));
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
            ("fe80::/64", true),
            ("fe80::/125", false),
            ("fe80::b", false),
            ("a", false),
        ] {
            let acls =
                AclIndex::new(&[Acl { host: host.to_owned(), ..topic_acl(LITERAL, "*", "User:*", 2, DENY) }]);
            let decision = acls.authorize(requester, Operation::Read, ResourceType::Topic, "t");
            assert_eq!(matches!(decision, AclDecision::Denied(_)), matches, "{host}");
        }
    }

    #[test]
    fn a_deny_acl_in_the_old_spelling_rejects_only_its_client() {
        for (old, current, other) in [
            ("User:SERIALNUMBER=42", "User:2.5.4.5=#13023432", "User:2.5.4.5=#13023433"),
            ("User:team#1", r"User:team\#1", "User:team#1"),
            ("User:CN=admin", r"User:CN\=admin", "User:CN=admin"),
        ] {
            let acls = AclIndex::new(&[
                topic_acl(LITERAL, "*", "User:*", 2, ALLOW),
                topic_acl(LITERAL, "secret", old, 2, DENY),
            ]);
            let requester = |principal| AclRequester { principal, ..ALICE };
            let decide =
                |principal| acls.authorize(requester(principal), Operation::Read, ResourceType::Topic, "t");
            assert!(matches!(decide(current), AclDecision::Outdated(_)), "{old}");
            assert!(matches!(decide(other), AclDecision::Allowed(_)), "{old}");
            assert_eq!(
                acls.allows_any_resource(requester(current), Operation::Write, ResourceType::Topic),
                Some(false)
            );
        }
    }

    #[test]
    fn allows_any_resource_ignores_allow_acls_that_a_deny_acl_covers() {
        let write = Operation::Write as u8;
        let can_write_any_topic = |entries: &[Acl]| {
            AclIndex::new(entries).allows_any_resource(ALICE, Operation::Write, ResourceType::Topic)
        };
        let allowed = topic_acl(LITERAL, "a-b", "User:alice", write, ALLOW);
        assert_eq!(can_write_any_topic(&[]), None);
        assert_eq!(can_write_any_topic(std::slice::from_ref(&allowed)), Some(true));
        assert_eq!(
            can_write_any_topic(&[allowed.clone(), topic_acl(PREFIXED, "a", "User:*", write, DENY)]),
            Some(false)
        );
        assert_eq!(
            can_write_any_topic(&[allowed.clone(), topic_acl(LITERAL, "*", "User:*", 2, DENY)]),
            Some(false)
        );
        assert_eq!(
            can_write_any_topic(&[allowed, topic_acl(PREFIXED, "a-bc", "User:*", write, DENY)]),
            Some(true)
        );
    }

    proptest! {
        #[test]
        fn index_agrees_with_a_linear_scan_of_all_acls(
            entries in prop::collection::vec(
                (3_u8..=4, "[ab]{1,3}|\\*", "User:(alice|bob|\\*)", 2_u8..=12, 2_u8..=3), 0..12),
            name in "[ab]{1,4}",
            operation in 0_usize..10,
        ) {
            let entries: Vec<Acl> = entries
                .iter()
                .map(|(pattern, name, principal, operation, permission)| {
                    topic_acl(*pattern, name, principal, *operation, *permission)
                })
                .collect();
            let operation = Operation::ALL[operation];
            let covers = |acl: &&Acl| match acl.pattern_type {
                PREFIXED => name.starts_with(&acl.resource_name),
                _ => acl.resource_name == name || acl.resource_name == WILDCARD,
            };
            let covering: Vec<&Acl> = entries.iter().filter(covers).collect();
            let applicable: Vec<&Acl> = covering
                .iter()
                .copied()
                .filter(|acl| ["User:alice", "User:*"].contains(&acl.principal.as_str()))
                .filter(|acl| matches_operation(&AclRule::new(acl), operation))
                .collect();
            let expected = if covering.is_empty() {
                None
            } else {
                let denied = applicable.iter().any(|acl| acl.permission == DENY);
                Some(!denied && !applicable.is_empty())
            };
            prop_assert_eq!(is_allowed(&AclIndex::new(&entries), operation, &name), expected);
        }
    }
}
