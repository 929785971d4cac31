//! Many small produces on files with fsync, beside what one fdatasync after the other would allow.

use std::fs;

use super::limits::{is_memory_file_system, syncs_per_s};
use super::{Settings, median, ratios, show_ratio};
use crate::child::Server;
use crate::client::Client;
use crate::error::BenchError;
use crate::machine::{CpuClock, CpuUse};
use crate::pump::{Lane, closed_loop};
use crate::report::{Row, TargetStatus};
use crate::requests::{ProduceFrame, batch};
use crate::topics;

const CONNECTIONS: usize = 64;
const REQUESTS_PER_ROUND: u64 = 20_000;
const TARGET: f64 = 10.0;

/// The row, and beside it what the same load reaches without a disk.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let directory = settings.data_dir.join(format!("fsync-{}", std::process::id()));
    fs::create_dir_all(&directory).map_err(BenchError::io(format!("creating {}", directory.display())))?;
    let rows = measure(settings, &directory);
    // Leaves nothing behind, also after a failure.
    let _ = fs::remove_dir_all(&directory);
    rows
}

fn measure(settings: &Settings, directory: &std::path::Path) -> Result<Vec<Row>, BenchError> {
    let path = directory.join("cluster").display().to_string();
    let mut loads = [
        Load::on(
            "files, fsync, RF 3",
            settings.serve(&["cluster", "--storage", "fsync", "--data-dir", &path])?,
        )?,
        Load::on("memory, RF 3", settings.serve(&["cluster"])?)?,
        Load::on("null broker", settings.serve(&["null"])?)?,
    ];
    let mut syncs = Vec::new();
    for _ in 0..settings.rounds {
        syncs.push(syncs_per_s(directory)?);
        loads.iter_mut().try_for_each(Load::round)?;
    }
    let [on_files, in_memory, null] = &loads;
    let mut row = on_files.row(&syncs, Some(TARGET))?;
    if is_memory_file_system(directory) {
        row.marks.push("no disk");
    }
    Ok(vec![row, in_memory.row(&syncs, None)?, null.row(&syncs, None)?])
}

/// The connections to one server, and what their rounds came to.
struct Load {
    name: &'static str,
    server: Server,
    lanes: Vec<Lane>,
    acks_per_s: Vec<f64>,
    cpu: Vec<CpuUse>,
}

impl Load {
    fn on(name: &'static str, server: Server) -> Result<Load, BenchError> {
        let placement = topics::create(&mut Client::connect(server.address()?)?, "fsync", 1, 3, &[])?;
        let leader = placement.leader(0)?;
        let frame = ProduceFrame::new(&Client::connect(leader)?, "fsync", 0, -1, &batch(1, 100)?)?;
        let lanes = vec![Lane { address: leader.to_owned(), frame }; CONNECTIONS];
        closed_loop(lanes.clone(), 1, REQUESTS_PER_ROUND / 4)?;
        Ok(Load { name, server, lanes, acks_per_s: Vec::new(), cpu: Vec::new() })
    }

    fn round(&mut self) -> Result<(), BenchError> {
        let clock = CpuClock::read(Some(self.server.pid()));
        self.acks_per_s.push(closed_loop(self.lanes.clone(), 1, REQUESTS_PER_ROUND)?.acks_per_s());
        self.cpu.push(clock.used());
        Ok(())
    }

    fn row(&self, syncs_per_s: &[f64], target: Option<f64>) -> Result<Row, BenchError> {
        let ratio = ratios(self.acks_per_s.iter().copied().zip(syncs_per_s.iter().copied()))?;
        let cpu = CpuUse::mean(&self.cpu);
        Ok(Row {
            what: format!("{}, {CONNECTIONS} connections of 100 B", self.name),
            reached: format!("{:.0} acks/s", median(self.acks_per_s.iter().copied())?),
            limit: format!("fdatasync {:.0}/s", median(syncs_per_s.iter().copied())?),
            ratio: show_ratio(ratio),
            target: target.map_or_else(String::new, |target| format!("≥ {target}")),
            status: target.map_or(TargetStatus::None, |target| TargetStatus::of(ratio.median >= target)),
            cpu: cpu.shares(),
            marks: cpu.marks(),
        })
    }
}
