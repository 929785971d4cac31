//! Fuzzes the handling of client connections, and the handshake of peer connections, without sockets.
//!
//! A scripted client sends frames that may be split or merged across reads, pipelined, oversized, truncated
//! or of another protocol, and it reads the responses at its own pace. The result is compared with splitting
//! the same bytes into frames all at once. The same requests must start in the same order, only Produce
//! requests may run concurrently, and every response must be written completely and in order.

mod stream;

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use bytes::{Bytes, BytesMut};
use chronik_broker::{CloseReason, RequestClass};
use chronik_node::testing::{Execution, read_peer_handshake, serve_client};
use chronik_wire::frame::{self, FrameError, FrameLimits};

use self::stream::{Pace, ScriptedStream};
use crate::FuzzOutcome;
use crate::input::Input;
use crate::memory::with_memory_limit;

/// The fixed memory allowance for a connection, its buffers and its runtime.
const CONNECTION_BYTES: usize = 1 << 20;
/// The memory allowance per input byte. The buffer for a large frame may be allocated ahead of the received
/// bytes, and both the service and this target keep copies.
const BYTES_PER_BYTE: usize = 32;
/// No more frames are generated once the client's stream has reached this size.
const STREAM_BYTES_MAX: usize = 1 << 18;

/// The first byte of a frame selects the behaviour of `EchoService`: treat it as a Produce request, send no
/// response, or close the connection.
const PRODUCE: u8 = b'p';
const NO_RESPONSE: u8 = b's';
const CLOSE: u8 = b'x';

/// Serves one connection. The first byte selects the peer listener or the client listener. For a peer, the
/// rest is the handshake. For a client, four bytes set the pace of reads and writes, and the rest is the
/// script.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without sockets needs no more than memory");
    if input.byte() & 1 == 1 {
        let bytes = input.rest();
        let handshake = with_memory_limit("a peer handshake", CONNECTION_BYTES, || {
            runtime.block_on(read_peer_handshake(bytes))
        });
        return FuzzOutcome::accepted_if(handshake.is_ok());
    }
    let (reading, writing) = (Pace::from_input(&mut input), Pace::from_input(&mut input));
    let bytes = generate_stream(&mut input);
    let expected = ExpectedOutcome::from_stream(&bytes);
    let allowed = CONNECTION_BYTES + BYTES_PER_BYTE * bytes.len();
    with_memory_limit("a connection", allowed, || {
        let service = EchoService::default();
        let script = ScriptedStream::new(&bytes, expected.disconnect_after_bytes(), reading, writing);
        let written = script.written();
        let end = runtime.block_on(serve_client(script, request_class, |frame| service.execute(frame)));
        expected.assert_matches(&end, &service.started.borrow(), &written.borrow());
    });
    FuzzOutcome::accepted_if(expected.frame_error.is_none() && !expected.responses.is_empty())
}

/// Generates the client's byte stream: small and large frames, raw bytes, and length prefixes without a body.
fn generate_stream(input: &mut Input<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    while !input.is_empty() && bytes.len() < STREAM_BYTES_MAX {
        match input.byte() % 8 {
            0..=4 => {
                let length = usize::from(input.byte());
                let body = input.take(length);
                bytes.extend((body.len() as u32).to_be_bytes());
                bytes.extend(body);
            }
            5 => {
                let length = 1 + 4 * usize::from(input.u16());
                bytes.extend((length as u32).to_be_bytes());
                bytes.push(input.byte());
                bytes.resize(bytes.len() + length - 1, input.byte());
            }
            6 => {
                let length = usize::from(input.byte());
                bytes.extend(input.take(length));
            }
            _ => bytes.extend((input.u64() as u32).to_be_bytes()),
        }
    }
    bytes
}

/// The expected outcome of a connection.
struct ExpectedOutcome {
    frames: Vec<Bytes>,
    /// The framed responses to all requests before the first one that closes the connection.
    responses: Vec<u8>,
    closes: bool,
    frame_error: Option<FrameError>,
    /// Whether the stream ends in an incomplete frame.
    partial: bool,
}

impl ExpectedOutcome {
    fn from_stream(bytes: &[u8]) -> ExpectedOutcome {
        let mut rest = BytesMut::from(bytes);
        let mut expected = ExpectedOutcome {
            frames: Vec::new(),
            responses: Vec::new(),
            closes: false,
            frame_error: None,
            partial: false,
        };
        loop {
            match frame::next_frame(&mut rest, &FrameLimits::DEFAULT) {
                Ok(Some(frame)) => expected.push_frame(frame),
                Ok(None) => break,
                Err(error) => {
                    expected.frame_error = Some(error);
                    break;
                }
            }
        }
        expected.partial = !rest.is_empty();
        expected
    }

