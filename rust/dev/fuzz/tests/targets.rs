//! Runs every fuzz target on stable Rust with its seeds, the inputs saved in `corpus/`, random mutations of
//! both, and random bytes.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use chronik_fuzz::{FuzzOutcome, TARGETS, Target};
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

/// Returns the path and the content of each input saved for a target.
fn corpus_inputs(target: &Target) -> Vec<(String, Vec<u8>)> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target.name);
    let Ok(files) = fs::read_dir(dir) else { return Vec::new() };
    let mut paths: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    paths.sort();
    paths.into_iter().map(|path| (path.display().to_string(), fs::read(path).unwrap())).collect()
}

/// A mutation of an input.
#[derive(Clone, Debug)]
enum Mutation {
    Set { at: u16, byte: u8 },
    SetU32 { at: u16, number: u32 },
    Insert { at: u16, bytes: Vec<u8> },
    Remove { at: u16, count: u8 },
    Repeat { at: u16, count: u8 },
    Truncate { at: u16 },
}

fn any_mutation() -> impl Strategy<Value = Mutation> {
    let number = prop_oneof![
        prop::sample::select(vec![
            0,
            1,
            0x7f,
            0xff,
            0xffff,
            0x7fff_ffff,
            0x8000_0000,
            u32::MAX,
            u32::MAX - 1
        ]),
        any::<u32>(),
    ];
    prop_oneof![
        4 => (any::<u16>(), any::<u8>()).prop_map(|(at, byte)| Mutation::Set { at, byte }),
        2 => (any::<u16>(), number).prop_map(|(at, number)| Mutation::SetU32 { at, number }),
        2 => (any::<u16>(), prop::collection::vec(any::<u8>(), 1..20))
            .prop_map(|(at, bytes)| Mutation::Insert { at, bytes }),
        1 => (any::<u16>(), 1..32_u8).prop_map(|(at, count)| Mutation::Remove { at, count }),
        1 => (any::<u16>(), 1..32_u8).prop_map(|(at, count)| Mutation::Repeat { at, count }),
        1 => any::<u16>().prop_map(|at| Mutation::Truncate { at }),
    ]
}

fn mutate(input: &mut Vec<u8>, mutation: &Mutation) {
    let position = |at: u16, length: usize| usize::from(at) % (length + 1);
    match mutation {
        Mutation::Set { at, byte } => {
            let at = position(*at, input.len());
            if let Some(target) = input.get_mut(at) {
                *target = *byte;
            }
        }
        Mutation::SetU32 { at, number } => {
            let at = position(*at, input.len());
            for (target, byte) in input[at..].iter_mut().zip(number.to_be_bytes()) {
                *target = byte;
            }
        }
        Mutation::Insert { at, bytes } => {
            let at = position(*at, input.len());
            input.splice(at..at, bytes.iter().copied());
        }
        Mutation::Remove { at, count } => {
            let at = position(*at, input.len());
            let end = input.len().min(at + usize::from(*count));
            input.drain(at..end);
        }
        Mutation::Repeat { at, count } => {
            let at = position(*at, input.len());
            let end = input.len().min(at + usize::from(*count));
            let repeated = input[at..end].to_vec();
            input.splice(at..at, repeated);
        }
        Mutation::Truncate { at } => input.truncate(position(*at, input.len())),
    }
}

/// Runs a target on its seeds and its corpus, then on `cases` mutations of those and on `cases` random
/// inputs.
fn fuzz_target_briefly(name: &str, cases: u32) {
    let target = chronik_fuzz::find_target(name).unwrap();
    let mut inputs: Vec<Vec<u8>> = (target.seeds)();
    let mut accepted = 0;
    for seed in &inputs {
        accepted += u32::from((target.run)(seed) == FuzzOutcome::Accepted);
    }
    assert!(accepted > 0, "no seed of {name} gets past the first check");
    for (file, input) in corpus_inputs(target) {
        println!("{file}");
        (target.run)(&input);
        inputs.push(input);
    }
    let defaults = Config::default();
    let cases = if std::env::var_os("PROPTEST_CASES").is_some() { defaults.cases } else { cases };
    let config = || Config { cases, failure_persistence: None, ..Config::default() };
    let mutated_inputs = (prop::sample::select(inputs), prop::collection::vec(any_mutation(), 1..6));
    let run = |input: &[u8]| {
        (target.run)(input);
        Ok(())
    };
    let result = TestRunner::new(config()).run(&mutated_inputs, |(mut input, mutations)| {
        mutations.iter().for_each(|mutation| mutate(&mut input, mutation));
        run(&input)
    });
    result.unwrap();
    let random = prop::collection::vec(any::<u8>(), 0..400);
    TestRunner::new(config()).run(&random, |input| run(&input)).unwrap();
}

macro_rules! tests {
    ($($name:ident: $cases:literal,)*) => {
        $(#[test]
        fn $name() {
            fuzz_target_briefly(stringify!($name), $cases);
        })*

        const TESTED: &[&str] = &[$(stringify!($name)),*];
    };
}

// The case counts keep each test within a few seconds in an unoptimized build. To search further, set
// `PROPTEST_CASES` or another `PROPTEST_RNG_SEED`.
tests! {
    avro_records: 2_000,
    avro_schemas: 1_000,
    backups: 200,
    batches: 1_000,
    bodies: 2_000,
    broker: 400,
    codecs: 1_000,
    compaction: 500,
    configuration: 500,
    connections: 500,
    controller: 1_000,
    distinguished_names: 500,
    flexible: 1_000,
    groups: 1_000,
    history: 1_000,
    http: 500,
    jaas: 2_000,
    json_records: 1_000,
    json_schemas: 1_000,
    key_sets: 300,
    log_recovery: 1_000,
    logins: 2_000,
    partition: 300,
    peers: 4_000,
    protobuf_descriptors: 300,
    protobuf_records: 2_000,
    protobuf_text: 300,
    registry_records: 1_000,
    registry_requests: 1_000,
    requests: 2_000,
    samples: 500,
    schema_frames: 1_000,
    shares: 1_000,
    snapshot_files: 200,
    snapshots: 1_000,
    transactions: 1_000,
}

#[test]
fn targets_match_tests_fuzz_binaries_and_corpus_directories() {
    let names: BTreeSet<String> = TARGETS.iter().map(|target| target.name.to_owned()).collect();
    assert_eq!(TESTED.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>(), names);
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let listed = |dir: &str| -> BTreeSet<String> {
        let Ok(files) = fs::read_dir(here.join(dir)) else { return BTreeSet::new() };
        files.map(|file| file.unwrap().path().file_stem().unwrap().to_str().unwrap().to_owned()).collect()
    };
    assert_eq!(listed("fuzz/fuzz_targets"), names);
    assert!(listed("corpus").is_subset(&names), "{:?}", listed("corpus"));
}
