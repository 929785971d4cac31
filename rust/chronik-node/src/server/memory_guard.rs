//! Measures the memory of the server's process, so that memory which no estimate covers slows clients down instead of
//! getting the process killed.

use std::sync::Arc;
use std::time::Duration;

use chronik_broker::BrokerConfig;

use crate::system::memory::resident_bytes;
use crate::{limits, platform};

/// Squeezes the node's memory budget while the process is close to its limit.
pub(super) async fn run(config: Arc<BrokerConfig>) {
    let (memory, limit_bytes) = (&config.memory, config.memory.limit_bytes());
    let threshold_bytes = limit_bytes - limit_bytes / limits::MEMORY_MARGIN_DIVISOR;
    while let Some(mut used_bytes) = resident_bytes() {
        if used_bytes >= threshold_bytes {
            memory.set_squeezed(true);
            // Much of it may be free memory that the allocator keeps.
            let _ = tokio::task::spawn_blocking(platform::return_free_memory).await;
            used_bytes = resident_bytes().unwrap_or(used_bytes);
        }
        memory.set_squeezed(used_bytes >= threshold_bytes);
        let pause_ms = if memory.is_squeezed() {
            config.reached_limits.record(
                "process_memory",
                format_args!(
                    "the node uses {} of its {} MiB of memory, so it slows clients down and limits new connections; \
                     raise --memory-limit",
                    used_bytes >> 20,
                    limit_bytes >> 20
                ),
            );
            limits::MEMORY_SQUEEZE_MS
        } else {
            ((threshold_bytes - used_bytes) / limits::MEMORY_GROWTH_BYTES_PER_MS) as u64
        };
        let pause_ms = pause_ms.clamp(limits::MEMORY_CHECK_INTERVAL_MS_MIN, limits::MEMORY_CHECK_INTERVAL_MS);
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
    }
}
