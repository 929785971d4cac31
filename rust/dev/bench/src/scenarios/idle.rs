//! Measures clusters with many idle partitions: the time to create them, their CPU usage, and their memory
//! beyond that of an empty process.

use std::time::{Duration, Instant};

use super::Settings;
use crate::client::Client;
use crate::error::BenchError;
use crate::machine::{CpuClock, resident_bytes};
use crate::report::{Row, TargetStatus};
use crate::topics;

/// The time allowed for the Raft groups to hibernate after their elections.
const SETTLE_TIME: Duration = Duration::from_secs(4);
/// CPU time is counted in ticks of 10 ms, so five seconds give a resolution of 0.2 % of a core.
const MEASURE_TIME: Duration = Duration::from_secs(5);

/// A partition count and its targets.
struct IdleCase {
    partitions: i32,
    create_s_max: Option<f64>,
    cpu_share_max: f64,
    memory_mib_max: Option<f64>,
}

const THOUSAND: IdleCase =
    IdleCase { partitions: 1_000, create_s_max: None, cpu_share_max: 0.02, memory_mib_max: Some(60.0) };
const TEN_THOUSAND: IdleCase =
    IdleCase { partitions: 10_000, create_s_max: Some(10.0), cpu_share_max: 0.05, memory_mib_max: None };

/// Measures 1,000 idle partitions.
pub fn run_thousand(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    run(settings, &THOUSAND)
}

/// Measures 10,000 idle partitions.
pub fn run_ten_thousand(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    run(settings, &TEN_THOUSAND)
}

fn run(settings: &Settings, case: &IdleCase) -> Result<Vec<Row>, BenchError> {
    let empty = settings.start_server(&["idle"])?;
    let server = settings.start_server(&["cluster"])?;
    let mut admin = Client::connect(server.address()?)?;
    let clock = CpuClock::read(Some(server.pid()));
    let begin = Instant::now();
    topics::create(&mut admin, "idle", case.partitions, 3, &[])?;
    let created_s = begin.elapsed().as_secs_f64();
    let create_cpu = clock.usage();
    drop(admin);
    std::thread::sleep(SETTLE_TIME);
    let clock = CpuClock::read(Some(server.pid()));
    std::thread::sleep(MEASURE_TIME);
    let idle_cpu = clock.usage();
    let extra_bytes = resident_bytes(server.pid())?.saturating_sub(resident_bytes(empty.pid())?);
    let extra_mib = extra_bytes as f64 / f64::from(1 << 20);
    let partitions = case.partitions;
    let row = |title: &str, measured: String, target: Option<String>, is_met: bool| Row {
        status: if target.is_some() { TargetStatus::from_met(is_met) } else { TargetStatus::None },
        target: target.unwrap_or_default(),
        marks: idle_cpu.reliability_warnings(),
        ..Row::new(title, measured)
    };
    Ok(vec![
        Row {
            marks: create_cpu.reliability_warnings(),
            cpu: create_cpu.format_cores(),
            ..row(
                &format!("create {partitions} partitions x 3, all leaders known"),
                format!("{:.0} ms", created_s * 1e3),
                case.create_s_max.map(|limit| format!("≤ {limit} s")),
                case.create_s_max.is_none_or(|limit| created_s <= limit),
            )
        },
        row(
            &format!("idle, 3 nodes, {partitions} partitions RF 3, CPU"),
            format!("{:.2} % of a core", idle_cpu.server_cores * 100.0),
            Some(format!("≤ {:.0} %", case.cpu_share_max * 100.0)),
            idle_cpu.server_cores <= case.cpu_share_max,
        ),
        row(
            &format!("idle, 3 nodes, {partitions} partitions RF 3, memory above an empty process"),
            format!(
                "{extra_mib:.1} MiB, {:.1} KiB per replica",
                extra_mib * 1024.0 / f64::from(partitions * 3)
            ),
            case.memory_mib_max.map(|limit| format!("≤ {limit} MiB")),
            case.memory_mib_max.is_none_or(|limit| extra_mib <= limit),
        ),
    ])
}
