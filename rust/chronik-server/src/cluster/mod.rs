//! `chronik-server cluster`: the options of the commands in `chronik-admin`, which `chronik cluster` runs too.
//!
//! Like `level`, they connect to the Raft listeners, or to the Kafka listener of a single node that has none.

mod terminal;
mod transports;

use std::time::Duration;

use chronik_admin::configs::{self, Resource};
use chronik_admin::{Client, Console, ElectOptions, Error, RebalanceOptions, Result};
use clap::{Args, Subcommand, value_parser};

use self::terminal::Terminal;
use crate::settings::Settings;
use crate::{EXIT_FAILED, EXIT_OK, EXIT_USAGE};

pub(crate) const TIMEOUT_SECONDS_MAX: u64 = 86_400;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct ClusterOptions {
    #[command(subcommand)]
    command: ClusterCommand,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    /// Give up after this long without progress
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 30)]
    #[arg(value_parser = value_parser!(u64).range(1..=TIMEOUT_SECONDS_MAX))]
    timeout: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
enum ClusterCommand {
    /// Show the nodes, unhealthy partitions and background tasks, and each problem with its remedy. With --check,
    /// exits with 1 if there is a problem.
    Describe,
    /// Spread replicas and leaders evenly over the running nodes, or change the replication factor of topics.
    /// Ctrl-C stops only this command: the moves that it has started continue.
    Rebalance {
        /// Print the plan and change nothing
        #[arg(long)]
        dry_run: bool,
        /// Leave no replicas on these nodes
        #[arg(long, value_name = "NODES", value_delimiter = ',')]
        exclude: Vec<i32>,
        /// Change only the replication factor of this topic; may be repeated
        #[arg(long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
        /// The new replication factor of those topics
        #[arg(long, value_name = "N")]
        replication_factor: Option<usize>,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Move leaders to the preferred replicas. To rebuild partitions that have lost their majority, use `repair`.
    Elect {
        /// Only this topic (default: all, including internal topics)
        #[arg(long)]
        topic: Option<String>,
        /// Only this partition; may be repeated
        #[arg(short, long = "partition", value_name = "N")]
        partitions: Vec<i32>,
    },
    /// Show or change the settings that are set at run time for all brokers, or for a topic.
    Configs {
        #[command(subcommand)]
        change: Option<ConfigChange>,
        /// Use the settings of this topic
        #[arg(long, global = true)]
        topic: Option<String>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
enum ConfigChange {
    /// Set values, and leave all others unchanged.
    Set {
        /// The settings and their new values
        #[arg(required = true, value_name = "NAME=VALUE")]
        settings: Vec<String>,
    },
    /// Reset settings to their inherited values.
    Unset {
        /// The names of the settings
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
    },
}

impl ClusterOptions {
    pub(crate) fn is_describe(&self) -> bool {
        self.command == ClusterCommand::Describe
    }
}

/// Runs the command and returns the exit code. With `check`, `describe` fails if the cluster has a problem.
pub(crate) fn run(options: &ClusterOptions, settings: &Settings, check: bool) -> i32 {
    with_client(settings, options.timeout, options.json, |client, terminal| {
        dispatch(options, check, client, terminal)
    })
}

/// Connects to the cluster, runs `command`, prints its error if it fails, and returns the exit code.
pub(crate) fn with_client(
    settings: &Settings,
    timeout_seconds: u64,
    json: bool,
    command: impl FnOnce(&mut Client, &dyn Console) -> Result,
) -> i32 {
    let (terminal, timeout) = (Terminal { json }, Duration::from_secs(timeout_seconds));
    let result = transports::connect(settings, timeout)
        .and_then(|mut transport| command(&mut Client::new(&mut *transport, &terminal, timeout), &terminal));
    let Err(error) = result else { return EXIT_OK };
    let code = if matches!(error, Error::Usage(_)) { EXIT_USAGE } else { EXIT_FAILED };
    // The exit code carries the result, so a failure to print is ignored.
    let _ =
        terminal.explain(error).and_then(|message| terminal.notice(&format!("chronik-server: {message}")));
    code
}

fn dispatch(options: &ClusterOptions, check: bool, client: &mut Client, terminal: &dyn Console) -> Result {
    match options.command.clone() {
        ClusterCommand::Describe if check => chronik_admin::check(client),
        ClusterCommand::Describe => terminal.print(&chronik_admin::describe(client)?),
        ClusterCommand::Rebalance { dry_run, exclude, topics, replication_factor, yes } => {
            chronik_admin::rebalance(
                client,
                &RebalanceOptions { dry_run, yes, exclude, topics, replication_factor },
            )
        }
        ClusterCommand::Elect { topic, partitions } => {
            chronik_admin::elect(client, &ElectOptions { topic, partitions, ..ElectOptions::default() })
        }
        ClusterCommand::Configs { change, topic } => {
            let resource = topic.as_deref().map_or(Resource::Cluster, Resource::Topic);
            match change {
                None => configs::list(client, resource),
                Some(ConfigChange::Set { settings }) => {
                    configs::set(client, resource, split_settings(&settings)?)
                }
                Some(ConfigChange::Unset { names }) => configs::unset(client, resource, names),
            }
        }
    }
}

fn split_settings(settings: &[String]) -> Result<Vec<(String, String)>> {
    let split = |(position, setting): (usize, &String)| match setting.split_once('=') {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        // The argument is not shown, because it may be part of a secret that the shell has split.
        None => {
            Err(Error::Usage(format!("setting {position} has no '='; write each setting as 'NAME=VALUE'")))
        }
    };
    (1..).zip(settings).map(split).collect()
}
