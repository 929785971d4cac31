//! Compares the rate of small produce requests on disk with fsync to the rate of sequential `fdatasync`
//! calls.

use std::fs;

use super::limits::{is_memory_file_system, measure_syncs_per_s};
use super::{Settings, format_ratio, median, summarize_ratios};
use crate::child::ChildServer;
use crate::client::Client;
use crate::concurrent_load::{ConnectionSpec, run_closed_loop};
use crate::error::BenchError;
use crate::machine::{CpuClock, CpuUsage};
use crate::report::{Row, TargetStatus};
use crate::requests::{ProduceFrame, build_batch};
use crate::topics;

const CONNECTIONS: usize = 64;
const REQUESTS_PER_ROUND: u64 = 20_000;
const RATIO_MIN: f64 = 10.0;

/// Reports the rate on disk and, for comparison, the rates of the same load on an in-memory cluster and on
/// the null broker.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let directory = settings.data_dir.join(format!("fsync-{}", std::process::id()));
    fs::create_dir_all(&directory).map_err(BenchError::io(format!("creating {}", directory.display())))?;
    let rows = measure(settings, &directory);
    // Remove the files even if the measurement failed.
    let _ = fs::remove_dir_all(&directory);
    rows
}

fn measure(settings: &Settings, directory: &std::path::Path) -> Result<Vec<Row>, BenchError> {
    let path = directory.join("cluster").display().to_string();
    let mut loads = [
        ServerLoad::prepare(
            "files, fsync, RF 3",
            settings.start_server(&["cluster", "--storage", "fsync", "--data-dir", &path])?,
        )?,
        ServerLoad::prepare("memory, RF 3", settings.start_server(&["cluster"])?)?,
        ServerLoad::prepare("null broker", settings.start_server(&["null"])?)?,
    ];
    let mut syncs = Vec::new();
    for _ in 0..settings.rounds {
        syncs.push(measure_syncs_per_s(directory)?);
        loads.iter_mut().try_for_each(ServerLoad::run_round)?;
    }
    let [on_files, in_memory, null] = &loads;
    let mut row = on_files.to_row(&syncs, Some(RATIO_MIN))?;
    if is_memory_file_system(directory) {
        row.marks.push("no disk");
    }
    Ok(vec![row, in_memory.to_row(&syncs, None)?, null.to_row(&syncs, None)?])
}

/// The load on one server, and the results of its rounds.
struct ServerLoad {
    name: &'static str,
    server: ChildServer,
    connections: Vec<ConnectionSpec>,
    acks_per_s: Vec<f64>,
    cpu: Vec<CpuUsage>,
}

impl ServerLoad {
    fn prepare(name: &'static str, server: ChildServer) -> Result<ServerLoad, BenchError> {
        let replicas = topics::create(&mut Client::connect(server.address()?)?, "fsync", 1, 3, &[])?;
        let leader = replicas.leader(0)?;
        let frame = ProduceFrame::new(&Client::connect(leader)?, "fsync", 0, -1, &build_batch(1, 100)?)?;
        let connections = vec![ConnectionSpec { address: leader.to_owned(), frame }; CONNECTIONS];
        run_closed_loop(connections.clone(), 1, REQUESTS_PER_ROUND / 4)?;
        Ok(ServerLoad { name, server, connections, acks_per_s: Vec::new(), cpu: Vec::new() })
    }

    fn run_round(&mut self) -> Result<(), BenchError> {
        let clock = CpuClock::read(Some(self.server.pid()));
        self.acks_per_s.push(run_closed_loop(self.connections.clone(), 1, REQUESTS_PER_ROUND)?.acks_per_s());
        self.cpu.push(clock.usage());
        Ok(())
    }

    fn to_row(&self, syncs_per_s: &[f64], target: Option<f64>) -> Result<Row, BenchError> {
        let ratio = summarize_ratios(self.acks_per_s.iter().copied().zip(syncs_per_s.iter().copied()))?;
        let cpu = CpuUsage::mean(&self.cpu);
        Ok(Row {
            title: format!("{}, {CONNECTIONS} connections of 100 B", self.name),
            measured: format!("{:.0} acks/s", median(self.acks_per_s.iter().copied())?),
            baseline: format!("fdatasync {:.0}/s", median(syncs_per_s.iter().copied())?),
            ratio: format_ratio(ratio),
            target: target.map_or_else(String::new, |target| format!("≥ {target}")),
            status: target
                .map_or(TargetStatus::None, |target| TargetStatus::from_met(ratio.median >= target)),
            cpu: cpu.format_cores(),
            marks: cpu.reliability_warnings(),
        })
    }
}
