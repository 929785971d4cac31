//! The standard streams of `chronik-server cluster`.

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use chronik_admin::{Console, Error, Report, Result, format};
use chronik_wire::error_code::ErrorCode;

use crate::output;
use crate::platform::stderr_supports_escape_codes;

const BAR_WIDTH: usize = 20;
const CLEAR_LINE: &str = "\r\x1b[K";

pub(super) struct Terminal {
    pub(super) json: bool,
}

impl Console for Terminal {
    fn program(&self) -> &'static str {
        "chronik-server"
    }

    fn print(&self, report: &Report) -> Result {
        let text: String = if self.json {
            report.json.iter().map(|json| format!("{json}\n")).collect()
        } else {
            report.lines.iter().map(|line| escape_controls(line) + "\n").collect()
        };
        output::write_stdout(&text).map_err(|error| {
            Error::Failed(format!("cannot write the output: {error}; redirect it to another file or device"))
        })
    }

    fn notice(&self, text: &str) -> Result {
        self.clear_progress()?;
        output::write_stderr_line(escape_controls(text));
        Ok(())
    }

    fn confirm(&self, prompt: &str) -> Result<bool> {
        if !(io::stdin().is_terminal() && io::stderr().is_terminal()) {
            // `kubectl exec` and `docker exec` have no terminal by default, although a person runs them.
            return Err(Error::Usage(
                "cannot ask for confirmation without a terminal, so nothing was changed; pass --yes"
                    .to_owned(),
            ));
        }
        let mut reply = String::new();
        let asked = write!(io::stderr(), "{} [y/N] ", escape_controls(prompt));
        let replied = asked.and_then(|()| io::stdin().read_line(&mut reply));
        Ok(replied.is_ok() && matches!(reply.trim().to_lowercase().as_str(), "y" | "yes"))
    }

    fn is_terminal(&self) -> Result<bool> {
        Ok(io::stdout().is_terminal())
    }

    fn can_show_progress(&self) -> Result<bool> {
        Ok(can_redraw())
    }

    fn show_progress(&self, done: i64, total: i64) -> Result {
        let bar = format::bar(done, total, BAR_WIDTH);
        redraw_line(&format!("copying {bar} {} of {}", format::size(done), format::size(total)));
        Ok(())
    }

    fn clear_progress(&self) -> Result {
        redraw_line("");
        Ok(())
    }

    fn sleep(&self, duration: Duration) -> Result {
        std::thread::sleep(duration);
        Ok(())
    }

    fn explain(&self, error: Error) -> Result<String> {
        // ACLs apply only if a single node is reached through its Kafka listener.
        let denials = [ErrorCode::CLUSTER_AUTHORIZATION_FAILED, ErrorCode::TOPIC_AUTHORIZATION_FAILED];
        Ok(match &error {
            Error::Kafka { code, .. } if denials.contains(code) => {
                format!("{error}; start the node with --raft-addr, through which the command needs no ACLs")
            }
            _ => error.to_string(),
        })
    }
}

fn can_redraw() -> bool {
    stderr_supports_escape_codes() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

fn redraw_line(text: &str) {
    if can_redraw() {
        // The command continues without its progress output.
        let _ = write!(io::stderr(), "{CLEAR_LINE}{text}");
    }
}

/// Escapes control characters, so that names and values from the cluster cannot inject escape sequences.
fn escape_controls(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if character.is_control() {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}
