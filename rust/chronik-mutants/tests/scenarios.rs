//! Checks that every mutant that simulator schedules are not required to detect is named in a directed test.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use chronik_mutants::Mutant;

/// The signature of the tests that run directed scenarios with a mutant injected. `make mutants` selects them
/// by this name.
const KILL_TEST_SIGNATURE: &str = "fn scenarios_kill_their_mutants()";

fn collect_rust_files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_rust_files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

/// Returns the names of the `Mutant` variants that a source file mentions after `KILL_TEST_SIGNATURE`.
fn mutants_listed_in_kill_test(text: &str) -> impl Iterator<Item = &str> {
    let kill_test = text.split_once(KILL_TEST_SIGNATURE).map_or("", |(_, kill_test)| kill_test);
    kill_test.split("Mutant::").skip(1).map(|rest| {
        rest.split(|character: char| !character.is_ascii_alphanumeric()).next().unwrap_or_default()
    })
}

#[test]
fn every_mutant_that_needs_a_directed_test_has_one() {
    let mut files = Vec::new();
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for entry in std::fs::read_dir(crates).unwrap() {
        let entry = entry.unwrap();
        // Search only the other shipped crates: they contain all mutants, and this file itself contains the
        // signature.
        let name = entry.file_name();
        if name.to_string_lossy().starts_with("chronik-") && name != env!("CARGO_PKG_NAME") {
            collect_rust_files(&entry.path(), &mut files);
        }
    }
    collect_rust_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../dev/sim/tests"), &mut files);
    let texts: Vec<String> = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    let killed: BTreeSet<&str> = texts.iter().flat_map(|text| mutants_listed_in_kill_test(text)).collect();
    assert!(killed.len() > 20, "too few mutants found in directed tests: {killed:?}");
    let missing: Vec<&Mutant> = Mutant::ALL
        .iter()
        .filter(|mutant| mutant.needs_directed_test() && !killed.contains(&*format!("{mutant:?}")))
        .collect();
    assert!(missing.is_empty(), "no scenario kills {missing:?}");
}
