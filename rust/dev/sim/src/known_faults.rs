//! The faults of the broker that schedules find and that are not fixed yet.
//!
//! The checks report a violation regardless of this list. If it matches an entry, it is counted and printed as an expected
//! failure, and does not fail the schedule. Each entry has a plan in `known_faults/NAME.toml` that must still show it, so
//! the entry has to be removed together with the fault.

use crate::finding::{Fact, Finding};

/// A fault, and the findings by which it shows.
#[derive(Debug)]
pub struct KnownFault {
    /// The name in reports, and that of the saved plan.
    pub name: &'static str,
    /// A finding must violate one of these.
    rules: &'static [&'static str],
    /// A finding must have all of these.
    facts: &'static [Fact],
}

/// All known faults. A finding belongs to the first one that it matches.
pub const KNOWN_FAULTS: &[KnownFault] = &[];

impl Finding {
    /// Returns the name of the known fault that explains this finding, if there is one.
    pub fn known_fault(&self) -> Option<&'static str> {
        let explains = |fault: &&KnownFault| {
            fault.rules.contains(&&*self.rule) && fault.facts.iter().all(|fact| self.facts.contains(fact))
        };
        KNOWN_FAULTS.iter().find(explains).map(|fault| fault.name)
    }

    /// Returns the name of the known fault, or else that of the rule.
    pub fn label(&self) -> &str {
        self.known_fault().unwrap_or(&self.rule)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_known_findings_do_not_displace_another_one_of_their_rule() {
        let Some(fault) = KNOWN_FAULTS.first() else { return };
        let other = Finding::new(fault.rules[0], "other");
        let mut findings = vec![Finding::new(fault.rules[0], "known").with_facts(fault.facts.to_vec()); 100];
        findings.push(other.clone());
        assert_eq!(crate::finding::split_off_known(findings).0, [other]);
    }

    #[test]
    fn finding_is_known_only_with_the_rule_and_every_fact_of_an_entry() {
        for fault in KNOWN_FAULTS {
            let finding = |rule, facts: &[Fact]| Finding::new(rule, "").with_facts(facts.to_vec());
            assert_eq!(finding(fault.rules[0], fault.facts).known_fault(), Some(fault.name));
            assert_eq!(finding("invariant", fault.facts).known_fault(), None);
            for missing in 0..fault.facts.len() {
                let others = [&fault.facts[..missing], &fault.facts[missing + 1..]].concat();
                assert_ne!(finding(fault.rules[0], &others).known_fault(), Some(fault.name));
            }
        }
    }
}
