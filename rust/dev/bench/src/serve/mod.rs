//! The servers that a child process can run: an echo server, a sink, the null broker, an idle process, an
//! in-process chronik cluster, or three standalone nodes. See [`crate::child`] for the protocol with the
//! parent.

mod cluster;
mod echo;
mod null_broker;
mod servers;

use std::io::{BufRead, Write};
use std::net::TcpListener;

use clap::{Args, Subcommand};

use crate::child::READY;
use crate::error::BenchError;
use crate::machine;

/// The kinds of servers.
#[derive(Debug, Subcommand)]
pub enum ServerKind {
    /// Responds to every frame with a fixed-size frame: the baseline for latency
    Echo {
        /// Size of the response in bytes
        #[arg(long, default_value_t = 64)]
        answer_bytes: usize,
    },
    /// Discards its input: the baseline for loopback throughput
    Sink,
    /// Speaks the Kafka protocol and stores nothing: the baseline for broker throughput
    Null,
    /// Does nothing: the baseline for memory usage
    Idle,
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
        ServerKind::Echo { answer_bytes } => {
            serve_connections(move |stream| echo::serve(stream, answer_bytes))
        }
        ServerKind::Sink => serve_connections(echo::discard_input),
        ServerKind::Null => null_broker::run(),
        ServerKind::Idle => {
            announce_ready("");
            serve_commands(|_| String::new());
            Ok(())
        }
        ServerKind::Cluster(args) => cluster::run(&args),
        ServerKind::Servers => servers::run(),
    }
}

/// Prints the `ready` line that the parent waits for, with the `name=value` pairs in `values`.
fn announce_ready(values: &str) {
    println!("{READY} {values}");
    let _ = std::io::stdout().flush();
}

/// Responds to each line of standard input. Returns when the parent closes it to stop the server.
fn serve_commands(mut respond: impl FnMut(&str) -> String) {
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        println!("{}", respond(&line));
        let _ = std::io::stdout().flush();
    }
}

/// Listens on a free port and serves each connection on its own thread, which needs the fewest wake-ups.
/// Returns when standard input closes.
fn serve_connections(
    serve: impl Fn(std::net::TcpStream) -> std::io::Result<()> + Clone + Send + 'static,
) -> Result<(), BenchError> {
    let listener = TcpListener::bind("127.0.0.1:0").map_err(BenchError::io("binding a port"))?;
    let address = listener.local_addr().map_err(BenchError::io("reading the bound port"))?;
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let serve = serve.clone();
            std::thread::spawn(move || serve(stream));
        }
    });
    announce_ready(&format!("address={address}"));
    serve_commands(|_| String::new());
    Ok(())
}
