//! Resets the connections to the reserved port of a node that is down, on systems that would otherwise leave
//! the client waiting.

use std::io;
use std::sync::mpsc::sync_channel;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use socket2::{SockRef, Socket};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::limits;

/// A thread that accepts and resets every connection. Dropping this stops the thread.
pub(super) struct Rejector(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl Rejector {
    /// Starts listening on a bound socket. After the drop, new connections stay in the socket's backlog.
    pub(super) fn start(socket: &Socket) -> io::Result<Rejector> {
        let socket = socket.try_clone()?;
        let (stop, stopped) = oneshot::channel();
        let (report, startup_result) = sync_channel(1);
        let work = move || match listen(socket) {
            Ok((runtime, listener)) => {
                let _ = report.send(Ok(()));
                runtime.block_on(reject_until(stopped, listener));
            }
            Err(error) => drop(report.send(Err(error))),
        };
        let thread = thread::Builder::new().name("chronik-reject".to_owned()).spawn(work)?;
        let rejector = Rejector(Some((stop, thread)));
        startup_result.recv().map_err(io::Error::other)?.map(|()| rejector)
    }
}

impl Drop for Rejector {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // The panic hook has already reported any panic of the thread.
            let _ = thread.join();
        }
    }
}

fn listen(socket: Socket) -> io::Result<(Runtime, TcpListener)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    socket.listen(limits::ACCEPT_BACKLOG)?;
    socket.set_nonblocking(true)?;
    let listener = runtime.block_on(async { TcpListener::from_std(socket.into()) })?;
    Ok((runtime, listener))
}

async fn reject_until(stopped: oneshot::Receiver<()>, listener: TcpListener) {
    let reject = async {
        loop {
            match listener.accept().await {
                // With a linger time of zero, closing sends a reset and leaves no TIME_WAIT state.
                Ok((stream, _)) => drop(SockRef::from(&stream).set_linger(Some(Duration::ZERO))),
                Err(_) => tokio::time::sleep(limits::ACCEPT_PAUSE).await,
            }
        }
    };
    tokio::select! {
        _ = stopped => {}
        () = reject => {}
    }
}
