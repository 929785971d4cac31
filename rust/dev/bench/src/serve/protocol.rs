//! The child's side of the line protocol of [`crate::child`].

use std::io::{BufRead, Write};

use crate::child::READY;

/// Prints the `ready` line that the parent waits for, with the `name=value` pairs in `values`.
pub(super) fn announce_ready(values: &str) {
    println!("{READY} {values}");
    let _ = std::io::stdout().flush();
}

/// Responds to each line of standard input. Returns when the parent closes it to stop the server.
pub(super) fn serve_commands(mut respond: impl FnMut(&str) -> String) {
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        println!("{}", respond(&line));
        let _ = std::io::stdout().flush();
    }
}
