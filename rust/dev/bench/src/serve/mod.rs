//! The servers that a child process can run: an in-process chronik cluster, or three standalone nodes. See
//! [`crate::child`] for the protocol with the parent.

mod cluster;
mod protocol;
mod servers;

use clap::{Args, Subcommand};

use crate::error::BenchError;
use crate::machine;

/// The kinds of servers.
#[derive(Debug, Subcommand)]
pub enum ServerKind {
    /// A chronik cluster in this process
    Cluster(crate::cluster::ClusterArgs),
    /// Three nodes with one thread each, connected over TCP
    Servers,
}

/// Arguments of `serve`.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// What to serve
    #[command(subcommand)]
    pub kind: ServerKind,
    /// Bind the process to this core
    #[arg(long, global = true)]
    pub core: Option<usize>,
}

/// Serves until standard input closes.
pub fn run(args: ServeArgs) -> Result<(), BenchError> {
    if let Some(core) = args.core {
        machine::pin_thread_to_core(core)?;
    }
    match args.kind {
        ServerKind::Cluster(args) => cluster::run(&args),
        ServerKind::Servers => servers::run(),
    }
}
