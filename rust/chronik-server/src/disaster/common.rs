//! What the commands for disaster recovery have in common.

use std::error::Error;
use std::time::SystemTime;

use chronik_admin::format;
use chronik_node::{NodeId, offline};
use chronik_recovery::{BackupHeader, NewCluster};

use crate::dump::text::format_timestamp;
use crate::layers::Source;
use crate::output;
use crate::settings::Settings;

/// The file name that selects standard input or standard output.
pub(super) const STANDARD_STREAM: &str = "-";

pub(super) type CommandResult<T = ()> = Result<T, Box<dyn Error>>;

pub(super) fn wall_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |elapsed| elapsed.as_millis() as i64)
}

/// Returns a cluster whose node has the configured id, or else that of the data's `owner`.
pub(super) fn new_cluster(settings: &Settings, owner: NodeId) -> NewCluster {
    let (cluster_id, directory) = offline::new_cluster_ids();
    let node =
        if settings.node_id.source == Source::Default { owner } else { NodeId(settings.node_id.value) };
    NewCluster { cluster_id, node, directory, now_ms: wall_ms() }
}

pub(super) fn describe_backup(header: &BackupHeader) -> String {
    let (instant, size) = (format_timestamp(header.instant_ms), format::size(header.data_bytes));
    format!("node {} of cluster {} as of {instant} ({size})", header.node, header.cluster_id)
}

/// Prints the report of a restore or recovery, and the next steps.
pub(super) fn print_outcome(report: &str, cluster: &NewCluster) -> CommandResult {
    let node = cluster.node;
    Ok(output::write_stdout(&format!(
        "{report}\nNode {node} is now the only member of the new cluster {}. Start it with node id {node}. Then start \
         other nodes with empty data directories and --join, and restart the clients.\n",
        cluster.cluster_id
    ))?)
}
