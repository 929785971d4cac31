//! Tests a connection against an echo service: response order, limits, invalid input and disconnects.

use std::cell::{Cell, RefCell};
use std::mem::DropGuard;
use std::time::Duration;

use bytes::Bytes;
use chronik_broker::{CloseReason, RequestClass};
use chronik_transport::connection::{ClientMemory, RequestFuture};
use chronik_transport::limits;
use chronik_wire::frame::FrameLimits;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::{Notify, oneshot};

use super::*;

/// A service that echoes each frame. The first byte selects special behaviour: `w` parks a read until
/// `release` is notified, `p` marks a Produce request, and `x` closes the connection.
#[derive(Clone, Default)]
struct Echo {
    release: Rc<Notify>,
    executed: Rc<RefCell<Vec<u8>>>,
    parked: Rc<Cell<usize>>,
}

impl Service for Echo {
    fn request_class(&self, frame: &Bytes) -> RequestClass {
        match frame.first() {
            Some(b'p') => RequestClass::Produce,
            Some(b'w') => RequestClass::Read,
            _ => RequestClass::Ordered,
        }
    }

    fn execute(&self, frame: Bytes) -> RequestFuture {
        let echo = self.clone();
        Box::pin(async move {
            echo.executed.borrow_mut().extend(frame.first());
            match frame.first() {
                Some(b'w') => {
                    echo.parked.set(echo.parked.get() + 1);
                    let _parked = DropGuard::new(&echo.parked, |parked| parked.update(|count| count - 1));
                    echo.release.notified().await;
                }
                Some(b'x') => return Err(CloseReason::CannotRespond("told to")),
                _ => {}
            }
            Ok(Some(vec![frame]))
        })
    }
}

const CONNECTION_LIMITS: PerConnectionLimits =
    PerConnectionLimits { idle_timeout: Duration::from_secs(600), frame_limits: FrameLimits::DEFAULT };

fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build_local(tokio::runtime::LocalOptions::default())
        .unwrap();
    runtime.block_on(test);
}

struct Client {
    pipe: DuplexStream,
    ended: oneshot::Receiver<DisconnectReason>,
    counters: Arc<IoCounters>,
}

fn budget(limit_bytes: usize) -> Rc<RequestBudget> {
    ClientMemory::new(chronik_replica::MemoryBudget::new(limit_bytes)).for_shard(1)
}

fn connect(echo: &Echo, pipe_bytes: usize) -> Client {
    connect_with_budget(echo, pipe_bytes, &budget(4 << 30))
}

fn connect_with_budget(echo: &Echo, pipe_bytes: usize, budget: &Rc<RequestBudget>) -> Client {
    let budget = Rc::clone(budget);
    let (near, far) = duplex(pipe_bytes);
    let (sender, ended) = oneshot::channel();
    let counters = Arc::new(IoCounters::default());
    let (service, io) = (echo.clone(), Arc::clone(&counters));
    tokio::task::spawn_local(async move {
        let _ = sender.send(serve((far, |_| true), service, io, budget, CONNECTION_LIMITS).await);
    });
    Client { pipe: near, ended, counters }
}

impl Client {
    async fn send(&mut self, payload: &[u8]) {
        self.pipe.write_all(&(payload.len() as u32).to_be_bytes()).await.unwrap();
        self.pipe.write_all(payload).await.unwrap();
    }

    async fn receive(&mut self) -> Vec<u8> {
        let length = self.pipe.read_u32().await.unwrap();
        let mut payload = vec![0; length as usize];
        self.pipe.read_exact(&mut payload).await.unwrap();
        payload
    }
}

async fn yield_to_other_tasks() {
    for _ in 0..20 {
        tokio::task::yield_now().await;
    }
}

#[test]
fn responses_keep_request_order_behind_a_parked_request() {
    run(async {
        let echo = Echo::default();
        let mut client = connect(&echo, 1 << 16);
        for frame in [&b"wait"[..], b"b", b"c"] {
            client.send(frame).await;
        }
        yield_to_other_tasks().await;
        assert_eq!(*echo.executed.borrow(), b"w", "a non-Produce request blocks later requests");
        echo.release.notify_one();
        assert_eq!(client.receive().await, b"wait");
        assert_eq!(client.receive().await, b"b");
        assert_eq!(client.receive().await, b"c");
    });
}

