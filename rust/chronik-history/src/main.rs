//! The `chronik-history` command-line tool.
//!
//! `check FILE...` checks histories and exits with status 1 if it finds an anomaly. `timeline FILE` renders a
//! history as an HTML page. `bench` measures the speed of the checker.

use std::fs::File;
use std::io::{BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use chronik_history::{History, ReadError, check, model, timeline};
use clap::{Parser, Subcommand};

/// Check client histories against the broker's consistency guarantees.
#[derive(Debug, Parser)]
#[command(name = "chronik-history", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check histories in JSON lines; exit status 1 if one has an anomaly, 2 if one cannot be read.
    Check {
        /// The history files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Draw a history and its anomalies as one HTML file; exit status 2 if a file cannot be read or written.
    Timeline {
        /// The history file.
        file: PathBuf,
        /// The HTML file to write [default: FILE.html].
        #[arg(long, short)]
        output: Option<PathBuf>,
    },
    /// Generate the history of a correct broker, check it, and print how long that took.
    Bench {
        /// Number of events to generate.
        #[arg(long, default_value_t = 1_000_000)]
        events: usize,
        /// Number of partitions.
        #[arg(long, default_value_t = 8)]
        partitions: usize,
        /// Seed of the generator.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
}

fn main() -> ExitCode {
    match Arguments::parse().command {
        Command::Check { files } => {
            let codes: Vec<u8> = files.iter().map(|file| check_file(file)).collect();
            ExitCode::from(codes.into_iter().max().unwrap_or(0))
        }
        Command::Timeline { file, output } => match write_timeline(&file, output) {
            Ok(page) => {
                println!("{}", page.display());
                ExitCode::SUCCESS
            }
            Err(message) => {
                eprintln!("{message}");
                ExitCode::from(2)
            }
        },
        Command::Bench { events, partitions, seed } => bench(events, partitions, seed),
    }
}

fn check_file(path: &Path) -> u8 {
    let started = Instant::now();
    let history = match read_history(path) {
        Ok(history) => history,
        Err(error) => {
            eprintln!("{}: {error}", path.display());
            return 2;
        }
    };
    let read_s = started.elapsed().as_secs_f64();
    let started = Instant::now();
    let report = check(&history);
    let check_s = started.elapsed().as_secs_f64();
    println!("{}: {report}", path.display());
    print_speed(history.events.len(), &format!("read in {read_s:.3} s, "), check_s);
    u8::from(!report.is_clean())
}

/// Writes the timeline of a history and returns its path.
fn write_timeline(file: &Path, output: Option<PathBuf>) -> Result<PathBuf, String> {
    let history = read_history(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let began_ns = history.events.iter().map(|event| event.invoked_ns).min().unwrap_or(0);
    let header = serde_json::json!({"kind": "timeline", "title": file.to_string_lossy()});
    let page =
        timeline::render_page(&header.to_string(), &[(&history, began_ns.try_into().unwrap_or(i64::MAX))]);
    let output = output.unwrap_or_else(|| format!("{}.html", file.display()).into());
    let mut options = File::options();
    // The page contains the values of records.
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let opened = options.write(true).create(true).truncate(true).open(&output);
    match opened.and_then(|mut file| file.write_all(page.as_bytes())) {
        Ok(()) => Ok(output),
        Err(error) => {
            Err(format!("cannot write {}: {error}; name another file with --output", output.display()))
        }
    }
}

fn read_history(path: &Path) -> Result<History, ReadError> {
    let file = File::open(path).map_err(|source| ReadError::Io { line: 0, source })?;
    History::read(BufReader::new(file))
}

fn bench(events: usize, partitions: usize, seed: u64) -> ExitCode {
    let started = Instant::now();
    let history = model::generate(&model::Options { seed, events, partitions, ..model::Options::default() });
    println!("generated {} events in {:.3} s", history.events.len(), started.elapsed().as_secs_f64());
    let started = Instant::now();
    let report = check(&history);
    let check_s = started.elapsed().as_secs_f64();
    println!("{report}");
    print_speed(history.events.len(), "", check_s);
    ExitCode::from(u8::from(!report.is_clean()))
}

fn print_speed(events: usize, prefix: &str, check_s: f64) {
    let per_s = events as f64 / check_s.max(1e-9);
    println!("{prefix}checked in {check_s:.3} s, {per_s:.0} events/s");
}
