//! The `chronik-bench` binary. It runs one round of a scenario and prints its figures.

use std::path::PathBuf;
use std::process::ExitCode;

use chronik_bench::error::BenchError;
use chronik_bench::scenarios::{
    authorization, compaction, consumer_group, fsync, groups, idle, observability, produce_cpu, read_scaling,
    registry, throughput, timestamps, transactions,
};
use chronik_bench::serve::{self, ServeArgs};
use clap::{Parser, Subcommand};

/// Benchmarks chronik over the Kafka protocol. Each line of output has a name, a number and a unit, separated by tabs.
#[derive(Debug, Parser)]
#[command(name = "chronik-bench", version)]
struct CommandLine {
    #[command(subcommand)]
    command: BenchCommand,
    /// Directory for the files of clusters under test; a real disk, not a memory file system
    #[arg(long, global = true, default_value = "target/bench-data")]
    data_dir: PathBuf,
}

#[derive(Debug, Subcommand)]
enum BenchCommand {
    /// CPU time of a small produce request, replicated over TCP
    ProduceCpu,
    /// Large batches, replicated over TCP
    Throughput,
    /// Readers in three racks compared with readers at the leader, with the same quota on each node
    ReadScaling,
    /// 64 connections on files with fsync
    Fsync,
    /// Creation time and CPU usage of 10,000 idle partitions
    Idle,
    /// A classic group of 50 members that rebalances, and 1,000 groups
    Groups,
    /// A KIP-848 group of 50 members that rebalances
    ConsumerGroup,
    /// Transactions of one producer
    Transactions,
    /// Compaction speed, and its effect on a concurrent producer
    Compaction,
    /// Offset lookup by timestamp
    Timestamps,
    /// One decision of the authorizer
    Authorization,
    /// Overhead of the timeline
    Timeline,
    /// A scrape of the metrics of 10,000 partitions
    Metrics,
    /// Schema lookup by id
    SchemaLookup,
    /// Growth of the Schema Registry to 10,000 schemas
    SchemaGrowth,
    /// Time that the Schema Registry adds to a start
    RegistryStart,
    /// Run a server under test until standard input closes
    Serve(ServeArgs),
}

fn main() -> ExitCode {
    match run(CommandLine::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("chronik-bench: {}", format_error_chain(&error));
            ExitCode::FAILURE
        }
    }
}

fn run(command_line: CommandLine) -> Result<(), BenchError> {
    let figures = match command_line.command {
        BenchCommand::Serve(args) => return serve::run(args),
        BenchCommand::ProduceCpu => produce_cpu::run(),
        BenchCommand::Throughput => throughput::run(),
        BenchCommand::ReadScaling => read_scaling::run(),
        BenchCommand::Fsync => fsync::run(&command_line.data_dir),
        BenchCommand::Idle => idle::run(),
        BenchCommand::Groups => groups::run(),
        BenchCommand::ConsumerGroup => consumer_group::run(),
        BenchCommand::Transactions => transactions::run(),
        BenchCommand::Compaction => compaction::run(),
        BenchCommand::Timestamps => timestamps::run(),
        BenchCommand::Authorization => authorization::run(),
        BenchCommand::Timeline => observability::measure_timeline(),
        BenchCommand::Metrics => observability::measure_metrics(),
        BenchCommand::SchemaLookup => registry::measure_lookup(),
        BenchCommand::SchemaGrowth => registry::measure_growth(),
        BenchCommand::RegistryStart => registry::measure_start(),
    };
    for figure in figures? {
        println!("{figure}");
    }
    Ok(())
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
