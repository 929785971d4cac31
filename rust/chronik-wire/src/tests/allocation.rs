//! Installs the counting allocator for this crate's tests, and tests it.

use crate::testing::allocation::{CountingAllocator, peak_bytes};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

#[test]
fn peak_bytes_accounts_for_allocations_and_frees() {
    let peak = peak_bytes(|| {
        drop(Vec::<u8>::with_capacity(100_000));
        drop(Vec::<u8>::with_capacity(50_000));
    });
    assert!((100_000..101_000).contains(&peak), "{peak}");
}
