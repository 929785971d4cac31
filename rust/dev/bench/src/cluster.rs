//! The command-line options of a chronik cluster under test, and its start in the current process.

use std::path::PathBuf;

use chronik_node::{Cluster, ClusterOptions, Durability, Transport};
use clap::{Args, ValueEnum};

use crate::error::BenchError;

/// Where a cluster under test stores its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Storage {
    /// In memory.
    Memory,
    /// In files, acknowledged after a sync.
    Fsync,
}

/// How the nodes of a cluster communicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PeerTransport {
    /// Through in-process queues.
    Inproc,
    /// Over loopback TCP.
    Tcp,
}

/// The options of a cluster under test.
#[derive(Debug, Clone, Args)]
pub struct ClusterArgs {
    /// Number of nodes
    #[arg(long, default_value_t = 3)]
    pub nodes: usize,
    /// Where the cluster stores its data
    #[arg(long, value_enum, default_value_t = Storage::Memory)]
    pub storage: Storage,
    /// Data directory, required unless the storage is in memory
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// How the nodes communicate
    #[arg(long, value_enum, default_value_t = PeerTransport::Inproc)]
    pub transport: PeerTransport,
    /// Do not record a timeline, like a standalone server
    #[arg(long)]
    pub no_timeline: bool,
    /// Serve HTTP
    #[arg(long)]
    pub http: bool,
    /// Serve the Schema Registry
    #[arg(long)]
    pub schema_registry: bool,
}

impl ClusterArgs {
    /// Starts the cluster in this process.
    pub fn start(&self) -> Result<Cluster, BenchError> {
        let needs_directory = self.storage == Storage::Fsync;
        if needs_directory && self.data_dir.is_none() {
            return Err(BenchError::Unexpected("a cluster on files needs --data-dir".into()));
        }
        let options = ClusterOptions {
            nodes: self.nodes,
            data_dir: self.data_dir.clone().filter(|_| needs_directory),
            durability: Durability::Fsync,
            transport: match self.transport {
                PeerTransport::Inproc => Transport::InProcess,
                PeerTransport::Tcp => Transport::Tcp,
            },
            shards: 1,
            timeline: !self.no_timeline,
            http: self.http.then_some(0),
            schema_registry: self.schema_registry.then_some(0),
            ..ClusterOptions::default()
        };
        Cluster::start(options).map_err(with_context("starting a cluster"))
    }
}

/// Returns a function that converts an error of a cluster or node into a `BenchError` that names the failed
/// action.
pub fn with_context<E: std::error::Error>(what: &'static str) -> impl Fn(E) -> BenchError {
    move |error| BenchError::Unexpected(format!("{what}: {error}"))
}
