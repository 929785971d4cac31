//! The `chronik-server` binary. All logic is in the library, so that the Python console script can run it
//! too.

#[cfg(target_env = "musl")]
mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(target_env = "musl")]
    allocator::return_free_memory_periodically();
    let code = chronik_server::run(std::env::args_os());
    // All exit codes of `run` fit in a `u8`. Treat any other value as a failure.
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}
