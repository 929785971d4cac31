//! Measurements of the Python package: the cluster start compared with librdkafka's mock, the time to a new
//! group's first message with two clients, and the size of the wheel. Each is skipped if a package that it
//! needs is missing.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Settings;
use crate::error::BenchError;
use crate::machine::CpuClock;
use crate::report::{Row, TargetStatus};

const STARTUP_SCRIPT: &str = include_str!("../../peers/startup.py");
const FIRST_MESSAGE_SCRIPT: &str = include_str!("../../peers/first_message.py");
const STARTS_PER_ROUND: usize = 6;
const GROUPS_PER_ROUND: usize = 4;
const FIRST_MESSAGE_MS_MAX: f64 = 50.0;
/// The other times that the start-up script measures. Each entry has the name in the script's output, the
/// row's title, and the target in milliseconds.
const REACTION_TIMES: [(&str, &str, f64); 2] = [
    ("failover", "kill of a leader to the next acknowledged write, in Python, p50", 500.0),
    ("interrupt", "Ctrl-C to KeyboardInterrupt in a blocked call, p50", 100.0),
];
const WHEEL_MB_MAX: f64 = 20.0;

/// Compares the cluster start in Python with the start of librdkafka's mock, and reports the
/// `REACTION_TIMES`.
pub fn measure_startup(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let title = "Cluster(3).start() in Python compared with confluent-kafka's mock, p50";
    let target = "≤ 1";
    let Some(python) = find_python() else {
        return Ok(vec![Row::skipped(title, target, "no .venv/bin/python and no python3")]);
    };
    let text = run_script(&python, STARTUP_SCRIPT, STARTS_PER_ROUND * settings.rounds)?;
    let median = |name: &str| parse_numbers::<1>(&text, name).map(|[median]| median);
    let start = match (median("chronik"), median("mock")) {
        (Ok(chronik), Ok(mock)) => Row {
            title: title.into(),
            measured: format!("{chronik:.2} ms"),
            baseline: format!("mock {mock:.2} ms"),
            ratio: format!("{:.2}", chronik / mock),
            target: target.into(),
            status: TargetStatus::from_met(chronik <= mock),
            cpu: String::new(),
            marks: Vec::new(),
        },
        (Err(reason), _) | (_, Err(reason)) => Row::skipped(title, target, &reason),
    };
    let reactions = REACTION_TIMES.map(|(name, title, ms_max)| {
        let target = format!("≤ {ms_max} ms");
        match median(name) {
            Ok(ms) => Row {
                target,
                status: TargetStatus::from_met(ms <= ms_max),
                ..Row::new(title, format!("{ms:.1} ms"))
            },
            Err(reason) => Row::skipped(title, &target, &reason),
        }
    });
    Ok(std::iter::once(start).chain(reactions).collect())
}

/// Measures the time from `subscribe` to a new group's first message, with confluent-kafka and kafka-python.
pub fn measure_first_message(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let target = format!("≤ {FIRST_MESSAGE_MS_MAX} ms");
    let title = |client: &str, case: &str| format!("subscribe to first message, {client}, {case}");
    let clients = ["confluent-kafka", "kafka-python"];
    let Some(python) = find_python() else {
        let reason = "no .venv/bin/python and no python3";
        return Ok(clients.map(|client| Row::skipped(&title(client, "new group"), &target, reason)).into());
    };
    let clock = CpuClock::read(None);
    let text = run_script(&python, FIRST_MESSAGE_SCRIPT, GROUPS_PER_ROUND * settings.rounds)?;
    // The Python process counts as other load, because its CPU time cannot be read after it exits. It uses at
    // most one core, so only load beyond that marks the rows as busy.
    let marks = if clock.usage().other_cores > 1.1 { vec!["busy"] } else { Vec::new() };
    let mut rows = Vec::new();
    for client in clients {
        match parse_numbers::<5>(&text, client) {
            Err(reason) => rows.push(Row::skipped(&title(client, "new group"), &target, &reason)),
            Ok([total_ms, pauses_ms, net_ms, worst_ms, first_ms]) => {
                let row = |case: &str, net_ms: f64, measured: String, baseline: String| Row {
                    baseline,
                    target: target.clone(),
                    status: TargetStatus::from_met(net_ms <= FIRST_MESSAGE_MS_MAX),
                    marks: marks.clone(),
                    ..Row::new(&title(client, case), measured)
                };
                let baseline = format!("of {total_ms:.1} ms; the client pauses {pauses_ms:.1} ms");
                let measured = format!("{net_ms:.1} ms (worst {worst_ms:.1})");
                rows.push(row("new group", net_ms, measured, baseline));
                rows.push(row(
                    "a cluster's first group",
                    first_ms,
                    format!("{first_ms:.1} ms"),
                    String::new(),
                ));
            }
        }
    }
    Ok(rows)
}

