//! Reads and writes histories as JSON lines, with one event per line.
//!
//! Unknown fields are ignored, so that recorders can add their own. Blank lines and lines that begin with `#`
//! are skipped. An unknown operation is an error, because skipping it could make a faulty history pass the
//! check.

use std::borrow::Cow;
use std::io::{BufRead, Read, Write};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use thiserror::Error;

use crate::event::{Event, History, Role, Status};
use crate::limits::LINE_BYTES_MAX;
use crate::operation::{Call, Operation};
use crate::text::{Interner, Text};

/// An error that occurred while reading a history.
#[derive(Debug, Error)]
pub enum ReadError {
    /// Reading from the input failed.
    #[error("line {line}: cannot be read: {source}")]
    Io {
        /// The line number, starting at 1.
        line: u64,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// A line is longer than [`LINE_BYTES_MAX`].
    #[error("line {line}: longer than {bytes_max} bytes; a history has one event a line")]
    LineTooLong {
        /// The line number, starting at 1.
        line: u64,
        /// The maximum line length in bytes.
        bytes_max: usize,
    },
    /// A line is not valid JSON or does not match the schema.
    #[error("line {line}: not an event: {source}")]
    Malformed {
        /// The line number, starting at 1.
        line: u64,
        /// The underlying parse error.
        source: serde_json::Error,
    },
    /// The `op` field of a line names an unknown operation.
    #[error("line {line}: unknown operation {op:?}; see the list in chronik-history's operation module")]
    UnknownOperation {
        /// The line number, starting at 1.
        line: u64,
        /// The value of the `op` field.
        op: String,
    },
    /// The fields of a line contradict each other.
    #[error("line {line}: {what}")]
    Contradiction {
        /// The line number, starting at 1.
        line: u64,
        /// A description of the contradiction.
        what: &'static str,
    },
}

/// The JSON form of an event, for reading. `args` and `result` stay unparsed until `op` is known.
#[derive(Deserialize)]
struct LineIn<'a> {
    #[serde(default)]
    i: Option<u64>,
    t_inv_ns: u64,
    #[serde(default)]
    t_ret_ns: Option<u64>,
    #[serde(default, rename = "proc")]
    process: Text,
    #[serde(default)]
    client: Text,
    #[serde(default)]
    node: Option<i32>,
    #[serde(default)]
    role: Option<Role>,
    #[serde(default)]
    key: Option<Text>,
    #[serde(borrow)]
    op: Cow<'a, str>,
    #[serde(default, borrow)]
    args: Option<&'a RawValue>,
    #[serde(default, borrow)]
    result: Option<&'a RawValue>,
    #[serde(default)]
    err: Option<i16>,
    status: Status,
}

/// The JSON form of an event, for writing.
#[derive(Serialize)]
struct LineOut<'a, A, R> {
    i: u64,
    t_inv_ns: u64,
    t_ret_ns: Option<u64>,
    #[serde(rename = "proc")]
    process: &'a Text,
    client: &'a Text,
    node: Option<i32>,
    role: Option<Role>,
    key: &'a Text,
    op: &'static str,
    args: &'a A,
    result: Option<&'a R>,
    err: i16,
    status: Status,
}

