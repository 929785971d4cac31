//! Fuzzes the Schema Registry's state with `__schemas` records and snapshots, and its coordinator with commands from
//! another node. The input is lines: a record is a key and a value separated by a tab, and any other line is a command.

use bytes::Bytes;
use chronik_coordinator::coordinator::{Coordinator, CoordinatorRecord, CoordinatorState, Inputs, RequestId};
use chronik_coordinator::registry::{RegistryConfig, RegistryCoordinator, RegistryState};
use chronik_wire::types::Offset;

use crate::FuzzOutcome;

/// The maximum number of lines per input.
const LINES_MAX: usize = 32;
const INPUTS: Inputs = Inputs { now_ms: 0, wall_ms: 0, random: 0 };

/// Applies the lines, and then decodes the whole input as a snapshot.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let (state, mut is_accepted) = apply_lines(data);
    check_state(&state);
    if let Ok(restored) = RegistryState::restore(&Bytes::copy_from_slice(data)) {
        check_state(&restored);
        is_accepted = true;
    }
    FuzzOutcome::accepted_if(is_accepted)
}

/// Returns the resulting state, and whether any line was valid.
fn apply_lines(data: &[u8]) -> (RegistryState, bool) {
    let (mut state, mut is_accepted) = (RegistryState::default(), false);
    for line in data.split(|byte| *byte == b'\n').take(LINES_MAX) {
        if let Some(tab) = line.iter().position(|byte| *byte == b'\t') {
            let value = Some(Bytes::copy_from_slice(&line[tab + 1..])).filter(|value| !value.is_empty());
            let (record, before) =
                (CoordinatorRecord { key: line[..tab].to_vec().into(), value }, state.snapshot());
            let result = state.apply(&record, state.end_offset(), 0, None);
            assert!(
                result.is_ok() || state.snapshot() == before,
                "a record that cannot be read changes nothing"
            );
            is_accepted |= result.is_ok();
        } else if let Ok(command) = serde_json::from_slice(line) {
            let mut leader =
                RegistryCoordinator::activate(state.clone(), RegistryConfig::after_recoveries(0), INPUTS);
            for record in
                leader.handle(RequestId(1), command, INPUTS).batches.iter().flat_map(|batch| &batch.records)
            {
                state
                    .apply(record, state.end_offset(), 0, None)
                    .expect("the coordinator's own records decode");
            }
            is_accepted = true;
        }
    }
    (state, is_accepted)
}

/// Checks that a snapshot and a copy equal the state, and that references resolve or fail even if they form a cycle.
fn check_state(state: &RegistryState) {
    let restored = RegistryState::restore(&state.snapshot()).expect("our own snapshot restores");
    assert_eq!(restored.snapshot(), state.snapshot());
    if state.end_offset() > Offset::ZERO {
        let mut copy = RegistryState::default();
        copy.catch_up(&state.changes_since(Offset::ZERO)).expect("our own changes decode");
        assert_eq!(copy.snapshot(), state.snapshot());
    }
    for version in state.subjects().flat_map(|(_, subject)| subject.versions()) {
        let _ = state.dependencies(version.context(), &version.definition.references);
    }
}

/// Returns a log with every kind of record, that log followed by commands, and a snapshot.
pub fn seeds() -> Vec<Vec<u8>> {
    const GUID: &str = "00000000-0000-0000-0000-000000000007";
    let version = |subject: &str, extra: &str| {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        let ids =
            format!(r#""subject":"{subject}","version":1,"id":1,"guid":"{GUID}","fingerprint":"{GUID}""#);
        format!("{key}\t{{{ids},\"schemaType\":\"JSON\",{extra}\"schema\":\"{{}}\",\"deleted\":false}}\n")
    };
    let mut log = version("a", r#""metadata":{"properties":{"k":"v"}},"ruleSet":{"domainRules":[]},"#)
        + &version("b", r#""references":[{"name":"n","subject":"a","version":1}],"#);
    for (key, value) in [
        (r#""CONTEXT","context":".""#, r#"{"maxId":1,"deleted":false}"#),
        (r#""CONFIG","subject":null"#, r#"{"compatibilityLevel":"FULL"}"#),
        (r#""MODE","subject":"a""#, r#"{"mode":"IMPORT"}"#),
        (r#""MODE","subject":"a""#, ""),
        (
            r#""ASSOCIATION","resource":{"resourceName":"t","resourceNamespace":"n","associationType":"key"}"#,
            r#"{"resourceId":"r","subject":"a"}"#,
        ),
    ] {
        log += &format!("{{\"keytype\":{key},\"magic\":0}}\t{value}\n");
    }
    let commands = [
        r#"{"DeleteSubject":{"subject":"b","permanent":false}}"#,
        r#"{"DeleteVersion":{"subject":"b","version":1,"permanent":true}}"#,
        r#"{"UpdateConfig":{"scope":"c","config":{"alias":"a"}}}"#,
    ];
    let snapshot = apply_lines(log.as_bytes()).0.snapshot().to_vec();
    vec![log.clone().into(), (log + &commands.join("\n")).into(), snapshot]
}