#[test]
fn disconnect_cancels_parked_requests() {
    run(async {
        let echo = Echo::default();
        let mut client = connect(&echo, 1 << 16);
        client.send(b"wait").await;
        client.send(b"p1").await;
        yield_to_other_tasks().await;
        assert_eq!(echo.parked.get(), 1);
        drop(client.pipe);
        assert!(matches!(client.ended.await, Ok(DisconnectReason::ByClient)));
        assert_eq!(echo.parked.get(), 0);
        assert_eq!(*echo.executed.borrow(), b"wp", "a Produce received before the disconnect is executed");
    });
}

#[test]
fn requests_that_are_unread_when_a_write_fails_still_run() {
    run(async {
        let echo = Echo::default();
        let mut client = connect(&echo, 1 << 24);
        for _ in 0..100 {
            client.send(&[b'c'; 10_000]).await;
        }
        client.send(b"wait").await;
        client.send(b"leave").await;
        drop(client.pipe);
        assert!(matches!(client.ended.await, Ok(DisconnectReason::ByClient)));
        assert_eq!(*echo.executed.borrow(), [&[b'c'; 100][..], b"l"].concat());
    });
}

#[test]
fn other_protocols_and_invalid_lengths_close_the_connection() {
    for hostile in [&b"GET / HTTP/1.1\r\n"[..], &[0x16, 3, 1, 2, 0, 1], &[0xff; 8], &[0x7f; 8]] {
        run(async {
            let mut client = connect(&Echo::default(), 1 << 16);
            client.pipe.write_all(hostile).await.unwrap();
            assert!(matches!(client.ended.await, Ok(DisconnectReason::Frame(_))), "{hostile:?}");
            assert_eq!(client.counters.frames_refused.get(), 1);
        });
    }
}

#[test]
fn earlier_responses_are_written_before_the_broker_closes() {
    run(async {
        let mut client = connect(&Echo::default(), 1 << 16);
        client.send(b"a").await;
        client.send(b"x").await;
        client.send(b"b").await;
        assert_eq!(client.receive().await, b"a");
        assert!(matches!(client.ended.await, Ok(DisconnectReason::Broker(_))));
        assert_eq!(client.pipe.read(&mut [0; 1]).await.unwrap(), 0);
    });
}

#[test]
fn client_that_never_reads_gets_backpressure_and_is_disconnected() {
    run(async {
        let echo = Echo::default();
        let mut client = connect(&echo, 1 << 10);
        let payload = vec![b'p'; 1 << 20];
        let flood = async {
            loop {
                client.send(&payload).await;
            }
        };
        assert!(
            tokio::time::timeout(Duration::from_secs(10), flood).await.is_err(),
            "the flood must be stopped"
        );
        let executed = echo.executed.borrow().len();
        assert!(executed <= limits::RESPONSE_BYTES_MAX / payload.len() + 1, "{executed} executed");
        assert!(matches!(client.ended.await, Ok(DisconnectReason::WriteStalled)));
    });
}

#[test]
fn client_that_reads_late_receives_every_response() {
    run(async {
        let mut client = connect(&Echo::default(), 1 << 10);
        let payload = vec![b'p'; 1 << 20];
        let (mut reader, mut writer) = tokio::io::split(client.pipe);
        let sent = async {
            for _ in 0..2 * limits::REQUEST_BYTES_MAX / payload.len() {
                writer.write_all(&(payload.len() as u32).to_be_bytes()).await.unwrap();
                writer.write_all(&payload).await.unwrap();
            }
        };
        let received = async {
            // Long enough to fill every queue, but shorter than the write timeout.
            tokio::time::sleep(Duration::from_secs(10)).await;
            let mut response = vec![0; 4 + payload.len()];
            for _ in 0..2 * limits::REQUEST_BYTES_MAX / payload.len() {
                reader.read_exact(&mut response).await.unwrap();
            }
        };
        let both = async { tokio::join!(sent, received) };
        tokio::time::timeout(Duration::from_secs(20), both).await.unwrap();
        client.ended.close();
    });
}

