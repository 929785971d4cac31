//! Baseline servers for loopback TCP. The echo server responds immediately, which gives the minimum latency.
//! The sink only reads, which gives the maximum throughput.

use std::io::{self, Read, Write};
use std::net::TcpStream;

const SINK_BUFFER_BYTES: usize = 1 << 20;
/// The maximum size of a request to the echo server.
const ECHO_BUFFER_BYTES: usize = 64 << 10;

/// Responds to each length-prefixed frame with a frame of `response_bytes` zero bytes.
pub(super) fn serve(mut stream: TcpStream, response_bytes: usize) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut response = vec![0; 4 + response_bytes];
    let length = u32::try_from(response_bytes).unwrap_or(0);
    if let Some(prefix) = response.first_chunk_mut::<4>() {
        *prefix = length.to_be_bytes();
    }
    let mut buffer = vec![0; ECHO_BUFFER_BYTES];
    let mut filled = 0;
    loop {
        let free_space = buffer.get_mut(filled..).unwrap_or_default();
        match stream.read(free_space)? {
            0 => return Ok(()),
            read => filled += read,
        }
        let mut consumed = 0;
        while let Some(frame_bytes) = complete_frame_length(buffer.get(consumed..filled).unwrap_or_default())
        {
            consumed += frame_bytes;
            stream.write_all(&response)?;
        }
        buffer.copy_within(consumed..filled, 0);
        filled -= consumed;
    }
}

/// Returns the length of the first frame including its prefix, or `None` if the frame is incomplete.
fn complete_frame_length(bytes: &[u8]) -> Option<usize> {
    let length = u32::from_be_bytes(*bytes.first_chunk::<4>()?) as usize;
    (bytes.len() >= 4 + length).then_some(4 + length)
}

/// Discards all input until the client shuts down its side, then writes one byte to confirm that everything
/// arrived.
pub(super) fn discard_input(mut stream: TcpStream) -> io::Result<()> {
    let mut buffer = vec![0; SINK_BUFFER_BYTES];
    while stream.read(&mut buffer)? > 0 {}
    stream.write_all(&[1])
}
