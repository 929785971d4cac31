//! Tests of the registry's state machine. `tests/registry/` in the Python suite covers the rules of the REST API.

use std::collections::BTreeMap;

use bytes::Bytes;
use chronik_wire::codec::DecodeErrorKind;
use chronik_wire::types::Offset;
use proptest::prelude::*;

use super::*;
use crate::coordinator::{Coordinator, CoordinatorRecord, CoordinatorState, Inputs, RequestId};

const INPUTS: Inputs = Inputs { now_ms: 0, wall_ms: 0, random: 0 };
const SUBJECTS: [&str; 3] = ["a", "b", ":.team:a"];

/// A coordinator, its log, and a replica that applies the log.
struct Registry {
    leader: RegistryCoordinator,
    log: Vec<CoordinatorRecord>,
    replica: RegistryState,
}

impl Registry {
    fn new() -> Registry {
        let leader = RegistryCoordinator::activate(
            RegistryState::default(),
            RegistryConfig::after_recoveries(0),
            INPUTS,
        );
        Registry { leader, log: Vec::new(), replica: RegistryState::default() }
    }

    fn execute(&mut self, command: Command) -> Result<Outcome, RegistryError> {
        let forwarded: Command = serde_json::from_slice(&serde_json::to_vec(&command).unwrap()).unwrap();
        assert_eq!(command, forwarded);
        let mut output = self.leader.handle(RequestId(1), forwarded, INPUTS);
        let reply = output.replies.remove(0).1;
        assert!(output.batches.len() <= usize::from(reply.is_ok()), "a command is atomic");
        for record in output.batches.into_iter().flat_map(|batch| batch.records) {
            self.replica.apply(&record, Offset(self.log.len() as i64), 0, None).unwrap();
            self.log.push(record);
        }
        reply
    }

    /// Builds a registration on the current state. All texts of one length have the same digest.
    fn prepare(
        &self,
        subject: &str,
        text: &str,
        references: &[(&str, i32)],
    ) -> Result<Box<Registration>, RegistryError> {
        let reference = |(subject, version): &(&str, i32)| Reference {
            name: format!("{subject}{version}"),
            subject: (*subject).to_owned(),
            version: *version,
        };
        let references: Vec<_> = references.iter().map(reference).collect();
        Ok(Box::new(Registration {
            subject: subject.to_owned(),
            basis: self.replica.basis(subject, &references)?,
            definition: Definition { text: text.to_owned(), references, ..Definition::default() },
            digest: Guid((text.len() as u128) << 64 | 0x9e37),
            fingerprint: Guid(text.len() as u128),
            id: None,
            version: None,
        }))
    }

    /// Returns the id and the version.
    fn register(&mut self, subject: &str, text: &str) -> Result<(i32, i32), RegistryError> {
        match self.execute(Command::Register(self.prepare(subject, text, &[])?))? {
            Outcome::Registered { id, version, .. } => Ok((id, version)),
            other => panic!("{other:?}"),
        }
    }

    fn purge(&mut self, subject: &str) {
        for permanent in [false, true] {
            self.execute(Command::DeleteSubject { subject: subject.to_owned(), permanent }).unwrap();
        }
    }

    /// Replays the last record of each key, without tombstones.
    fn replay_compacted(&self) -> RegistryState {
        let last: BTreeMap<&Bytes, usize> = self.log.iter().map(|record| &record.key).zip(0..).collect();
        let mut state = RegistryState::default();
        for (offset, record) in self.log.iter().enumerate() {
            if last[&record.key] == offset && record.value.is_some() {
                state.apply(record, Offset(offset as i64), 0, None).unwrap();
            }
        }
        state
    }
}

/// Returns everything in a state, including its indexes and checksums, except its position in the log.
fn contents(state: &RegistryState) -> String {
    let mut state = state.clone();
    state.history = Default::default();
    format!("{state:?}")
}

fn set_level(scope: &str, level: Compatibility) -> Command {
    let config = Box::new(Config { compatibility_level: Some(level), ..Config::default() });
    Command::UpdateConfig { scope: scope.to_owned(), config }
}