    fn push_frame(&mut self, frame: Bytes) {
        self.closes |= frame.first() == Some(&CLOSE);
        if !self.closes && frame.first() != Some(&NO_RESPONSE) {
            self.responses.extend((frame.len() as u32).to_be_bytes());
            self.responses.extend(&frame);
        }
        self.frames.push(frame);
    }

    /// Returns the number of response bytes after which the client disconnects; `None` if it waits for the
    /// server to close the connection.
    fn disconnect_after_bytes(&self) -> Option<usize> {
        let disconnects = !self.closes && !self.partial && self.frame_error.is_none();
        disconnects.then_some(self.responses.len())
    }

    fn assert_matches(&self, end: &str, started: &[Bytes], written: &[u8]) {
        assert!(self.frames.starts_with(started), "unexpected or reordered requests");
        assert!(self.responses.starts_with(written), "unexpected or reordered responses");
        if let Some(error) = self.frame_error {
            // Depending on the pace, a request may close the connection before the invalid length is read.
            assert!(end == error.to_string() || self.closes, "{end}, not {error}");
            return;
        }
        assert_eq!(written.len(), self.responses.len(), "responses are missing; ended: {end}");
        let expected = if self.closes {
            "closed by the script"
        } else if self.partial {
            "timed out after"
        } else {
            "the client closed the connection"
        };
        assert!(end.starts_with(expected), "ended: {end}; expected: {expected}");
    }
}

fn request_class(frame: &Bytes) -> RequestClass {
    if frame.first() == Some(&PRODUCE) { RequestClass::Produce } else { RequestClass::Ordered }
}

/// A service that echoes each frame. The frame's second byte, modulo 4, is the number of polls for which the
/// request stays pending.
#[derive(Default)]
struct EchoService {
    started: RefCell<Vec<Bytes>>,
    running: Rc<RefCell<Vec<RequestClass>>>,
}

impl EchoService {
    fn execute(&self, frame: Bytes) -> Execution {
        let class = request_class(&frame);
        let others_are_produces = self.running.borrow().iter().all(|other| *other == RequestClass::Produce);
        let alone = self.running.borrow().is_empty();
        assert!(
            alone || (class == RequestClass::Produce && others_are_produces),
            "only Produce requests may run concurrently"
        );
        self.started.borrow_mut().push(frame.clone());
        self.running.borrow_mut().push(class);
        let running = Rc::clone(&self.running);
        let mut polls = frame.get(1).map_or(0, |polls| polls % 4);
        Box::pin(async move {
            poll_fn(|context| {
                if polls == 0 {
                    return Poll::Ready(());
                }
                polls -= 1;
                context.waker().wake_by_ref();
                Poll::Pending
            })
            .await;
            let position = running.borrow().iter().position(|other| *other == class);
            running.borrow_mut().remove(position.expect("the request is running"));
            match frame.first() {
                Some(&CLOSE) => Err(CloseReason::CannotRespond("closed by the script")),
                Some(&NO_RESPONSE) => Ok(None),
                _ => Ok(Some(vec![frame])),
            }
        })
    }
}

/// Returns pipelined requests at several paces, large frames, a request that closes the connection, another
/// protocol, an invalid length, an incomplete frame, a peer handshake, and a handshake with an admin request.
pub fn seeds() -> Vec<Vec<u8>> {
    let frame = |body: &[u8]| [&[0, body.len() as u8][..], body].concat();
    let pipelined = [&b"a"[..], b"p\x02", b"p\x01", b"p", b"b\x03", b"s", b"", b"p\x03", b"c"];
    let pipelined: Vec<u8> = pipelined.iter().flat_map(|body| frame(body)).collect();
    let large = [5, 0x50, 0, b'p', 7];
    let script = |paces: [u8; 4], script: &[u8]| [&[0][..], &paces, script].concat();
    let handshake = |to: [u8; 4]| {
        let head = [&[1, 0, 0, 0, 60][..], b"CHRK\0\x02\0", &[7; 16], &[0; 16], &[0, 0, 0, 1]].concat();
        [&head[..], &to, &[3; 8], &[0, 3], b"h:1"].concat()
    };
    let admin_request = [&handshake([0xff; 4])[..], &[0, 0, 0, 5, 1, 0, 0, 0, 4]].concat();
    vec![
        script([0, 0, 0, 0], &pipelined),
        script([1, 3, 2, 5], &pipelined),
        script([200, 0, 9, 1], &[&large[..], &pipelined, &large].concat()),
        script([0, 0, 0, 0], &[&pipelined[..], &frame(b"x"), &pipelined].concat()),
        script([0, 0, 0, 0], &[&pipelined[..], &[6, 5], b"GET /"].concat()),
        script([0, 0, 0, 0], &[&pipelined[..], &[7, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]].concat()),
        script([0, 0, 0, 0], &[&pipelined[..], &[7, 0, 0, 0, 0, 0, 0, 0, 99]].concat()),
        handshake([0, 0, 0, 2]),
        admin_request,
    ]
}
