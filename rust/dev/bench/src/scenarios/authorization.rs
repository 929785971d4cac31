//! Measures the time of one authorization decision with the maximum number of ACLs.

use std::hint::black_box;
use std::time::Instant;

use chronik_metadata::Acl;
use chronik_metadata::acl_kinds::{LITERAL, PREFIXED};
use chronik_metadata::limits::ACLS_MAX;
use chronik_node::security::{AclDecision as Decision, AclIndex, AclRequester, Operation, ResourceType};

use super::{Settings, median};
use crate::error::BenchError;
use crate::report::{Row, TargetStatus};

const USERS: usize = 100;
const ALLOW: u8 = 3;
const DECISION_NS_MAX: f64 = 1_000.0;

/// Times one allowed and one denied operation per ACL, and reports the time per decision.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let entry = |number: usize| Acl {
        resource_type: ResourceType::Topic as u8,
        pattern_type: if number.is_multiple_of(2) { LITERAL } else { PREFIXED },
        resource_name: format!("team-{number}.orders"),
        principal: format!("User:user-{}", number % USERS),
        host: "*".to_owned(),
        operation: Operation::Read as u8,
        permission: ALLOW,
    };
    let entries: Vec<Acl> = (0..ACLS_MAX).map(entry).collect();
    let acls = AclIndex::new(&entries);
    let count_allowed = |operation| {
        let is_allowed = |entry: &&Acl| {
            let requester =
                AclRequester { principal: &entry.principal, legacy: None, host: [127, 0, 0, 1].into() };
            matches!(
                acls.authorize(black_box(requester), operation, ResourceType::Topic, &entry.resource_name),
                Decision::Allowed(_)
            )
        };
        entries.iter().filter(is_allowed).count()
    };
    let mut rounds_ns = Vec::new();
    for _ in 0..settings.rounds {
        let begin = Instant::now();
        if (count_allowed(Operation::Read), count_allowed(Operation::Write)) != (ACLS_MAX, 0) {
            return Err(BenchError::Unexpected("the authorization decisions do not match the ACLs".into()));
        }
        rounds_ns.push(begin.elapsed().as_nanos() as f64 / (2 * ACLS_MAX) as f64);
    }
    let decision_ns = median(rounds_ns)?;
    Ok(vec![Row {
        target: format!("≤ {DECISION_NS_MAX} ns"),
        status: TargetStatus::from_met(decision_ns <= DECISION_NS_MAX),
        ..Row::new(
            &format!("one decision among {ACLS_MAX} access control entries"),
            format!("{decision_ns:.0} ns"),
        )
    }])
}