/// Runs a Python script with `number` as its argument, and returns its standard output.
pub(super) fn run_script(python: &Path, script: &str, number: usize) -> Result<String, BenchError> {
    run_python(python, ["-c", script, &number.to_string()])
}

/// Runs Python and returns its standard output.
pub(super) fn run_python(
    python: &Path,
    arguments: impl IntoIterator<Item: AsRef<OsStr>>,
) -> Result<String, BenchError> {
    let output = Command::new(python)
        .args(arguments)
        .output()
        .map_err(BenchError::io(format!("running {}", python.display())))?;
    if !output.status.success() {
        let text = String::from_utf8_lossy(&output.stderr);
        let last = text.trim_end().lines().last().unwrap_or_default();
        return Err(BenchError::Unexpected(format!("{} ended with: {last}", python.display())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Parses `N` numbers from the line of the form `name count number...`. If the line has no such numbers,
/// returns its text as the error.
pub(super) fn parse_numbers<const N: usize>(text: &str, name: &str) -> Result<[f64; N], String> {
    let line = text.lines().find(|line| line.split_whitespace().next() == Some(name)).unwrap_or_default();
    let numbers = line.split_whitespace().skip(2).map_while(|number| number.parse().ok());
    let numbers: Vec<f64> = numbers.take(N).collect();
    numbers.try_into().map_err(|_| format!("{name}: {}", line.trim_start_matches(name).trim()))
}

/// Reports the size of the newest wheel in `target/wheels` or `dist`.
pub fn wheel_size_row() -> Row {
    let (title, target) = ("wheel", format!("≤ {WHEEL_MB_MAX} MB"));
    let newest =
        ["target/wheels", "dist"].iter().filter_map(|directory| newest_wheel(Path::new(directory))).max();
    let Some((_, bytes, path)) = newest else {
        return Row::skipped(title, &target, "no wheel in target/wheels or dist");
    };
    let megabytes = bytes as f64 / 1e6;
    Row {
        target,
        status: TargetStatus::from_met(megabytes <= WHEEL_MB_MAX),
        ..Row::new(
            &format!("{title} {}", path.file_name().unwrap_or_default().to_string_lossy()),
            format!("{megabytes:.1} MB"),
        )
    }
}

fn newest_wheel(directory: &Path) -> Option<(std::time::SystemTime, u64, PathBuf)> {
    let files = fs::read_dir(directory).ok()?.filter_map(Result::ok);
    let wheels = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "whl"));
    let dated = wheels.filter_map(|file| {
        let metadata = file.metadata().ok()?;
        Some((metadata.modified().ok()?, metadata.len(), file.path()))
    });
    dated.max()
}

pub(super) fn find_python() -> Option<PathBuf> {
    let venv_python = PathBuf::from(".venv/bin/python");
    if venv_python.exists() {
        return Some(venv_python);
    }
    let found = Command::new("python3").arg("--version").output().is_ok_and(|output| output.status.success());
    found.then(|| PathBuf::from("python3"))
}