/// Writes one event as one line.
///
/// # Errors
/// Returns the writer's error if writing fails.
pub fn write_event(out: &mut impl Write, event: &Event) -> std::io::Result<()> {
    fn write_line<A: Serialize, R: Serialize>(
        out: &mut impl Write,
        event: &Event,
        op: &'static str,
        call: &Call<A, R>,
    ) -> std::io::Result<()> {
        let line = LineOut {
            i: event.number,
            t_inv_ns: event.invoked_ns,
            t_ret_ns: event.returned_ns,
            process: &event.process,
            client: &event.client,
            node: event.node,
            role: event.role,
            key: &event.key,
            op,
            args: &call.args,
            result: call.result.as_ref(),
            err: event.error,
            status: event.status,
        };
        serde_json::to_writer(&mut *out, &line)?;
        out.write_all(b"\n")
    }
    let op = event.operation.name();
    match &event.operation {
        Operation::Send(call) => write_line(out, event, op, call),
        Operation::Fetch(call) => write_line(out, event, op, call),
        Operation::List(call) => write_line(out, event, op, call),
        Operation::EpochEnd(call) => write_line(out, event, op, call),
        Operation::Create(call) => write_line(out, event, op, call),
        Operation::Delete(call) => write_line(out, event, op, call),
        Operation::Meta(call) => write_line(out, event, op, call),
        Operation::Init(call) => write_line(out, event, op, call),
        Operation::Begin(call) => write_line(out, event, op, call),
        Operation::End(call) => write_line(out, event, op, call),
        Operation::TxnOffsetCommit(call) => write_line(out, event, op, call),
        Operation::Join(call) => write_line(out, event, op, call),
        Operation::Commit(call) => write_line(out, event, op, call),
        Operation::OffsetFetch(call) => write_line(out, event, op, call),
        Operation::Assign(call) => write_line(out, event, op, call),
        Operation::Fault(call) => write_line(out, event, op, call),
        Operation::Phase(call) => write_line(out, event, op, call),
        Operation::Dump(call) => write_line(out, event, op, call),
        Operation::State(call) => write_line(out, event, op, call),
    }
}

/// A streaming reader of events in JSON lines.
#[derive(Debug)]
pub struct Reader<R> {
    input: R,
    line_bytes_max: usize,
    line: u64,
    buffer: Vec<u8>,
    interner: Interner,
}

impl<R: BufRead> Reader<R> {
    /// Creates a reader that accepts lines of up to [`LINE_BYTES_MAX`] bytes.
    pub fn new(input: R) -> Self {
        Self::with_line_bytes_max(input, LINE_BYTES_MAX)
    }

    fn with_line_bytes_max(input: R, line_bytes_max: usize) -> Self {
        Self { input, line_bytes_max, line: 0, buffer: Vec::new(), interner: Interner::default() }
    }

    /// Returns the next event, or `None` at the end of the input. An event without an `i` field is numbered
    /// by its line.
    ///
    /// # Errors
    /// Returns a [`ReadError`] with the line number if the line cannot be read or is not a valid event.
    pub fn next_event(&mut self) -> Result<Option<Event>, ReadError> {
        loop {
            self.line += 1;
            let line = self.line;
            self.buffer.clear();
            let mut bounded = (&mut self.input).take(self.line_bytes_max as u64 + 1);
            let read = bounded
                .read_until(b'\n', &mut self.buffer)
                .map_err(|source| ReadError::Io { line, source })?;
            if read == 0 {
                return Ok(None);
            }
            if self.buffer.trim_suffix(b"\n").len() > self.line_bytes_max {
                return Err(ReadError::LineTooLong { line, bytes_max: self.line_bytes_max });
            }
            let text = self.buffer.trim_ascii();
            if text.is_empty() || text.starts_with(b"#") {
                continue;
            }
            let mut event = parse_event(line, text)?;
            self.intern_texts(&mut event);
            return Ok(Some(event));
        }
    }

    fn intern_texts(&mut self, event: &mut Event) {
        let interner = &mut self.interner;
        interner.intern(&mut event.process);
        interner.intern(&mut event.client);
        interner.intern(&mut event.key);
        match &mut event.operation {
            Operation::Send(call) => call.args.values.iter_mut().for_each(|value| interner.intern(value)),
            Operation::Fetch(Call { result: Some(result), .. }) => {
                result.records.iter_mut().for_each(|record| interner.intern(&mut record.value));
            }
            Operation::Dump(Call { result: Some(result), .. }) => {
                result.records.iter_mut().for_each(|record| interner.intern(&mut record.value));
            }
            _ => {}
        }
    }
}

impl<R: BufRead> Iterator for Reader<R> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_event().transpose()
    }
}