#[test]
fn partial_frame_and_idle_connection_time_out() {
    run(async {
        let started_at = Instant::now();
        let mut client = connect(&Echo::default(), 1 << 10);
        client.pipe.write_all(&[0, 0, 0, 9, 1]).await.unwrap();
        assert!(matches!(client.ended.await, Ok(DisconnectReason::FrameTimeout)));
        assert!(started_at.elapsed() < limits::FRAME_TIMEOUT + Duration::from_secs(1));
    });
    run(async {
        let mut client = connect(&Echo::default(), 1 << 10);
        client.send(b"a").await;
        client.receive().await;
        let started_at = Instant::now();
        assert!(matches!(client.ended.await, Ok(DisconnectReason::Idle)));
        assert!(started_at.elapsed() >= CONNECTION_LIMITS.idle_timeout - Duration::from_secs(1));
    });
}

#[test]
fn parked_request_does_not_trigger_the_idle_timeout() {
    run(async {
        let echo = Echo::default();
        let mut client = connect(&echo, 1 << 10);
        client.send(b"wait").await;
        tokio::time::sleep(CONNECTION_LIMITS.idle_timeout * 3).await;
        echo.release.notify_one();
        assert_eq!(client.receive().await, b"wait");
    });
}

#[test]
fn frame_timeout_starts_with_the_first_byte_after_a_pause() {
    run(async {
        let mut client = connect(&Echo::default(), 1 << 10);
        tokio::time::sleep(2 * limits::FRAME_TIMEOUT).await;
        client.send(&[b'a'; 5_000]).await;
        assert_eq!(client.receive().await.len(), 5_000);
    });
}

#[test]
fn small_request_is_served_during_a_large_transfer() {
    run(async {
        let (echo, bytes) = (Echo::default(), 8 * limits::CONNECTION_BYTES_PER_TURN);
        let (mut large, mut small) = (connect(&echo, 2 * bytes), connect(&echo, 1 << 10));
        large.send(&vec![b'l'; bytes]).await;
        small.send(b"s").await;
        assert_eq!(large.receive().await.len(), bytes);
        assert_eq!(*echo.executed.borrow(), b"sl");
    });
}

#[test]
fn partial_frames_count_toward_the_budget_and_time_out() {
    const FRAME: usize = 2 << 20;
    run(async {
        let (echo, budget) = (Echo::default(), budget(100 << 20));
        let started_at = Instant::now();
        let accepted_bytes = Rc::new(Cell::new(0));
        let mut ends = Vec::new();
        for _ in 0..50 {
            let mut client = connect_with_budget(&echo, 1 << 10, &budget);
            ends.push(client.ended);
            let accepted_bytes = Rc::clone(&accepted_bytes);
            tokio::task::spawn_local(async move {
                client.pipe.write_all(&(FRAME as u32).to_be_bytes()).await.unwrap();
                // Send all but the last KiB of the frame.
                for _ in 0..FRAME / 1_024 - 1 {
                    if client.pipe.write_all(&[0; 1_024]).await.is_err() {
                        return;
                    }
                    accepted_bytes.set(accepted_bytes.get() + 1_024);
                }
                std::future::pending::<()>().await;
            });
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(
            accepted_bytes.get() <= FRAME + FRAME / 2,
            "{} bytes of partial frames were read",
            accepted_bytes.get()
        );
        let mut client = connect_with_budget(&echo, 1 << 10, &budget);
        client.send(b"a").await;
        assert_eq!(client.receive().await, b"a");
        assert!(started_at.elapsed() < limits::STALL_TIMEOUT, "a small request does not wait");
        for _ in 0..5 {
            client.send(&vec![b'p'; FRAME]).await;
            assert_eq!(client.receive().await.len(), FRAME);
        }
        assert!(started_at.elapsed() < 3 * limits::STALL_TIMEOUT, "only the first large request waits");
        for ended in ends {
            assert!(matches!(
                ended.await,
                Ok(DisconnectReason::FrameTimeout | DisconnectReason::IncompleteRequest(FRAME))
            ));
        }
        assert!(started_at.elapsed() < 2 * limits::FRAME_TIMEOUT + Duration::from_secs(1));
    });
}

#[tokio::test]
async fn a_close_is_seen_without_a_read() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (socket, _) = listener.accept().await.unwrap();
    assert!(is_open_and_empty(&socket));
    drop(client);
    socket.readable().await.unwrap();
    assert!(!is_open_and_empty(&socket));
}
