//! Lets a wait end when this node's disk stalls, after which the node applies no entries.

use chronik_replica::DiskMonitor;

use crate::limits;
use crate::state::runtime::Runtime;

/// Completes when the disk is found stalled. The first check is delayed, so that work which needs no disk can finish.
pub(crate) async fn await_disk_stall(disk: &DiskMonitor, runtime: &dyn Runtime) {
    loop {
        runtime.sleep_until(runtime.now_ms() + limits::DISK_STALL_CHECK_MS).await;
        if disk.disabling_stall().is_some() {
            return;
        }
    }
}
