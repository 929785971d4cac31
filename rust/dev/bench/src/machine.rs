//! Reads the CPU time and the memory usage of a process, and pins threads to cores.

use std::fs;

use rustix::param::clock_ticks_per_second;
use rustix::thread::{CpuSet, sched_setaffinity};

use crate::error::BenchError;

/// Returns the number of cores of the machine, regardless of this process's CPU affinity.
pub fn machine_cores() -> usize {
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let counted = stat.lines().filter(|line| line.starts_with("cpu") && !line.starts_with("cpu ")).count();
    if counted > 0 { counted } else { std::thread::available_parallelism().map_or(1, usize::from) }
}

/// Returns the resident memory of a process, in bytes.
pub fn resident_bytes(pid: u32) -> Result<u64, BenchError> {
    let path = format!("/proc/{pid}/status");
    let status = fs::read_to_string(&path).map_err(BenchError::io(format!("reading {path}")))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next()).and_then(|kib| kib.parse::<u64>().ok());
    kib.map(|kib| kib * 1024).ok_or_else(|| BenchError::Unexpected(format!("{path} has no VmRSS")))
}

/// Pins the current thread, and the threads that it starts later, to one core.
pub fn pin_thread_to_core(core: usize) -> Result<(), BenchError> {
    let mut set = CpuSet::new();
    set.set(core);
    sched_setaffinity(None, &set)
        .map_err(|error| BenchError::io(format!("pinning to core {core}"))(error.into()))
}

/// Returns the user and system time of a process, including its exited threads.
pub fn cpu_seconds(pid: u32) -> Result<f64, BenchError> {
    let path = format!("/proc/{pid}/stat");
    let stat = fs::read_to_string(&path).map_err(BenchError::io(format!("reading {path}")))?;
    // The command name may contain any character, so count the fields after its closing parenthesis.
    let fields: Vec<&str> = stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace().collect();
    let ticks = |index: usize| fields.get(index).and_then(|ticks| ticks.parse::<u64>().ok()).unwrap_or(0);
    Ok((ticks(11) + ticks(12)) as f64 / clock_ticks_per_second() as f64)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    #[test]
    fn cpu_time_of_a_busy_process_grows() {
        let used = || cpu_seconds(std::process::id()).unwrap();
        let (before, start) = (used(), Instant::now());
        while used() <= before {
            assert!(start.elapsed() < TIMEOUT);
        }
    }

    #[test]
    fn resident_bytes_reports_this_process() {
        assert!(resident_bytes(std::process::id()).unwrap() > 100 << 10);
    }
}
