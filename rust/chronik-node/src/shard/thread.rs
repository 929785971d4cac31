//! Starts and stops the thread and the async runtime of a shard.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, LocalOptions, LocalRuntime};
use tokio::sync::oneshot;

use super::{Shard, ShardConfig};
use crate::limits;
use crate::telemetry::turns;

/// A handle to a shard's thread, held by the thread that started it.
pub(crate) struct ShardThread {
    stop: Option<oneshot::Sender<()>>,
    exited: Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

impl ShardThread {
    /// Starts shard `index` on a thread named `chronik-{name}-{index}`, and waits until its runtime has been
    /// built.
    pub(crate) fn start(index: usize, name: &str, config: ShardConfig) -> io::Result<ShardThread> {
        let (stop, stopped) = oneshot::channel();
        let (startup_sender, startup_result) = sync_channel(1);
        let (exit_sender, exited) = sync_channel(1);
        let work = move || run(index, config, stopped, &startup_sender, &exit_sender);
        let thread = std::thread::Builder::new().name(format!("chronik-{name}-{index}")).spawn(work)?;
        startup_result
            .recv()
            .unwrap_or_else(|_| Err(io::Error::other("the shard thread exited during startup")))?;
        Ok(ShardThread { stop: Some(stop), exited, thread: Some(thread) })
    }

    /// Stops the shards and their nodes concurrently. Returns false if some are still running after `limit`, and
    /// detaches their threads.
    pub(crate) fn stop_all(mut threads: Vec<ShardThread>, limit: Duration) -> bool {
        threads.iter_mut().for_each(ShardThread::begin_stop);
        let deadline = Instant::now() + limit;
        let mut all_stopped = true;
        for mut thread in threads {
            all_stopped &= thread.join(deadline.saturating_duration_since(Instant::now()));
        }
        all_stopped
    }

    fn join(&mut self, limit: Duration) -> bool {
        let Some(thread) = self.thread.take() else { return true };
        // A disconnect means that the sender has been dropped, so the thread is about to exit and can be
        // joined.
        if let Err(std::sync::mpsc::RecvTimeoutError::Timeout) = self.exited.recv_timeout(limit) {
            return false;
        }
        // The panic hook has already reported any panic of the shard.
        let _ = thread.join();
        true
    }

    /// Signals the shard to stop, without waiting for it.
    fn begin_stop(&mut self) {
        if let Some(stop) = self.stop.take() {
            // The send fails only if the shard has already stopped.
            let _ = stop.send(());
        }
    }
}

fn run(
    index: usize,
    config: ShardConfig,
    stopped: oneshot::Receiver<()>,
    startup_sender: &SyncSender<io::Result<()>>,
    exit_sender: &SyncSender<()>,
) {
    let _timers = crate::platform::PreciseTimers::request();
    let port = Arc::clone(&config.ports[index]);
    let woken = Arc::clone(&port);
    turns::measure_thread(Arc::clone(&port.longest_turn), Box::new(move || woken.wake()));
    let runtime = Builder::new_current_thread()
        .enable_all()
        .on_thread_park(turns::end_stretch)
        .max_blocking_threads(limits::BLOCKING_THREADS_MAX)
        .build_local(LocalOptions::default());
    match runtime {
        Err(error) => {
            // `ShardThread::start` is waiting for this result.
            let _ = startup_sender.send(Err(error));
        }
        Ok(runtime) => {
            let _ = startup_sender.send(Ok(()));
            run_until_stopped(&runtime, index, config, stopped);
        }
    }
    port.close();
    // The receiver may be gone if the owner has stopped waiting.
    let _ = exit_sender.send(());
}

/// Runs the shard until it is stopped.
///
/// The event loop is spawned as an ordinary task instead of being the runtime's main future. It is therefore
/// scheduled after the connections that became ready before it, and waking it from this thread needs no
/// system call.
fn run_until_stopped(
    runtime: &LocalRuntime,
    index: usize,
    config: ShardConfig,
    stopped: oneshot::Receiver<()>,
) {
    runtime.block_on(async {
        let shard = Shard::new(index, config);
        let mut event_loop = tokio::task::spawn_local(std::rc::Rc::clone(&shard).run());
        tokio::select! {
            // A dropped sender also means stop, because the owner is gone.
            _ = stopped => {}
            // A shard cannot work without its event loop. Stop it, so that callers get an error instead of
            // waiting indefinitely.
            ended = &mut event_loop => tracing::error!(
                shard = index,
                ?ended,
                "the event loop of a shard has exited; its nodes have stopped"
            ),
        }
        for hosted in shard.hosted_nodes() {
            shard.stop_node(hosted.node).await;
        }
        event_loop.abort();
    });
}
