//! Parses the command line. Values remain strings here, so that the same parsers handle flags, environment
//! variables and the configuration file.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use chronik_node::config_catalogue::{SettingName, broker_key, displayable_name};
use chronik_wire::level::LevelSupport;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::catalogue::{self, Row};
use crate::cluster::ClusterOptions;
use crate::disaster::DisasterCommand;
use crate::dump::DumpOptions;
use crate::health::HealthOptions;
use crate::layers::VALUE_SEPARATOR;
use crate::repair::RepairOptions;
use crate::set_aside::SetAsideOptions;

/// The output of `--version`. Scripts read its first line, so the supported cluster levels (versions of the
/// disk and peer formats) have a line of their own.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let LevelSupport { min, max, .. } = LevelSupport::CURRENT;
    format!("{}\nsupports cluster levels {min} to {max}", env!("CARGO_PKG_VERSION"))
});

/// A Kafka-compatible broker. Every partition is a Raft group, and every replica serves linearizable reads.
#[derive(Debug, Parser)]
#[command(name = "chronik-server", version, about, arg_required_else_help = false)]
struct CommandLine {
    #[command(subcommand)]
    command: Option<Command>,
    /// Validate the configuration, print it and exit. With `cluster describe`: exit with 1 if there is a problem
    #[arg(long, global = true)]
    check: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
enum Command {
    /// Start this node (the default).
    Start,
    /// Check whether the node with these settings is ready. Exits with 0 if it is, and with 1 otherwise.
    Health(HealthOptions),
    /// Permanently remove a node from its cluster. Its replicas move to the other nodes and its process exits.
    /// Rejected if a partition would lose its live majority or a disk would fill up. Ctrl-C stops only this
    /// command: run it again to finish the removal.
    Remove {
        /// Cancel a removal that has not finished, and move the node's replicas back
        #[arg(long)]
        cancel: bool,
    },
    /// Print the partitions, segments, batches and records in a data directory. Read-only, and safe while the
    /// node is running. Exits with 1 if it finds corrupt data.
    Dump(DumpOptions),
    #[command(flatten)]
    Disaster(DisasterCommand),
    /// List the replica directories that this node keeps because they may hold the only copy of records, or remove
    /// them. The node may be running.
    SetAside(SetAsideOptions),
    /// Repair offline partitions, corrupt replicas and nodes without a vote. Prints a plan, does all that loses
    /// nothing, and exits with 1 while something remains. If this node is stopped, checks its data directory instead.
    Repair(RepairOptions),
    /// Print the release and the cluster level of every node, or raise the level after an upgrade.
    Level {
        /// Raise the cluster to the level of this release now, even if a node holds it. This ends the rollback
        #[arg(long)]
        raise: bool,
    },
    /// Alias of `start` for older scripts, which set the configuration file in CHRONIK_CLUSTER_CONFIG.
    Standalone,
    /// Print the version.
    Version,
    /// Describe or rebalance the running cluster, hold leader elections, or change settings at run time.
    Cluster(ClusterOptions),
}

/// The operation that the command line selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    /// Run the node.
    Start,
    /// Check whether the running node is ready, or safe to stop.
    Health(HealthOptions),
    /// Remove the node from its cluster.
    Remove,
    /// Cancel the node's removal.
    CancelRemoval,
    /// Print the contents of a data directory.
    Dump(DumpOptions),
    /// Back up, restore or recover a data directory.
    Disaster(DisasterCommand),
    /// List or remove set-aside directories.
    SetAside(SetAsideOptions),
    /// Repair the running cluster, or the data directory of a stopped node.
    Repair(RepairOptions),
    /// Show the cluster level, after raising it if `raise` is set.
    Level { raise: bool },
    /// Describe or change the running cluster.
    Cluster(ClusterOptions),
}

/// A parsed command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Invocation {
    /// The values of the given flags, keyed by name including the leading dashes. The values of a repeated
    /// flag are joined with [`VALUE_SEPARATOR`].
    pub(crate) flags: BTreeMap<&'static str, String>,
    pub(crate) action: Action,
    /// Whether to only validate and print the configuration (`--check`).
    pub(crate) check: bool,
}

/// Parses the arguments, of which the first is the program name. `Err` carries the text to print, including
/// the output of `--help` and `--version`.
pub(crate) fn parse(args: impl IntoIterator<Item = std::ffi::OsString>) -> Result<Invocation, clap::Error> {
    let mut command = CommandLine::command()
        .long_version(VERSION.as_str())
        .after_help(variables_help())
        .args(catalogue::rows().filter_map(to_argument));
    let args: Vec<_> = args.into_iter().collect();
    let matches = command.try_get_matches_from_mut(&args).map_err(|error| {
        let is_unexpected = matches!(error.kind(), ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument);
        if is_unexpected && has_sensitive_setting(&args) {
            command.error(error.kind(), UNEXPECTED_ARGUMENT_MESSAGE)
        } else {
            error
        }
    })?;
    let parsed = CommandLine::from_arg_matches(&matches)?;
    let action = match parsed.command {
        Some(Command::Version) => return parse(["chronik-server", "--version"].map(Into::into)),
        Some(Command::Cluster(options)) => Action::Cluster(options),
        None | Some(Command::Start | Command::Standalone) => Action::Start,
        Some(Command::Health(options)) => Action::Health(options),
        Some(Command::Remove { cancel: false }) => Action::Remove,
        Some(Command::Remove { cancel: true }) => Action::CancelRemoval,
        Some(Command::Dump(options)) => Action::Dump(options),
        Some(Command::Disaster(command)) => Action::Disaster(command),
        Some(Command::SetAside(options)) => Action::SetAside(options),
        Some(Command::Repair(options)) => Action::Repair(options),
        Some(Command::Level { raise }) => Action::Level { raise },
    };
    Ok(Invocation { flags: given_flags(&matches), action, check: parsed.check })
}

