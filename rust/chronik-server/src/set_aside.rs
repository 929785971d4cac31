//! `chronik-server set-aside`: lists the replica directories that a node keeps although no replica uses them, and
//! removes those that the operator names. The node may be running.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use chronik_admin::format::{self, Align};
use chronik_broker::stored::{partition_of_directory, read_label, read_metadata};
use chronik_log::journal::ReplayedDisk;
use chronik_log::{Disk, ReadOnlyDisk, SetAsideReason, directory_bytes, read_owner, set_aside_reason};
use chronik_wire::messages::describe_log_dirs::METADATA_TOPIC;
use chronik_wire::types::PartitionKey;
use clap::Args;

use crate::output;

const ALL: &str = "all";
const COLUMNS: [(&str, Align); 4] =
    [("partition", Align::Left), ("reason", Align::Left), ("size", Align::Right), ("directory", Align::Left)];

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct SetAsideOptions {
    /// Delete these directories, or all. They may hold the only copy of acknowledged records
    #[arg(long, value_name = "DIRECTORY", num_args = 1..)]
    remove: Vec<String>,
    /// Also delete the directories of replaced replicas, which their partitions may still need
    #[arg(long, requires = "remove")]
    force: bool,
}

struct SetAsideDirectory {
    name: String,
    partition: String,
    reason: SetAsideReason,
    bytes: u64,
}

/// Runs the command. The error is the message for the user.
pub(crate) fn run(options: &SetAsideOptions, data_dir: &Path) -> Result<(), String> {
    let path = data_dir.display();
    let found = find(data_dir).map_err(|error| format!("cannot read {path}: {error}"))?;
    if options.remove.is_empty() {
        return print(&format_listing(&found));
    }
    // A shell completes the name of a directory with a slash.
    let names: Vec<&str> = options.remove.iter().map(|name| name.trim_end_matches('/')).collect();
    let is_known = |name: &&&str| **name == ALL || found.iter().any(|directory| directory.name == **name);
    if let Some(name) = names.iter().find(|name| !is_known(name)) {
        return Err(format!(
            "{name:?} is not a set-aside directory of {path}, so nothing was removed; run `chronik-server set-aside` \
             without --remove for their names"
        ));
    }
    if found.is_empty() {
        return print(&format_listing(&found));
    }
    let selected = found.iter().filter(|found| names.contains(&ALL) || names.contains(&&*found.name));
    // The node deletes a replaced directory itself as soon as its partition no longer needs it.
    let (kept, removable): (Vec<_>, Vec<_>) =
        selected.partition(|found| found.reason == SetAsideReason::Replaced && !options.force);
    for directory in removable {
        let SetAsideDirectory { name, partition, bytes, .. } = directory;
        fs::remove_dir_all(data_dir.join(name)).map_err(|error| format!("cannot remove {name}: {error}"))?;
        print(&format!("Removed {name} ({partition}, {}).\n", format::size(*bytes)))?;
    }
    if kept.is_empty() {
        return Ok(());
    }
    let partitions = kept.iter().map(|found| &*found.partition).collect::<Vec<_>>().join(", ");
    Err(format!(
        "kept the replaced replicas of {partitions}, which may be the only copies of partitions that are not fully \
         replicated; run `chronik-server repair`, or add --force to delete them"
    ))
}

fn print(text: &str) -> Result<(), String> {
    output::write_stdout(text).map_err(|error| format!("cannot write to standard output: {error}"))
}

fn find(data_dir: &Path) -> Result<Vec<SetAsideDirectory>, Box<dyn Error>> {
    let disk: Arc<dyn Disk> = Arc::new(ReplayedDisk::open(Arc::new(ReadOnlyDisk::new(data_dir)))?);
    let node = read_owner(&*disk)?.ok_or("no node has used this directory; check --data-dir")?;
    let image = read_metadata(&disk)?;
    let mut found = Vec::new();
    for name in disk.list_dirs()? {
        let Some((key, generation)) = partition_of_directory(&name) else { continue };
        // A diverged replica is marked before the cluster replaces it.
        let member = image.assignment(key).and_then(|assignment| assignment.member(node));
        let is_assigned = member.is_some_and(|member| member.generation == generation);
        if let Some(reason) = set_aside_reason(&*disk, &name)?
            .filter(|_| !is_assigned && (key, generation) != (PartitionKey::META, 0))
        {
            let (known, label) = (image.topic_by_id(key.topic), read_label(&*disk, &name)?);
            let topic = known.map(|topic| &*topic.name).or(label.as_ref().map(|label| &*label.name));
            let topic = topic.unwrap_or(if key == PartitionKey::META { METADATA_TOPIC } else { "(unknown)" });
            let (partition, bytes) = (format!("{topic}-{}", key.partition), directory_bytes(&*disk, &name)?);
            found.push(SetAsideDirectory { name, partition, reason, bytes });
        }
    }
    found.sort_by(|a, b| a.partition.cmp(&b.partition));
    Ok(found)
}

fn format_listing(found: &[SetAsideDirectory]) -> String {
    if found.is_empty() {
        return "No data is set aside.\n".to_owned();
    }
    let row = |directory: &SetAsideDirectory| {
        let SetAsideDirectory { name, partition, reason, bytes } = directory;
        vec![partition.clone(), reason.name().to_owned(), format::size(*bytes), name.clone()]
    };
    let rows: Vec<Vec<String>> = found.iter().map(row).collect();
    let total = format::size(found.iter().map(|directory| directory.bytes).sum::<u64>());
    format!("{}\nTotal: {total}.\n", format::table(&COLUMNS, &rows).join("\n"))
}
