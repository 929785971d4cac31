//! The `chronik-bench` binary. It runs the selected measurements and prints their report.

use std::process::{Command, ExitCode};

use chronik_bench::error::BenchError;
use chronik_bench::machine;
use chronik_bench::produce_command::{self, ProduceArgs};
use chronik_bench::report::{Report, Row};
use chronik_bench::scenarios::{
    CpuPlacement, Settings, authorization, compaction, consumer_group, fsync, gate, groups, idle, kfake,
    latency, limits, observability, read_scaling, registry, startup, throughput, timestamps, transactions,
};
use chronik_bench::serve::{self, ServeArgs};
use clap::{Parser, Subcommand};

/// Benchmarks chronik over the Kafka protocol, and compares it with baselines measured in the same run.
#[derive(Debug, Parser)]
#[command(name = "chronik-bench", version)]
struct CommandLine {
    #[command(subcommand)]
    command: Option<BenchCommand>,
    #[command(flatten)]
    settings: Settings,
    /// Print JSON instead of a table
    #[arg(long, global = true)]
    json: bool,
    /// Exit with 1 if a result without marks missed its target
    #[arg(long, global = true)]
    strict: bool,
}

#[derive(Debug, Subcommand)]
enum BenchCommand {
    /// All measurements; the default
    All,
    /// Hardware limits: loopback, memory, disk, system call
    Limits,
    /// Small produce requests compared with the loopback round trip, in process and over TCP
    Latency,
    /// Latency from a produce request to a long-polling consumer
    E2e,
    /// Latency that the read gate adds to a follower fetch at the end of the log
    Gate,
    /// Cluster start and topic creation
    Startup,
    /// Large batches: RF 3, RF 1, null broker, TCP
    Throughput,
    /// Readers in three racks compared with readers at the leader, with the same quota on each node
    ReadScaling,
    /// 64 connections on files with fsync
    Fsync,
    /// The same loads on chronik and on franz-go's fake broker
    Kfake,
    /// Resource usage of 1,000 and of 10,000 idle partitions
    Idle,
    /// A group of 50 members that rebalances, and 1,000 groups
    Groups,
    /// Transactions of one producer
    Transactions,
    /// Compaction speed, and its effect on a concurrent producer
    Compaction,
    /// Offset lookup by timestamp
    Timestamps,
    /// One decision of the authorizer
    Authorization,
    /// Overhead of the timeline, and of scraping the metrics of 10,000 partitions
    Watching,
    /// The Schema Registry: lookup by id, growth to 10,000 schemas, and start
    Registry,
    /// Send load to a running broker of any Kafka implementation
    Produce(ProduceArgs),
    /// Run the null broker on a free port until standard input closes
    Null,
    /// Run a server under test until standard input closes
    Serve(ServeArgs),
}

/// A measurement's name, its default CPU placement, and the function that runs it.
type Measurement = (&'static str, CpuPlacement, fn(&Settings) -> Result<Vec<Row>, BenchError>);

const LIMITS: Measurement = ("limits", CpuPlacement::Free, limits::run);
const STARTUP: Measurement = ("startup", CpuPlacement::Free, startup::run);
const LATENCY: Measurement =
    ("latency", CpuPlacement::Separate, |settings| latency::run_produce(settings, "inproc"));
const LATENCY_TCP: Measurement =
    ("latency over TCP", CpuPlacement::Separate, |settings| latency::run_produce(settings, "tcp"));
const LATENCY_ONE_CORE: Measurement =
    ("latency on one core", CpuPlacement::Shared, |settings| latency::run_produce(settings, "inproc"));
const END_TO_END: Measurement = ("end to end", CpuPlacement::Separate, latency::run_end_to_end);
const GATE: Measurement = ("gate", CpuPlacement::Separate, |settings| gate::run(settings, "inproc"));
const GATE_TCP: Measurement =
    ("gate over TCP", CpuPlacement::Separate, |settings| gate::run(settings, "tcp"));
const THROUGHPUT: Measurement = ("throughput", CpuPlacement::Free, throughput::run);
const READ_SCALING: Measurement = ("read scaling", CpuPlacement::Free, read_scaling::run);
const FSYNC: Measurement = ("fsync", CpuPlacement::Free, fsync::run);
const IDLE: Measurement = ("idle", CpuPlacement::Free, idle::run_thousand);
const IDLE_MANY_PARTITIONS: Measurement = ("many partitions", CpuPlacement::Free, idle::run_ten_thousand);
const GROUPS: Measurement = ("groups", CpuPlacement::Free, groups::run);
const CONSUMER_GROUP: Measurement = ("consumer group", CpuPlacement::Free, consumer_group::run);
const TRANSACTIONS: Measurement = ("transactions", CpuPlacement::Free, transactions::run);
const COMPACTION: Measurement = ("compaction", CpuPlacement::Free, compaction::run);
const TIMESTAMPS: Measurement = ("timestamps", CpuPlacement::Free, timestamps::run);
const AUTHORIZATION: Measurement = ("authorization", CpuPlacement::Free, authorization::run);
const TIMELINE: Measurement = ("timeline", CpuPlacement::Separate, observability::measure_timeline);
const METRICS: Measurement = ("metrics", CpuPlacement::Free, observability::measure_metrics);
const SCHEMA_LOOKUP: Measurement = ("schema lookup", CpuPlacement::Separate, registry::measure_lookup);
const SCHEMA_GROWTH: Measurement = ("schema registration", CpuPlacement::Separate, registry::measure_growth);
const REGISTRY_START: Measurement = ("start with the registry", CpuPlacement::Free, registry::measure_start);
const KFAKE: Measurement = ("kfake", CpuPlacement::Free, kfake::run);

fn main() -> ExitCode {
    let command_line = CommandLine::parse();
    match run(command_line) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("chronik-bench: {}", format_error_chain(&error));
            ExitCode::FAILURE
        }
    }
}

