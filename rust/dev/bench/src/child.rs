//! Servers under test, as child processes of the same program: their CPU is then told apart from the generator's.
//!
//! A child runs `chronik-bench serve ...`, says `ready name=value ...` on its standard output once it listens, answers
//! one line per line it is sent, and ends when its standard input does: it never outlives its parent.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use crate::error::BenchError;

/// First word of a child's first line.
pub(crate) const READY: &str = "ready";

/// A running child.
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
        ChildServer::launch(command, &format!("starting serve {}", args.join(" ")))
    }

    /// Starts any program that keeps to the same agreement.
    pub fn launch(mut command: Command, action: &str) -> Result<ChildServer, BenchError> {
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

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// The address it said it listens on.
    pub fn address(&self) -> Result<&str, BenchError> {
        let address = self.values.get("address");
        address
            .map(String::as_str)
            .ok_or_else(|| BenchError::Unexpected("the child reported no address".into()))
    }

    /// The addresses of all nodes of the cluster it is, separated by commas.
    pub fn bootstrap(&self) -> Result<&str, BenchError> {
        let bootstrap = self.values.get("bootstrap");
        bootstrap
            .map(String::as_str)
            .ok_or_else(|| BenchError::Unexpected("the child is not a cluster".into()))
    }

    /// Sends a line and returns the values of the answer.
    pub fn query(&mut self, line: &str) -> Result<BTreeMap<String, String>, BenchError> {
        if let Some(input) = self.input.as_mut() {
            writeln!(input, "{line}").map_err(BenchError::io("writing to a child process"))?;
        }
        Ok(parse_values(&self.read_line()?))
    }

    /// Sends a line and returns one number of the answer, 0 if it is not there.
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
        // The end of its input is the child's sign to stop.
        drop(self.input.take());
        let _ = self.process.wait();
    }
}

fn parse_values(line: &str) -> BTreeMap<String, String> {
    let pairs = line.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
