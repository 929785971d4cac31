//! Measures the time of one authorization decision with the maximum number of ACLs.

use std::hint::black_box;
use std::time::Instant;

use chronik_metadata::Acl;
use chronik_metadata::acl_kinds::{LITERAL, PREFIXED};
use chronik_metadata::limits::ACLS_MAX;
use chronik_node::security::{AclDecision as Decision, AclIndex, AclRequester, Operation, ResourceType};

use crate::error::BenchError;
use crate::figure::Figure;

const USERS: usize = 100;
const ALLOW: u8 = 3;

/// Times one allowed and one denied operation per ACL, and reports the time per decision.
pub fn run() -> Result<Vec<Figure>, BenchError> {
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
    let begin = Instant::now();
    if (count_allowed(Operation::Read), count_allowed(Operation::Write)) != (ACLS_MAX, 0) {
        return Err(BenchError::Unexpected("the authorization decisions do not match the ACLs".into()));
    }
    let seconds = begin.elapsed().as_secs_f64() / (2 * ACLS_MAX) as f64;
    Ok(vec![Figure::new("One authorization decision", seconds, "s")])
}
