//! What a child process can be: an echo, a sink, a null broker, an idle process, a chronik cluster, or three servers.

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
    /// Answers every frame with a frame of a fixed size: the floor of any acknowledgement
    Echo {
        /// Bytes of the answer
        #[arg(long, default_value_t = 64)]
        answer_bytes: usize,
    },
    /// Reads and throws away: the ceiling of any loopback stream
    Sink,
    /// Speaks Kafka and keeps nothing: the ceiling of any broker
    Null,
    /// Does nothing: the memory of a process without a broker
    Idle,
    /// A chronik cluster in this process
    Cluster(crate::cluster::ClusterArgs),
    /// Three nodes with a thread each, which talk over TCP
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

/// Serves until standard input ends.
pub fn run(args: ServeArgs) -> Result<(), BenchError> {
    if let Some(core) = args.core {
        machine::pin(core)?;
    }
    match args.kind {
        ServerKind::Echo { answer_bytes } => {
            serve_connections(move |stream| echo::serve(stream, answer_bytes))
        }
        ServerKind::Sink => serve_connections(echo::sink),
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

/// Says that the server listens.
fn announce_ready(values: &str) {
    println!("{READY} {values}");
    let _ = std::io::stdout().flush();
}

/// Answers every line of standard input until it ends, which is the parent's sign to stop.
fn serve_commands(mut respond: impl FnMut(&str) -> String) {
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        println!("{}", respond(&line));
        let _ = std::io::stdout().flush();
    }
}

/// A thread per connection: the fewest wake-ups there can be.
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
