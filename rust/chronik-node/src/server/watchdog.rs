//! The thread that notices a disk stall which blocks the shards themselves.
//!
//! Shards write to the logs directly, so a write that hangs stops a shard, including its own checks of the disk. This
//! thread keeps a call to each shard in flight, which the disk monitor watches like a sync.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Weak};

use chronik_replica::{DiskMonitor, DiskWork};

use crate::limits;
use crate::shard::{ShardEvent, ShardPort};
use crate::system::clock::Clock;
use crate::telemetry::logs::{LogScope, NodeLog};

/// A handle to the thread, which ends when this is dropped.
pub(super) struct Watchdog {
    _keep_running: Sender<()>,
}

impl Watchdog {
    pub(super) fn start(
        monitor: Arc<DiskMonitor>,
        ports: Arc<[Arc<ShardPort>]>,
        clock: Clock,
        log: Arc<NodeLog>,
    ) -> std::io::Result<Watchdog> {
        let (_keep_running, stopped) = channel();
        std::thread::Builder::new().name("chronik-watchdog".to_owned()).spawn(move || {
            let _scope = LogScope::enter(&log);
            let mut calls: Vec<_> = ports.iter().map(|_| Weak::new()).collect();
            while stopped.recv_timeout(limits::WATCHDOG_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                for (port, call) in ports.iter().zip(&mut calls).filter(|(_, call)| call.strong_count() == 0)
                {
                    let wait = Arc::new(monitor.watch(DiskWork::Shard));
                    *call = Arc::downgrade(&wait);
                    port.send(ShardEvent::Run(Box::new(move |_| drop(wait))));
                }
                monitor.sample(clock.now_ms());
            }
        })?;
        Ok(Watchdog { _keep_running })
    }
}
