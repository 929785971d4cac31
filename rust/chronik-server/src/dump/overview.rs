//! Prints which node and cluster a data directory belongs to, and one line per partition.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_admin::format::{self, Align};
use chronik_broker::stored::read_metadata;
use chronik_log::inspect::LogFiles;
use chronik_log::{Disk, LogError, read_identity, read_levels};
use chronik_metadata::MetaImage;
use chronik_wire::level::Level;

use super::{DumpError, Dumper, ReplicaDirectory, list_replicas, text};

const COLUMNS: [(&str, Align); 10] = [
    ("topic", Align::Left),
    ("partition", Align::Right),
    ("first", Align::Right),
    ("end", Align::Right),
    ("size", Align::Right),
    ("segments", Align::Right),
    ("snapshot", Align::Right),
    ("epoch", Align::Right),
    ("term", Align::Right),
    ("directory", Align::Left),
];

impl Dumper<'_> {
    /// Prints the overview of a data directory. Reads only the tail of each log, so the time does not depend
    /// on the amount of data.
    pub(super) fn print_overview(&mut self, disk: &Arc<dyn Disk>) -> Result<(), DumpError> {
        let image = read_metadata(disk)?;
        match read_identity(&**disk) {
            Ok(Some((directory, members))) => {
                let registered = image.brokers.values().find(|broker| broker.directory == directory);
                let initial = members.iter().find(|(_, disk)| **disk == directory).map(|(node, _)| *node);
                let node = registered.map(|broker| broker.id).or(initial);
                let node = node.map_or_else(|| "unknown node".to_owned(), |id| format!("node {id}"));
                let format = read_levels(&**disk)?.map_or(Level::V1, |levels| levels.required);
                writeln!(
                    self.out,
                    "{node} of {}, disk {directory}, format {format}\n",
                    cluster_label(&image)
                )?;
            }
            Ok(None) => writeln!(self.out, "unknown node (no identity file) of {}\n", cluster_label(&image))?,
            Err(error @ LogError::UnsupportedLevel { .. }) => return Err(error.into()),
            Err(error) => self.report_corruption(&error)?,
        }
        let replicas = list_replicas(disk, &image)?;
        let mut rows = Vec::new();
        let (mut size_bytes, mut segments, mut errors) = (0, 0, Vec::new());
        for replica in &replicas {
            match LogFiles::open(disk, &replica.dir) {
                Ok(files) => {
                    size_bytes += files.size_bytes();
                    segments += files.segment_count();
                    rows.push(replica_row(replica, &files));
                    errors.extend(files.into_corruptions());
                }
                Err(error) => errors.push(error),
            }
        }
        self.print_table_and_errors(&format::table(&COLUMNS, &rows), &errors)?;
        let topics: BTreeSet<_> = replicas.iter().map(|replica| &replica.topic).collect();
        let size = format::size(size_bytes);
        let (topics, partitions) = (topics.len(), replicas.len());
        writeln!(self.out, "\n{topics} topics, {partitions} partitions, {segments} segments, {size}")?;
        Ok(())
    }
}

fn cluster_label(image: &MetaImage) -> String {
    image.cluster_id.as_ref().map_or_else(|| "an unknown cluster".to_owned(), |id| format!("cluster {id}"))
}

fn replica_row(replica: &ReplicaDirectory, files: &LogFiles) -> Vec<String> {
    vec![
        replica.topic.clone(),
        replica.partition.to_string(),
        files.log_start().to_string(),
        files.log_end().to_string(),
        format::size(files.size_bytes()),
        files.segment_count().to_string(),
        text::or_dash(files.snapshot_indexes().last()),
        text::or_dash(files.last_term()),
        text::or_dash(files.hard_state().map(|state| state.term)),
        replica.dir.clone(),
    ]
}
