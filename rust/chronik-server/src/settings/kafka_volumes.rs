//! Finds a volume that is mounted where Kafka's container images keep their data.
//!
//! Compose files for those images mount a volume without setting `log.dirs`. If it were ignored, the data would be in
//! this image's anonymous volume, and would be lost with the container.

use std::path::{Path, PathBuf};

use super::inputs::ConfigInputs;
use crate::catalogue::DEFAULT_DATA_DIR;
use crate::findings::Findings;
use crate::layers::Sourced;

/// The default data directories of Confluent's, Bitnami's and Apache's images, and of Kafka itself, each with its
/// outermost usual mount point. `packaging/Dockerfile` creates them.
const DIRECTORIES: [(&str, &str); 4] = [
    ("/var/lib/kafka/data", "/var/lib/kafka"),
    ("/bitnami/kafka/data", "/bitnami"),
    ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
    ("/tmp/kafka-logs", "/tmp/kafka-logs"),
];
const MOUNT_TABLE: &str = "/proc/self/mounts";
/// systemd sets this variable for the unit.
const UNIT_VARIABLE: &str = "STATE_DIRECTORY";

/// The entries of [`DIRECTORIES`] that are on a volume.
pub(super) struct KafkaVolumes(Vec<(&'static str, &'static str)>);

impl KafkaVolumes {
    /// Finds none outside the image, where such a mount belongs to a Kafka broker on the same machine.
    pub(super) fn find(inputs: &ConfigInputs<'_>) -> KafkaVolumes {
        let is_set = |name: &str| inputs.environment.get(name).is_some_and(|value| !value.is_empty());
        if !is_set(DEFAULT_DATA_DIR.variable()) || is_set(UNIT_VARIABLE) {
            return KafkaVolumes(Vec::new());
        }
        let table = (inputs.read_file)(Path::new(MOUNT_TABLE)).unwrap_or_default();
        let is_mounted = |(directory, outermost): &(&str, &str)| {
            let mut points = table.lines().filter_map(|line| line.split(' ').nth(1)).map(Path::new);
            points.any(|point| point.starts_with(outermost) && Path::new(directory).starts_with(point))
        };
        KafkaVolumes(DIRECTORIES.into_iter().filter(is_mounted).collect())
    }

    /// Returns the data directory for a node that sets none. Records an error if the choice is ambiguous.
    pub(super) fn select(
        &self,
        inputs: &ConfigInputs<'_>,
        default: &Path,
        findings: &mut Findings,
    ) -> Option<Sourced<PathBuf>> {
        let (used, unused): (Vec<&str>, Vec<&str>) = self
            .0
            .iter()
            .map(|(directory, _)| *directory)
            .partition(|directory| (inputs.inspect)(Path::new(directory)).is_node());
        let keeps_default = used.is_empty() && (inputs.inspect)(default).is_node();
        let candidates = if used.is_empty() { unused } else { used };
        if candidates.len() > 1 && !keeps_default {
            let list = candidates.join(" and ");
            findings.error(
                "",
                format!(
                    "volumes are mounted for {list}, but a node has a single data directory; select one with \
                     CHRONIK_DATA_DIR"
                ),
            );
        }
        Some(Sourced::derived(candidates.first()?.into(), "mounted volume"))
    }

    /// Warns if a configured data directory is on none of the volumes.
    pub(super) fn warn_if_unused(&self, configured: &Sourced<PathBuf>, findings: &mut Findings) {
        let is_used = self.0.iter().any(|(_, outermost)| configured.value.starts_with(outermost));
        if let Some((directory, _)) = self.0.first().filter(|_| !is_used) {
            let text = format!(
                "the volume for {directory} is not used, because the data directory is {}; mount the volume there",
                configured.value.display()
            );
            findings.warn(configured.source.to_string(), text);
        }
    }
}
