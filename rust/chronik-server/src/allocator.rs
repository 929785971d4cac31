//! The memory allocator of the static binary.

use std::thread;
use std::time::Duration;

/// The interval between two checks for free memory. It equals the time for which mimalloc keeps such memory.
const PURGE_INTERVAL: Duration = Duration::from_secs(1);

/// musl's allocator returns the memory of every large batch to the kernel and then requests it again, which
/// costs more than the rest of the produce path.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Starts a thread that returns free memory to the operating system. By itself, mimalloc does that only
/// when a thread allocates or exits, so an idle server would return the memory of its last load late.
pub(crate) fn return_free_memory_periodically() {
    let purge = || {
        loop {
            thread::sleep(PURGE_INTERVAL);
            // `collect` does nothing on a thread that has never allocated.
            drop(std::hint::black_box(Box::new(0_u8)));
            mimalloc::collect(false);
        }
    };
    // The server also works without this thread, and reports the error if it cannot start its own threads.
    let _ = thread::Builder::new().name("chronik-purge".to_owned()).spawn(purge);
}
