//! A short version of `make sim` that runs in a few seconds.

mod clones;
mod convergence;
mod determinism;
mod disasters;
mod known_faults;
mod liveness;
mod schedules;

use chronik_sim::Plan;

/// Returns the saved plans in a directory of this crate, with their file names.
fn read_plans(directory: &str) -> Vec<(String, Plan)> {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
    let read = |entry: std::fs::DirEntry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        let text = std::fs::read_to_string(entry.path()).expect("the plan can be read");
        let plan = Plan::from_toml(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
        (name, plan)
    };
    let entries = std::fs::read_dir(folder).expect("the directory exists");
    let entries = entries.map(|entry| entry.expect("the directory can be listed"));
    entries.filter(|entry| entry.path().extension().is_some_and(|end| end == "toml")).map(read).collect()
}