fn parse_event(line: u64, text: &[u8]) -> Result<Event, ReadError> {
    let raw: LineIn<'_> =
        serde_json::from_slice(text).map_err(|source| ReadError::Malformed { line, source })?;
    let operation = parse_operation(line, &raw)?;
    let error = raw.err.unwrap_or(0);
    if raw.status == Status::Ok && error != 0 {
        return Err(ReadError::Contradiction {
            line,
            what: "status ok with an error code; use fail or info",
        });
    }
    if raw.status == Status::Ok && raw.t_ret_ns.is_none() {
        return Err(ReadError::Contradiction {
            line,
            what: "status ok without t_ret_ns; an answer has a time",
        });
    }
    if raw.t_ret_ns.is_some_and(|returned| returned < raw.t_inv_ns) {
        return Err(ReadError::Contradiction {
            line,
            what: "t_ret_ns is before t_inv_ns; use one monotonic clock",
        });
    }
    Ok(Event {
        number: raw.i.unwrap_or(line),
        invoked_ns: raw.t_inv_ns,
        returned_ns: raw.t_ret_ns,
        process: raw.process,
        client: raw.client,
        node: raw.node,
        role: raw.role,
        key: raw.key.unwrap_or_default(),
        operation,
        error,
        status: raw.status,
    })
}

fn parse_operation(line: u64, raw: &LineIn<'_>) -> Result<Operation, ReadError> {
    fn parse_call<A: DeserializeOwned, R: DeserializeOwned>(
        line: u64,
        raw: &LineIn<'_>,
    ) -> Result<Call<A, R>, ReadError> {
        let malformed = |source| ReadError::Malformed { line, source };
        let args = raw.args.map_or("{}", RawValue::get);
        let args = if args == "null" { "{}" } else { args };
        Ok(Call {
            args: serde_json::from_str(args).map_err(malformed)?,
            result: match raw.result.map(RawValue::get) {
                None | Some("null") => None,
                Some(result) => Some(serde_json::from_str(result).map_err(malformed)?),
            },
        })
    }
    Ok(match raw.op.as_ref() {
        "send" => Operation::Send(parse_call(line, raw)?),
        "fetch" => Operation::Fetch(parse_call(line, raw)?),
        "list" => Operation::List(parse_call(line, raw)?),
        "epoch_end" => Operation::EpochEnd(parse_call(line, raw)?),
        "create" => Operation::Create(parse_call(line, raw)?),
        "delete" => Operation::Delete(parse_call(line, raw)?),
        "meta" => Operation::Meta(parse_call(line, raw)?),
        "init" => Operation::Init(parse_call(line, raw)?),
        "begin" => Operation::Begin(parse_call(line, raw)?),
        "end" => Operation::End(parse_call(line, raw)?),
        "txn_offset_commit" => Operation::TxnOffsetCommit(parse_call(line, raw)?),
        "join" => Operation::Join(parse_call(line, raw)?),
        "commit" => Operation::Commit(parse_call(line, raw)?),
        "offset_fetch" => Operation::OffsetFetch(parse_call(line, raw)?),
        "assign" => Operation::Assign(parse_call(line, raw)?),
        "fault" => Operation::Fault(parse_call(line, raw)?),
        "phase" => Operation::Phase(parse_call(line, raw)?),
        "dump" => Operation::Dump(parse_call(line, raw)?),
        "state" => Operation::State(parse_call(line, raw)?),
        op => return Err(ReadError::UnknownOperation { line, op: op.to_owned() }),
    })
}

impl History {
    /// Reads a complete history.
    ///
    /// # Errors
    /// Returns a [`ReadError`] for the first line that cannot be read or is not a valid event.
    pub fn read(input: impl BufRead) -> Result<Self, ReadError> {
        Ok(Self { events: Reader::new(input).collect::<Result<_, _>>()? })
    }

    /// Writes all events as JSON lines.
    ///
    /// # Errors
    /// Returns the writer's error if writing fails.
    pub fn write(&self, out: &mut impl Write) -> std::io::Result<()> {
        self.events.iter().try_for_each(|event| write_event(out, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_line_at_length_limit_is_read_and_longer_line_is_rejected() {
        let line = r#"{"t_inv_ns":1,"op":"dump","status":"info"}"#;
        for end in ["", "\n", "\n\n"] {
            let text = format!("{line}{end}");
            let mut reader = Reader::with_line_bytes_max(text.as_bytes(), line.len());
            assert!(reader.next_event().unwrap().is_some());
            assert!(reader.next_event().unwrap().is_none());
            let mut reader = Reader::with_line_bytes_max(text.as_bytes(), line.len() - 1);
            assert!(matches!(reader.next_event(), Err(ReadError::LineTooLong { line: 1, .. })));
        }
    }
}
