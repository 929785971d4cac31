//! `chronik-server repair`. If the node of the data directory is stopped, the command plans from that directory, and the
//! node's next start does the repair. Otherwise it repairs the running cluster (see `chronik_admin::repair`).
//!
//! A stopped node never leads to a repair of its cluster, which would give up the records that are on its disk.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use chronik_admin::{format, limits};
use chronik_broker::stopped_directory::{Cure, Fault, find_faults};
use chronik_broker::{ACCEPT_ALL, ACCEPT_DATA_LOSS};
use chronik_log::{Disk, ReadOnlyDisk};
use chronik_node::Durability;
use chronik_node::offline::StoppedDirectory;
use clap::{Args, value_parser};

use crate::settings::Settings;
use crate::{EXIT_FAILED, EXIT_OK, cluster, output};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct RepairOptions {
    /// Print the plan and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Also perform the steps that may lose acknowledged records
    #[arg(long)]
    accept_loss: bool,
    /// Only this topic (default: all topics, the metadata and the nodes)
    #[arg(long)]
    topic: Option<String>,
    /// Only this partition; may be repeated
    #[arg(short, long = "partition", value_name = "N", requires = "topic")]
    partitions: Vec<i32>,
    /// Give up after this long without progress
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    #[arg(value_parser = value_parser!(u64).range(1..=cluster::TIMEOUT_SECONDS_MAX))]
    timeout: u64,
}

impl RepairOptions {
    fn selects(&self, fault: &Fault) -> bool {
        let Some(selected) = &self.topic else { return true };
        fault.partition.as_ref().is_some_and(|(topic, index)| {
            topic == selected && (self.partitions.is_empty() || self.partitions.contains(index))
        })
    }
}

/// Runs the command, prints its error if it fails, and returns the exit code.
pub(crate) fn run(options: &RepairOptions, settings: &Settings) -> i32 {
    let path = &settings.data_dir.value;
    // A directory that this user cannot read may belong to a stopped node too.
    let is_used = path.join(ACCEPT_DATA_LOSS.0).try_exists().unwrap_or(true) || path.join("lock").exists();
    let stopped = if is_used { StoppedDirectory::open(path) } else { Ok(None) };
    let result = match stopped {
        Ok(Some(_lock)) => repair_directory(options, path, settings.durability.value),
        Ok(None) => {
            let RepairOptions { dry_run, accept_loss, topic, partitions, timeout } = options.clone();
            let options = chronik_admin::RepairOptions { dry_run, accept_loss, topic, partitions };
            return cluster::with_client(settings, timeout, false, |client, _| {
                chronik_admin::repair(client, &options)
            });
        }
        Err(error) => Err(error.to_string()),
    };
    let Err(error) = result else { return EXIT_OK };
    output::write_stderr_line(format_args!("chronik-server: {error}"));
    EXIT_FAILED
}

fn repair_directory(options: &RepairOptions, path: &Path, durability: Durability) -> Result<(), String> {
    let shown = path.display();
    print(&format!("The node of {shown} is stopped, so only that directory is checked."))?;
    let mut noticed_at = Instant::now();
    let disk: Arc<dyn Disk> = Arc::new(ReadOnlyDisk::new(path));
    let faults = find_faults(&disk, durability == Durability::Fsync, &mut |done, total| {
        if noticed_at.elapsed() >= limits::NOTICE_INTERVAL {
            noticed_at = Instant::now();
            output::write_stderr_line(format_args!(
                "verifying: {} of {}",
                format::size(done),
                format::size(total)
            ));
        }
    });
    let faults = faults.map_err(|error| format!("cannot read {shown}: {error}"))?;
    faults.iter().try_for_each(|fault| print(&format_fault(fault)))?;
    match faults.iter().map(|fault| fault.cure).max() {
        None => print(
            "Nothing in it is corrupt. Start the node. To repair its cluster, run the command with the settings of a \
             running node.",
        ),
        Some(Cure::None) => Err(format!("{shown} cannot be repaired; follow the remedy above")),
        Some(Cure::Start | Cure::CopyFromPeers) => {
            Err("not repaired yet; start the node, and run the command again".to_owned())
        }
        Some(_) if faults.iter().any(|fault| !fault.cure.is_automatic() && !options.selects(fault)) => Err(
            "nothing was changed, because a stopped node can only accept the whole plan; start the node first, or omit \
             --topic"
                .to_owned(),
        ),
        Some(_) if options.dry_run || !options.accept_loss => Err(
            "nothing was changed, because the plan may lose data; put back any missing files, or run `chronik-server \
             repair --accept-loss`"
                .to_owned(),
        ),
        Some(cure) => {
            record_consent(path, if cure == Cure::AcceptAll { ACCEPT_ALL } else { "" })?;
            print("Start the node, which then performs this plan. To cancel it, delete node/accept-data-loss.")
        }
    }
}

/// Writes the file that makes the node's next start discard corrupt data.
fn record_consent(data_dir: &Path, contents: &str) -> Result<(), String> {
    let (directory, name) = ACCEPT_DATA_LOSS;
    let path = data_dir.join(directory).join(name);
    let written = File::create(&path).and_then(|mut file| {
        file.write_all(contents.as_bytes())?;
        file.sync_all()
    });
    written.map_err(|error| {
        format!("cannot write {}: {error}; run the command as the node's user", path.display())
    })
}

fn format_fault(Fault { partition, cure, plan }: &Fault) -> String {
    let label = match cure {
        Cure::Start => "lossless",
        Cure::CopyFromPeers => "peers",
        Cure::AcceptLoss | Cure::AcceptAll => "LOSS",
        Cure::None => "blocked",
    };
    let subject = partition.as_ref().map(|(topic, index)| format!("{topic}/{index}: ")).unwrap_or_default();
    format!("{label:8}  {subject}{}", plan.replace('\n', "\n          "))
}

fn print(line: &str) -> Result<(), String> {
    output::write_stdout(&format!("{line}\n"))
        .map_err(|error| format!("cannot write to standard output: {error}"))
}