fn set_mode(scope: &str, mode: Mode) -> Command {
    Command::SetMode { scope: scope.to_owned(), mode, force: true }
}

#[test]
fn record_encoding_is_stable() {
    let mut registry = Registry::new();
    registry.register("a", "\"int\"").unwrap();
    registry.execute(set_level("", Compatibility::FullTransitive)).unwrap();
    registry.execute(set_mode("a", Mode::ReadOnly)).unwrap();
    let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
    let lines =
        registry.log.iter().map(|record| text(&record.key) + " " + &text(record.value.as_ref().unwrap()));
    let expected = [
        concat!(
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1} {"subject":"a","version":1,"id":1,"#,
            r#""guid":"00000000-0000-0005-0000-000000009e37","fingerprint":"00000000-0000-0000-0000-000000000005","#,
            r#""schemaType":"AVRO","schema":"\"int\"","deleted":false}"#
        ),
        r#"{"keytype":"CONTEXT","context":".","magic":0} {"maxId":1,"deleted":false}"#,
        r#"{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"FULL_TRANSITIVE"}"#,
        r#"{"keytype":"MODE","subject":"a","magic":0} {"mode":"READONLY"}"#,
    ];
    assert_eq!(lines.collect::<Vec<_>>(), expected);
}

#[test]
fn unknown_record_stops_the_replica_instead_of_being_skipped() {
    for key in [r#"{"keytype":"EXPORTER","magic":0}"#, r#"{"keytype":"MODE","subject":"a","magic":9}"#, "?"] {
        let record = CoordinatorRecord { key: key.into(), value: None };
        let error = RegistryState::default().apply(&record, Offset(0), 0, None).unwrap_err();
        assert!(matches!(error.kind, DecodeErrorKind::Unknown { .. }), "{error}");
    }
}

#[test]
fn highest_id_survives_deletion_and_compaction() {
    let mut registry = Registry::new();
    assert_eq!(registry.register(":.team:a", "x"), Ok((1, 1)));
    registry.purge(":.team:a");
    registry.execute(Command::DeleteContext { context: ".team".to_owned() }).unwrap();
    assert_eq!(registry.replica.contexts().collect::<Vec<_>>(), ["."]);
    registry.leader = RegistryCoordinator::activate(
        registry.replay_compacted(),
        RegistryConfig::after_recoveries(0),
        INPUTS,
    );
    assert_eq!(registry.register(":.team:a", "y"), Ok((2, 1)));
}

#[test]
fn a_recovered_registry_skips_ids_in_known_and_unknown_contexts() {
    let mut registry = Registry::new();
    registry.leader.configure(RegistryConfig::after_recoveries(5));
    assert_eq!(registry.register("a", "x"), Ok((5_000_001, 1)));
    registry.log.extend(registry.replica.skip_lost_ids());
    registry.leader = RegistryCoordinator::activate(
        registry.replay_compacted(),
        RegistryConfig::after_recoveries(1),
        INPUTS,
    );
    assert_eq!(registry.register("b", "x"), Ok((5_000_001, 1)), "a known schema keeps its id");
    assert_eq!(registry.register("b", "y"), Ok((6_000_002, 2)));
    assert_eq!(registry.register(":.team:a", "z"), Ok((1_000_001, 1)));
}

#[test]
fn registration_is_stale_if_anything_that_it_was_checked_against_has_changed() {
    let changes: [fn(&mut Registry); 5] = [
        |registry| _ = registry.register("a", "rival").unwrap(),
        |registry| registry.purge("a"),
        |registry| _ = registry.execute(set_level("", Compatibility::Full)).unwrap(),
        |registry| _ = registry.execute(set_mode(names::GLOBAL_SCOPE, Mode::Import)).unwrap(),
        |registry| {
            registry.purge("b");
            registry.register("b", "another dependency").unwrap();
        },
    ];
    for change in changes {
        let mut registry = Registry::new();
        registry.register("a", "first").unwrap();
        registry.register("b", "dependency").unwrap();
        let registration = registry.prepare("a", "second", &[("b", 1)]).unwrap();
        change(&mut registry);
        assert_eq!(registry.execute(Command::Register(registration)), Ok(Outcome::Stale));
    }
}

