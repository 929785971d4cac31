//! Lets a container's health check find a node that was configured with flags.
//!
//! The check sees the node's environment but not its command line. Such a node therefore writes its ID and address to
//! a file in `CHRONIK_DEFAULT_DATA_DIR`, which the image sets and both processes know.

use std::fs;
use std::path::PathBuf;

use chronik_node::HostPort;

use crate::catalogue::DEFAULT_DATA_DIR;
use crate::health::Target;

/// The file has the node ID and the address, separated by a space.
pub(crate) const FILE_NAME: &str = "health.endpoint";

fn path() -> Option<PathBuf> {
    let directory =
        std::env::var_os(DEFAULT_DATA_DIR.variable()).filter(|directory| !directory.is_empty())?;
    Some(PathBuf::from(directory).join(FILE_NAME))
}

/// Writes the file, or removes it for `None`. A failure is ignored, because the check then uses the settings.
pub(crate) fn publish(target: Option<&Target>) {
    let Some(path) = path() else { return };
    let _ = match target {
        Some(target) => fs::write(path, format!("{} {}", target.node, target.address)),
        None => fs::remove_file(path),
    };
}

/// Returns the node that has written the file.
pub(crate) fn read() -> Option<Target> {
    let text = fs::read_to_string(path()?).ok()?;
    let (node, address) = text.split_once(' ')?;
    Some(Target { node: node.parse().ok()?, is_id_configured: true, address: HostPort::parse(address).ok()? })
}
