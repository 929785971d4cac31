//! Measures the CPU usage of the load generator, the server and all other processes, reads memory usage, and
//! pins threads to cores.

use std::fs;
use std::time::{Duration, Instant};

use rustix::param::clock_ticks_per_second;
use rustix::thread::{CpuSet, sched_setaffinity};

use crate::error::BenchError;

/// A result is marked `busy` if other processes use more than this fraction of the machine's cores.
const BUSY_SHARE: f64 = 0.05;
/// A result is marked `client-bound` if the load generator uses more than this many cores.
const CLIENT_BOUND_CORES: f64 = 0.9;

/// A reading of the CPU time used so far by this process, by the server process, and by the whole machine.
#[derive(Debug, Clone, Copy)]
pub struct CpuClock {
    at: Instant,
    own: Duration,
    server: Duration,
    machine: Duration,
    server_pid: Option<u32>,
}

/// The average CPU usage between two readings, in cores.
#[derive(Debug, Clone, Copy, Default)]
pub struct CpuUsage {
    /// Usage of the load generator.
    pub client_cores: f64,
    /// Usage of the server process.
    pub server_cores: f64,
    /// Usage of everything else on the machine.
    pub other_cores: f64,
    /// The number of cores that the machine has.
    pub cores: f64,
}

impl CpuClock {
    /// Takes a reading. `server_pid` is the process whose CPU time counts as the server's.
    pub fn read(server_pid: Option<u32>) -> CpuClock {
        CpuClock {
            at: Instant::now(),
            own: process_cpu_time("self"),
            server: server_pid.map_or(Duration::ZERO, |pid| process_cpu_time(&pid.to_string())),
            machine: machine_cpu_time(),
            server_pid,
        }
    }

    /// Returns the CPU time that the server has used since this reading.
    pub fn server_cpu_time(&self) -> Duration {
        CpuClock::read(self.server_pid).server.saturating_sub(self.server)
    }

    /// Returns the average CPU usage since this reading.
    pub fn usage(&self) -> CpuUsage {
        let now = CpuClock::read(self.server_pid);
        let elapsed = now.at.duration_since(self.at).as_secs_f64().max(1e-9);
        let cores = |before: Duration, after: Duration| after.saturating_sub(before).as_secs_f64() / elapsed;
        let (client, server) = (cores(self.own, now.own), cores(self.server, now.server));
        let machine = cores(self.machine, now.machine);
        CpuUsage {
            client_cores: client,
            server_cores: server,
            other_cores: (machine - client - server).max(0.0),
            cores: machine_cores() as f64,
        }
    }
}

impl CpuUsage {
    /// Formats the usage for the report as `generator/server`, in cores.
    pub fn format_cores(&self) -> String {
        format!("{:.2}/{:.2}", self.client_cores, self.server_cores)
    }

    /// Returns the mean of several rounds.
    pub fn mean(rounds: &[CpuUsage]) -> CpuUsage {
        let count = rounds.len().max(1) as f64;
        let mean = |value: fn(&CpuUsage) -> f64| rounds.iter().map(value).sum::<f64>() / count;
        CpuUsage {
            client_cores: mean(|round| round.client_cores),
            server_cores: mean(|round| round.server_cores),
            other_cores: mean(|round| round.other_cores),
            cores: mean(|round| round.cores),
        }
    }

    /// Returns the marks for a result: `busy` if other processes used too much CPU, and `client-bound` if the
    /// load generator was the bottleneck.
    pub fn reliability_warnings(&self) -> Vec<&'static str> {
        let mut marks = Vec::new();
        if self.other_cores > BUSY_SHARE * self.cores {
            marks.push("busy");
        }
        if self.client_cores > CLIENT_BOUND_CORES {
            marks.push("client-bound");
        }
        marks
    }
}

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

/// Allows the current thread to run on every core again.
pub fn unpin_thread() -> Result<(), BenchError> {
    let mut set = CpuSet::new();
    (0..machine_cores()).for_each(|core| set.set(core));
    sched_setaffinity(None, &set).map_err(|error| BenchError::io("binding to all cores")(error.into()))
}

/// Returns the CPU's model name from `/proc/cpuinfo`.
pub fn cpu_model() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let line = info.lines().find_map(|line| line.strip_prefix("model name"));
    line.map_or("unknown CPU", |line| line.trim_start_matches([' ', '\t', ':'])).to_owned()
}

/// Returns the user and system time of a process, including its exited threads. Without `/proc` it returns
/// zero, so no benchmark result is marked as unreliable.
fn process_cpu_time(pid: &str) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // The command name may contain any character, so count the fields after its closing parenthesis.
    let fields: Vec<&str> = stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace().collect();
    let ticks = |index: usize| fields.get(index).and_then(|ticks| ticks.parse::<u64>().ok()).unwrap_or(0);
    ticks_to_duration(ticks(11) + ticks(12))
}

/// Returns the non-idle time of all cores, summed.
fn machine_cpu_time() -> Duration {
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let line = stat.lines().next().unwrap_or_default();
    let fields: Vec<u64> = line.split_whitespace().skip(1).filter_map(|ticks| ticks.parse().ok()).collect();
    // The fields are user, nice, system, idle, iowait, irq, softirq and steal. Skip idle and iowait, and the
    // guest times that follow, which user and nice already include.
    let busy =
        fields.iter().enumerate().filter(|(index, _)| matches!(index, 0..=2 | 5..=7)).map(|(_, ticks)| ticks);
    ticks_to_duration(busy.sum())
}

fn ticks_to_duration(ticks: u64) -> Duration {
    Duration::from_secs_f64(ticks as f64 / clock_ticks_per_second() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_cpu_time_counts_as_client_usage() {
        let clock = CpuClock::read(None);
        let start = Instant::now();
        let mut number: u64 = 1;
        while start.elapsed() < Duration::from_millis(200) {
            number = std::hint::black_box(number.wrapping_mul(31));
        }
        let usage = clock.usage();
        assert!(usage.client_cores > 0.2, "{usage:?}");
    }

    #[test]
    fn marks_are_set_above_their_thresholds() {
        let quiet = CpuUsage { client_cores: 0.5, server_cores: 1.0, other_cores: 0.05, cores: 2.0 };
        assert!(quiet.reliability_warnings().is_empty());
        let busy = CpuUsage { client_cores: 0.95, other_cores: 0.2, ..quiet };
        assert_eq!(busy.reliability_warnings(), ["busy", "client-bound"]);
    }

    #[test]
    fn resident_bytes_reports_this_process() {
        assert!(resident_bytes(std::process::id()).unwrap() > 100 << 10);
    }
}