#[test]
fn registration_is_not_stale_after_changes_to_other_subjects_or_when_it_is_repeated() {
    let mut registry = Registry::new();
    let registration = Command::Register(registry.prepare("a", "x", &[]).unwrap());
    registry.register("b", "y").unwrap();
    let outcome = registry.execute(registration.clone());
    assert!(matches!(outcome, Ok(Outcome::Registered { id: 2, version: 1, .. })), "{outcome:?}");
    let records = registry.log.len();
    assert_eq!((registry.execute(registration), registry.log.len()), (outcome, records));
}

#[test]
fn full_registry_rejects_growth_but_can_be_emptied() {
    let mut registry = Registry::new();
    registry.register("a", "x").unwrap();
    registry.execute(set_mode("", Mode::ReadOnly)).unwrap();
    registry
        .leader
        .configure(RegistryConfig { state_bytes_max: registry.replica.size_bytes(), last_skipped_id: 0 });
    registry.execute(set_mode("", Mode::ReadWrite)).unwrap();
    assert_eq!(registry.register("b", "y").unwrap_err().code, code::TOO_LARGE);
    assert!(registry.leader.take_state_full_rejection().is_some());
    registry.purge("a");
    registry.execute(Command::DeleteMode { scope: String::new() }).unwrap();
    assert_eq!(registry.register("b", "y"), Ok((2, 1)));
}

#[test]
fn last_part_of_the_space_is_reserved_for_small_topics() {
    let mut registry = Registry::new();
    for subject in ["large-key", ":.team:large-value", "small-value"] {
        registry.register(subject, "x").unwrap();
    }
    let mut state = registry.replica.clone();
    let rejects = |state: &RegistryState, subject| {
        let registration = Command::Register(registry.prepare(subject, "y", &[]).unwrap());
        [registration, set_level(subject, Compatibility::Full), set_mode(subject, Mode::Import)]
            .map(|command| state.check_reserves(&command).is_err())
    };
    state.usage.set(Key::Version(":.team:large-value".into(), 1), limits::SMALL_TOPIC_BYTES_MAX);
    assert_eq!(rejects(&state, "large-key"), [false; 3]);
    state.usage.set(Key::Config(String::new()), limits::UNRESERVED_BYTES_MAX);
    assert_eq!(rejects(&state, "large-key"), [true; 3]);
    assert_eq!(rejects(&state, "small-value"), [false; 3]);
    state.put(Record::Tombstone(Key::Version(":.team:large-value".into(), 1)), 0);
    assert_eq!(rejects(&state, "large-key"), [false; 3]);
}

#[test]
fn further_contexts_are_reserved() {
    let (registry, mut state) = (Registry::new(), RegistryState::default());
    let accepts = |state: &RegistryState, subject| {
        state.check_reserves(&Command::Register(registry.prepare(subject, "x", &[]).unwrap())).is_ok()
    };
    for number in 0..limits::UNRESERVED_CONTEXTS_MAX {
        assert!(accepts(&state, ":.new:a"));
        state.put(Record::Context(format!(".c{number}"), record::Context { max_id: 1, deleted: true }), 1);
    }
    assert_eq!([":.new:a", ":.c0:a", "a"].map(|subject| accepts(&state, subject)), [false, true, true]);
}

#[test]
fn chain_of_references_is_bounded() {
    let mut registry = Registry::new();
    registry.register("a", "x").unwrap();
    for version in 1..=limits::DEPENDENCIES_MAX as i32 {
        registry.execute(Command::Register(registry.prepare("a", "x", &[("a", version)]).unwrap())).unwrap();
    }
    let too_deep = registry.prepare("a", "x", &[("a", limits::DEPENDENCIES_MAX as i32 + 1)]);
    assert_eq!(too_deep.unwrap_err().code, code::INVALID_SCHEMA);
}