/// Replaces clap's message, which would print the unexpected argument. If a secret is not quoted, the shell
/// splits it into several arguments, so that argument may be part of the secret.
const UNEXPECTED_ARGUMENT_MESSAGE: &str = "unexpected argument, not shown because it may be part of a \
    secret; check the flags, and quote each setting as in --set 'name=value'";

fn has_sensitive_setting(args: &[std::ffi::OsString]) -> bool {
    args.iter().filter_map(|arg| arg.to_str()).any(|arg| {
        let name = displayable_name(arg.trim_prefix("--set="));
        broker_key(SettingName::parse(name).key).is_some_and(|key| key.sensitive)
    })
}

fn to_argument(row: Row) -> Option<Arg> {
    let flag = row.names.flag?;
    let action = if row.names == catalogue::SET.row.names { ArgAction::Append } else { ArgAction::Set };
    let argument = Arg::new(flag).long(flag.trim_prefix("--")).value_name(row.value_name);
    Some(argument.action(action).global(true).help(row.help()))
}

fn given_flags(matches: &ArgMatches) -> BTreeMap<&'static str, String> {
    let with_value = |flag| {
        let values: Vec<&str> = matches.get_many::<String>(flag)?.map(String::as_str).collect();
        Some((flag, values.join(VALUE_SEPARATOR)))
    };
    catalogue::rows().filter_map(|row| with_value(row.names.flag?)).collect()
}

/// Returns the table of environment variables that is printed at the end of `--help`.
fn variables_help() -> String {
    let line = |row: Row| Some(format!("  {:<35} {}\n", row.names.variable?, row.help()));
    format!(
        "Environment variables (flags override them, and they override the configuration file; Kafka's KAFKA_* \
         variables apply too):\n{}",
        catalogue::rows().filter_map(line).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_line(line: &str) -> Result<Invocation, clap::Error> {
        parse(line.split_whitespace().map(Into::into))
    }

    #[test]
    fn subcommand_is_optional_and_flags_may_precede_or_follow_it() {
        let plain = parse_line("chronik-server --config node1.toml --node-id 2").unwrap();
        assert_eq!(plain.flags["--config"], "node1.toml");
        assert_eq!(plain.flags["--node-id"], "2");
        assert_eq!(parse_line("chronik-server start --config node1.toml --node-id 2").unwrap(), plain);
        assert_eq!(parse_line("chronik-server --config node1.toml standalone --node-id 2").unwrap(), plain);
        assert!(parse_line("chronik-server").unwrap().flags.is_empty());
        let remove = parse_line("chronik-server remove --node-id 4 --join host:5001").unwrap();
        assert_eq!((plain.action, remove.action), (Action::Start, Action::Remove));
        assert_eq!(remove.flags["--join"], "host:5001");
        assert_eq!(parse_line("chronik-server remove --cancel").unwrap().action, Action::CancelRemoval);
        assert_eq!(
            parse_line("chronik-server health").unwrap().action,
            Action::Health(HealthOptions::default())
        );
        let dump = parse_line("chronik-server dump data/1 --topic orders --from 7").unwrap().action;
        let Action::Dump(options) = dump else { panic!("{dump:?}") };
        assert_eq!(options.path.as_deref(), Some("data/1".as_ref()));
        assert!(parse_line("chronik-server dump --from first").is_err());
    }

    #[test]
    fn repeated_settings_are_kept_and_unknown_flags_are_rejected() {
        let set = parse_line("chronik-server --set num.partitions=3 --set a=b --check").unwrap();
        assert_eq!(set.flags["--set"], "num.partitions=3\0a=b");
        assert!(set.check);
        assert!(parse_line("chronik-server --nodeid 2").is_err());
        assert!(parse_line("chronik-server restart").is_err());
    }

    #[test]
    fn version_is_also_a_subcommand() {
        let message = |line: &str| parse_line(line).unwrap_err().to_string();
        assert_eq!(message("chronik-server version"), message("chronik-server --version"));
    }

    #[test]
    fn cluster_requires_a_known_subcommand() {
        let error = |line: &str| parse_line(&format!("chronik-server {line}")).unwrap_err();
        assert_eq!(error("cluster remove-node 4").kind(), ErrorKind::InvalidSubcommand);
        assert!(error("cluster").use_stderr() && error("cluster").to_string().contains("rebalance"));
    }

    #[test]
    fn data_loss_cannot_be_accepted_without_a_plan() {
        for line in ["accept-data-loss", "cluster elect --unclean", "cluster elect --allow-empty"] {
            assert!(parse_line(&format!("chronik-server {line}")).is_err(), "{line}");
        }
    }

    #[test]
    fn help_lists_environment_variables() {
        let help = parse_line("chronik-server --help").unwrap_err().to_string();
        assert!(help.contains("CHRONIK_CLUSTER_PEERS"), "{help}");
    }
}
