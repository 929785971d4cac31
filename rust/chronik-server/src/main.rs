//! The `chronik-server` binary. All logic is in the library, so that the Python console script can run it
//! too.

use std::process::ExitCode;

/// musl's allocator returns the memory of every large batch to the kernel and then requests it again, which
/// costs more than the rest of the produce path.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let code = chronik_server::run(std::env::args_os());
    // All exit codes of `run` fit in a `u8`. Treat any other value as a failure.
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}