#[test]
fn copy_gets_only_the_changes_unless_it_is_too_far_behind() {
    let (mut registry, mut copy) = (Registry::new(), RegistryState::default());
    registry.register("doomed", &"x".repeat(1_000)).unwrap();
    copy.catch_up(&registry.replica.changes_since(copy.end_offset())).unwrap();
    registry.register("a", "y").unwrap();
    assert!(registry.replica.changes_since(copy.end_offset()).len() < 1_000);
    registry.purge("doomed");
    for level in
        [Compatibility::Full, Compatibility::None].into_iter().cycle().take(limits::RECENT_CHANGES_MAX)
    {
        registry.execute(set_level("a", level)).unwrap();
    }
    copy.catch_up(&registry.replica.changes_since(copy.end_offset())).unwrap();
    assert_eq!(contents(&copy), contents(&registry.replica));
}

/// Builds a command from small numbers, so that commands often concern the same versions.
fn command_from(registry: &Registry, (kind, subject, a, b): (u8, usize, i32, i32)) -> Option<Command> {
    let (name, permanent) = (SUBJECTS[subject], b % 2 == 0);
    let (subject, text) = (name.to_owned(), ["x", "y", "zz", "zzz"][a as usize]);
    let key = AssociationKey {
        resource_name: "t".to_owned(),
        resource_namespace: "n".to_owned(),
        association_type: AssociationType::Value,
    };
    Some(match kind {
        0..=3 => Command::Register(registry.prepare(name, text, &[]).ok()?),
        4..=5 => Command::Register(registry.prepare(name, text, &[("a", b)]).ok()?),
        6 => {
            let registration = *registry.prepare(name, text, &[]).ok()?;
            Command::Register(Box::new(Registration {
                id: Some(b + 1),
                version: Some(a + 1),
                ..registration
            }))
        }
        7..=9 => Command::DeleteVersion { subject, version: Some(a).filter(|a| *a > 0), permanent },
        10..=11 => Command::DeleteSubject { subject, permanent },
        12 => set_mode(name, if a == 0 { Mode::Import } else { Mode::ReadWrite }),
        13 => set_level(name, Compatibility::None),
        14 if a == 0 => {
            let associations = vec![(key, Association { resource_id: "r".to_owned(), subject })];
            Command::Associate { associations, replace: permanent }
        }
        14 => Command::Dissociate { resource_id: "r".to_owned(), keys: vec![key] },
        _ => Command::DeleteContext { context: ".team".to_owned() },
    })
}

fn check_invariants(state: &RegistryState) {
    for version in state.subjects().flat_map(|(_, subject)| subject.versions()) {
        let same = state
            .versions_with_id(version.context(), version.id)
            .chain(state.versions_with_guid(version.guid));
        same.for_each(|other| {
            assert_eq!(other.definition, version.definition, "an id or guid has two schemas")
        });
        assert!(version.id <= state.max_id(version.context()));
        for reference in &version.definition.references {
            let target = state.referenced_version(version.context(), reference).unwrap();
            assert!(version.is_deleted || !target.is_deleted, "a live version refers to a deleted one");
        }
    }
    state.associations().for_each(|(_, found)| assert!(state.find_subject(&found.subject, false).is_ok()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn compacted_log_snapshot_and_copy_all_equal_the_state(
        steps in prop::collection::vec((0..16_u8, 0..SUBJECTS.len(), 0..4_i32, 0..4_i32), 0..80),
    ) {
        let (mut registry, mut copy) = (Registry::new(), RegistryState::default());
        for (number, step) in steps.into_iter().enumerate() {
            if let Some(command) = command_from(&registry, step) {
                // A basis that was just read from the replica is stale only if the leader's state differs.
                prop_assert_ne!(registry.execute(command), Ok(Outcome::Stale));
            }
            check_invariants(&registry.replica);
            if number % 7 == 0 {
                copy.catch_up(&registry.replica.changes_since(copy.end_offset())).unwrap();
            }
        }
        copy.catch_up(&registry.replica.changes_since(copy.end_offset())).unwrap();
        let restored = RegistryState::restore(&registry.replica.snapshot()).unwrap();
        prop_assert_eq!(restored.snapshot(), registry.replica.snapshot());
        for state in [registry.replay_compacted(), restored, copy] {
            prop_assert_eq!(contents(&state), contents(&registry.replica));
        }
    }
}
