//! Prints outcomes and totals, and writes the plan, history and timeline files of a failed schedule.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use chronik_sim::{Outcome, OutputMode, Plan, Totals, run};

/// Prints the first finding of each rule that a schedule has broken.
pub(super) fn print_findings(outcome: &Outcome) {
    let mut rules = BTreeSet::new();
    for finding in outcome.findings.iter().filter(|finding| rules.insert(&finding.rule)) {
        println!("  {}", finding.to_string().replace('\n', "\n    "));
    }
    if outcome.findings.len() > rules.len() {
        println!("  and {} more", outcome.findings.len() - rules.len());
    }
}

/// Prints the first finding of each known fault that the earlier schedules of a campaign have not shown.
pub(super) fn print_new_known_faults(outcome: &Outcome, earlier: &Totals) {
    let mut names: BTreeSet<&str> = earlier.known_faults.keys().copied().collect();
    for finding in outcome.expected_failures.iter().filter(|finding| names.insert(finding.label())) {
        println!("seed {} shows the known fault {}:", outcome.plan.seed, finding.label());
        println!("  {}", finding.to_string().replace('\n', "\n    "));
    }
}

/// Prints how often and how soon each rule was broken.
pub(super) fn print_rules(totals: &Totals) {
    for (rule, found) in &totals.rules {
        let (count, seconds, seed) = (found.schedules, found.first_after.as_secs(), found.first_seed);
        println!("  {count:>9}  {rule}, first after {seconds} s with seed {seed}");
    }
}

/// Prints a one-line summary of a campaign, and the number of schedules that showed each known fault.
pub(super) fn print_totals(totals: &Totals) {
    let seconds = totals.elapsed.as_secs_f64();
    let simulated = totals.simulated_us as f64 / 1e6;
    println!(
        "{} schedules of {simulated:.0} simulated seconds in {seconds:.0} s ({:.0} times real time): {} operations, {} \
         acknowledged sends, {} events, {} schedules without final reads, {} schedules failed",
        totals.schedules,
        simulated / seconds.max(0.001),
        totals.operations,
        totals.acknowledged,
        totals.events,
        totals.without_final_reads,
        totals.failures.len(),
    );
    for (fault, found) in &totals.known_faults {
        let (count, seconds, seed) = (found.schedules, found.first_after.as_secs(), found.first_seed);
        println!("  {count:>9}  known fault {fault}, first after {seconds} s with seed {seed}");
    }
}

/// Prints how often each fault took effect.
pub(super) fn print_faults(totals: &Totals) {
    println!("faults:");
    for (name, count) in &totals.faults {
        println!("  {count:>9}  {name}");
    }
}

/// Prints how often each rare path was taken. Returns whether every path was taken at least `min_count`
/// times.
pub(super) fn print_and_check_coverage(totals: &Totals, min_count: u64) -> bool {
    println!("rare paths:");
    for path in chronik_sim::RARE_PATHS.iter().chain(chronik_sim::OBSERVED_RARE_PATHS) {
        let count = totals.counters.get(path.counter).copied().unwrap_or(0);
        println!("  {count:>9}  {} ({})", path.meaning, path.counter);
    }
    let missing = chronik_sim::uncovered_paths(&totals.counters, min_count);
    for (path, count) in &missing {
        println!("NOT COVERED: {} was taken {count} times, at least {min_count} are required", path.meaning);
    }
    missing.is_empty()
}

/// Saves a plan as a TOML file for `replay --plan`, and returns its path.
pub(super) fn save_plan(plan: &Plan, folder: &Path, rule: &str) -> Result<PathBuf, String> {
    let path = folder.join(format!("{rule}-{}.toml", plan.seed));
    let text = toml::to_string(plan)
        .map_err(|error| format!("cannot write the plan of seed {}: {error}", plan.seed))?;
    fs::create_dir_all(folder)
        .and_then(|()| fs::write(&path, text))
        .map_err(|error| format!("cannot save the plan as {}: {error}", path.display()))?;
    Ok(path)
}

/// Saves a history as JSON lines.
pub(super) fn save_history(outcome: &Outcome, path: &Path) -> Result<(), String> {
    let write = || -> std::io::Result<()> {
        let mut file = std::io::BufWriter::new(fs::File::create(path)?);
        outcome.history.write(&mut file)?;
        std::io::Write::flush(&mut file)
    };
    write().map_err(|error| format!("cannot save the history as {}: {error}", path.display()))
}

/// Runs a plan again with timeline recording, and saves the HTML page.
pub(super) fn rerun_and_save_timeline(plan: &Plan, path: &Path) -> Result<(), String> {
    let Some(page) = run(plan, OutputMode::Timeline).timeline else {
        println!("seed {}: no timeline, because the run panicked", plan.seed);
        return Ok(());
    };
    fs::write(path, page)
        .map_err(|error| format!("cannot save the timeline as {}: {error}", path.display()))?;
    println!("seed {}: timeline saved as {}", plan.seed, path.display());
    Ok(())
}

/// Reads a saved plan.
pub(super) fn read_plan(path: &Path) -> Result<Plan, String> {
    let text =
        fs::read_to_string(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    Plan::from_toml(&text).map_err(|error| format!("{} is not a valid plan: {error}", path.display()))
}