fn run(command_line: CommandLine) -> Result<ExitCode, BenchError> {
    let measurements: &[Measurement] = match command_line.command.unwrap_or(BenchCommand::All) {
        BenchCommand::Serve(args) => return serve::run(args).map(|()| ExitCode::SUCCESS),
        BenchCommand::Null => {
            let args = ServeArgs { kind: serve::ServerKind::Null, core: None };
            return serve::run(args).map(|()| ExitCode::SUCCESS);
        }
        BenchCommand::Produce(args) => {
            command_line.settings.set_generator_affinity()?;
            println!("{}", produce_command::run_produce_load(&args)?);
            return Ok(ExitCode::SUCCESS);
        }
        BenchCommand::All => &[
            LIMITS,
            STARTUP,
            LATENCY,
            LATENCY_ONE_CORE,
            LATENCY_TCP,
            END_TO_END,
            GATE,
            GATE_TCP,
            THROUGHPUT,
            READ_SCALING,
            FSYNC,
            KFAKE,
            GROUPS,
            CONSUMER_GROUP,
            TRANSACTIONS,
            COMPACTION,
            TIMESTAMPS,
            AUTHORIZATION,
            TIMELINE,
            METRICS,
            SCHEMA_LOOKUP,
            SCHEMA_GROWTH,
            REGISTRY_START,
            IDLE,
            IDLE_MANY_PARTITIONS,
        ],
        BenchCommand::Limits => &[LIMITS],
        BenchCommand::Latency => &[LATENCY, LATENCY_ONE_CORE, LATENCY_TCP],
        BenchCommand::E2e => &[END_TO_END],
        BenchCommand::Gate => &[GATE, GATE_TCP],
        BenchCommand::Startup => &[STARTUP],
        BenchCommand::Throughput => &[THROUGHPUT],
        BenchCommand::ReadScaling => &[READ_SCALING],
        BenchCommand::Fsync => &[FSYNC],
        BenchCommand::Kfake => &[KFAKE],
        BenchCommand::Idle => &[IDLE, IDLE_MANY_PARTITIONS],
        BenchCommand::Groups => &[GROUPS, CONSUMER_GROUP],
        BenchCommand::Transactions => &[TRANSACTIONS],
        BenchCommand::Compaction => &[COMPACTION],
        BenchCommand::Timestamps => &[TIMESTAMPS],
        BenchCommand::Authorization => &[AUTHORIZATION],
        BenchCommand::Watching => &[TIMELINE, METRICS],
        BenchCommand::Registry => &[SCHEMA_LOOKUP, SCHEMA_GROWTH, REGISTRY_START],
    };
    let mut report = Report { environment: describe_environment(&command_line.settings), rows: Vec::new() };
    for (name, placement, measure) in measurements {
        eprintln!("measuring {name} ...");
        let placement = Some(command_line.settings.placement.unwrap_or(*placement));
        let settings = Settings { placement, ..command_line.settings.clone() };
        settings.set_generator_affinity()?;
        match measure(&settings) {
            Ok(rows) => report.rows.extend(rows),
            // Report the failure as a missed target and continue with the other measurements.
            Err(error) => {
                let mut row = Row::skipped(name, "", &format!("FAILED: {}", format_error_chain(&error)));
                row.status = chronik_bench::report::TargetStatus::Missed;
                report.rows.push(row);
            }
        }
    }
    print!("{}", if command_line.json { report.to_json() } else { report.to_table() });
    Ok(if command_line.strict && report.has_missed_target() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Describes the machine, the build and the command line for the report's header.
fn describe_environment(settings: &Settings) -> Vec<(String, String)> {
    let commit = Command::new("git").args(["rev-parse", "--short", "HEAD"]).output();
    let commit = commit
        .map_or_else(|_| String::new(), |output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    let build =
        if cfg!(debug_assertions) { "debug build: results are not representative" } else { "release" };
    let args: Vec<String> = std::env::args().collect();
    [
        ("machine", format!("{} cores, {}", machine::machine_cores(), machine::cpu_model())),
        ("build", format!("{build}, version {}, commit {commit}", env!("CARGO_PKG_VERSION"))),
        ("run", format!("{} ({} rounds)", args.join(" "), settings.rounds)),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into()
}

fn format_error_chain(error: &BenchError) -> String {
    let mut text = error.to_string();
    let mut cause = std::error::Error::source(error);
    while let Some(inner) = cause {
        text.push_str(&format!(": {inner}"));
        cause = inner.source();
    }
    text
}
