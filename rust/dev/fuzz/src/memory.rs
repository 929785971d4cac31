//! Measures the peak memory use of a closure and asserts limits on it.

use chronik_wire::limits::DECODE_BYTES_FLOOR;
use chronik_wire::testing::allocation::{self, CountingAllocator};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// The maximum number of bytes that decoding may allocate per byte of input.
const BYTES_PER_INPUT_BYTE: usize = 16;

/// A fixed allowance for errors and small tables, independent of the input size.
const SLACK_BYTES: usize = 4 * 1024;

/// Runs `work` and returns the peak number of bytes that it had allocated at one time on this thread.
pub fn peak_bytes(work: impl FnOnce()) -> usize {
    allocation::peak_bytes(work)
}

/// Runs `work`, which decodes `input_bytes` bytes of untrusted input, and returns its result. `label` names
/// the work in the panic message.
///
/// # Panics
/// If `work` uses more memory than 16 times the input size plus a constant.
pub(crate) fn with_decode_memory_limit<T>(label: &str, input_bytes: usize, work: impl FnOnce() -> T) -> T {
    let allowed = BYTES_PER_INPUT_BYTE * input_bytes + DECODE_BYTES_FLOOR + SLACK_BYTES;
    with_memory_limit(label, allowed, work)
}

/// Runs `work` and returns its result. `label` names the work in the panic message.
///
/// # Panics
/// If `work` uses more than `allowed` bytes of memory.
pub(crate) fn with_memory_limit<T>(label: &str, allowed: usize, work: impl FnOnce() -> T) -> T {
    let mut result = None;
    let peak = peak_bytes(|| result = Some(work()));
    assert!(peak <= allowed, "{label} took {peak} bytes of memory, {allowed} are allowed");
    result.expect("the work has just run")
}
