//! Drives a client connection of `chronik_transport` with tokio's timers, and counts its traffic.

use std::future::Future;
use std::io::ErrorKind;
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use chronik_transport::connection::{
    self, DisconnectReason, Driver, PerConnectionLimits, RequestBudget, Service,
};
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};

use crate::telemetry::stats::IoCounters;

/// Serves one connection until it ends, and returns the reason.
pub(crate) async fn serve<T: AsyncRead + AsyncWrite + Unpin>(
    stream: (T, fn(&T) -> bool),
    service: impl Service,
    counters: Arc<IoCounters>,
    budget: Rc<RequestBudget>,
    connection_limits: PerConnectionLimits,
) -> DisconnectReason {
    let opened_at = Instant::now();
    let timer = pin!(tokio::time::sleep_until(opened_at + connection_limits.idle_timeout));
    let driver = TokioDriver { opened_at, timer, counters: &counters };
    let reason = connection::serve(stream, service, driver, budget, connection_limits).await;
    if matches!(reason, DisconnectReason::Frame(_)) {
        counters.frames_refused.add(1);
    }
    reason
}

/// Whether the socket has nothing to read at this moment, not even the end of its stream.
pub(crate) fn is_open_and_empty(socket: &TcpStream) -> bool {
    SockRef::from(socket)
        .peek(&mut [MaybeUninit::uninit()])
        .is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

struct TokioDriver<'a> {
    opened_at: Instant,
    timer: Pin<&'a mut Sleep>,
    counters: &'a IoCounters,
}

impl Driver for TokioDriver<'_> {
    fn now(&self) -> Duration {
        self.opened_at.elapsed()
    }

    /// Resets the timer only when it has fired or would fire too late, so a busy connection rarely updates it.
    fn wake_by(&mut self, due: Duration, context: &mut Context<'_>) {
        let due = self.opened_at + due;
        if self.timer.deadline() > due || self.timer.is_elapsed() {
            self.timer.as_mut().reset(due);
        }
        if self.timer.as_mut().poll(context).is_ready() {
            context.waker().wake_by_ref();
        }
    }

    fn yield_now(&mut self, context: &mut Context<'_>) {
        // This wakes the task after the shard has polled its other sockets.
        let _ = pin!(tokio::task::yield_now()).poll(context);
    }

    fn on_read(&mut self, bytes: usize) {
        self.counters.bytes_in.add(bytes as u64);
    }

    fn on_written(&mut self, bytes: usize) {
        self.counters.bytes_out.add(bytes as u64);
    }
}

#[cfg(test)]
mod tests;
