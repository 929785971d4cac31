//! Runs servers under test as child processes, so that their CPU time is measured separately from the load
//! generator's.
//!
//! A child runs `chronik-bench serve ...` and follows a line protocol:
//!
//! 1. Once it listens, it prints `ready name=value ...` on its standard output.
//! 2. It responds to each line on its standard input with one line of `name=value` pairs.
//! 3. It exits when its standard input closes, so it never outlives its parent.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use crate::error::BenchError;
use crate::machine;

/// The first word of the line that a child prints once it listens.
pub(crate) const READY: &str = "ready";

/// A server that runs in a child process. Dropping it stops the child and waits for it to exit.
pub struct ChildServer {
    process: Child,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    values: BTreeMap<String, String>,
}

impl ChildServer {
    /// Starts `chronik-bench serve` with these arguments and waits until it listens.
    pub fn start(args: &[&str]) -> Result<ChildServer, BenchError> {
        let program = std::env::current_exe().map_err(BenchError::io("finding this program"))?;
        let mut command = Command::new(program);
        command.arg("serve").args(args);
        let action = &format!("starting serve {}", args.join(" "));
        let mut process =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(BenchError::io(action))?;
        let input = process.stdin.take();
        let Some(output) = process.stdout.take() else {
            return Err(BenchError::Unexpected(format!("{action}: the child has no output")));
        };
        let mut server =
            ChildServer { process, input, output: BufReader::new(output), values: BTreeMap::new() };
        let line = server.read_line()?;
        let values =
            line.strip_prefix(READY).ok_or_else(|| BenchError::Unexpected(format!("{action}: {line}")))?;
        server.values = parse_values(values);
        Ok(server)
    }

    /// Like [`ChildServer::start`], but pins the server and the calling thread to a core each, if there are two. The
    /// kernel's own placement changes latencies by a factor of four between runs.
    pub fn start_pinned(args: &[&str]) -> Result<ChildServer, BenchError> {
        if machine::machine_cores() < 2 {
            return ChildServer::start(args);
        }
        machine::pin_thread_to_core(0)?;
        ChildServer::start(&[args, &["--core", "1"]].concat())
    }

    /// Returns the child's process id.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Returns the address from the child's `ready` line.
    pub fn address(&self) -> Result<&str, BenchError> {
        let address = self.values.get("address");
        address
            .map(String::as_str)
            .ok_or_else(|| BenchError::Unexpected("the child reported no address".into()))
    }

    /// Returns the comma-separated addresses of all nodes. Only `serve cluster` reports them.
    pub fn bootstrap(&self) -> Result<&str, BenchError> {
        let bootstrap = self.values.get("bootstrap");
        bootstrap
            .map(String::as_str)
            .ok_or_else(|| BenchError::Unexpected("the child is not a cluster".into()))
    }

    /// Sends a line and returns the `name=value` pairs of the response.
    pub fn query(&mut self, line: &str) -> Result<BTreeMap<String, String>, BenchError> {
        if let Some(input) = self.input.as_mut() {
            writeln!(input, "{line}").map_err(BenchError::io("writing to a child process"))?;
        }
        Ok(parse_values(&self.read_line()?))
    }

    /// Sends a line and returns the number called `name` in the response, or 0 if it is missing.
    pub fn query_number(&mut self, line: &str, name: &str) -> Result<u64, BenchError> {
        Ok(self.query(line)?.get(name).and_then(|number| number.parse().ok()).unwrap_or(0))
    }

    fn read_line(&mut self) -> Result<String, BenchError> {
        let mut line = String::new();
        let read =
            self.output.read_line(&mut line).map_err(BenchError::io("reading from a child process"))?;
        if read == 0 {
            return Err(BenchError::Unexpected("a server under test ended early; its log is above".into()));
        }
        Ok(line.trim_end().to_owned())
    }
}

impl Drop for ChildServer {
    fn drop(&mut self) {
        // Closing the child's standard input makes it exit.
        drop(self.input.take());
        let _ = self.process.wait();
    }
}

fn parse_values(line: &str) -> BTreeMap<String, String> {
    let pairs = line.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
