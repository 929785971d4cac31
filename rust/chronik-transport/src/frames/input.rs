//! The read half of a connection, which splits the incoming bytes into length-prefixed frames.
//!
//! Small frames are sliced out of one shared buffer without copying. A large frame gets its own buffer. That
//! buffer grows in proportion to the bytes received, so a length prefix alone cannot force a large
//! allocation. The finished frame is the only reference to its buffer, which lets the log take over a record
//! batch without copying it.

use std::future::Future;
use std::io;
use std::pin::pin;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes, BytesMut};
use chronik_wire::frame::{self, FrameError, FrameLimits};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::limits;

const PREFIX_BYTES: usize = 4;

/// Buffers the bytes read from a connection and returns them as frames.
#[derive(Debug)]
pub struct FrameReader {
    shared: BytesMut,
    large: Option<LargeFrame>,
    /// The maximum size of the next read into the shared buffer. It adapts to how much the sender sends.
    read_bytes: usize,
    read_bytes_min: usize,
    frame_limits: FrameLimits,
}

/// A partially received frame that is too large for the shared buffer.
#[derive(Debug)]
struct LargeFrame {
    buffer: BytesMut,
    length: usize,
}

impl FrameReader {
    /// Creates a reader for a client connection. No buffer is allocated until the first read.
    pub fn new(frame_limits: FrameLimits) -> FrameReader {
        FrameReader::with_read_size(limits::READ_BUFFER_BYTES, frame_limits)
    }

    /// Creates a reader for a peer connection, which always uses the maximum read size because peers send a
    /// lot of data.
    pub fn for_peer(frame_limits: FrameLimits) -> FrameReader {
        FrameReader::with_read_size(limits::READ_BUFFER_BYTES_MAX, frame_limits)
    }

    fn with_read_size(read_bytes: usize, frame_limits: FrameLimits) -> FrameReader {
        FrameReader {
            shared: BytesMut::new(),
            large: None,
            read_bytes,
            read_bytes_min: read_bytes,
            frame_limits,
        }
    }

    /// Sets the size limit for subsequent frames.
    pub fn set_frame_limits(&mut self, frame_limits: FrameLimits) {
        self.frame_limits = frame_limits;
    }

    /// Whether the buffers hold bytes that have not been returned as a frame yet.
    pub fn has_partial_frame(&self) -> bool {
        self.large.is_some() || !self.shared.is_empty()
    }

    /// Returns the buffer capacity of the large frame that is being received, or 0 if there is none.
    pub fn large_frame_bytes(&self) -> usize {
        self.large.as_ref().map_or(0, |large| large.buffer.capacity())
    }

    /// Returns the declared length of that frame, or 0.
    pub fn large_frame_length(&self) -> usize {
        self.large.as_ref().map_or(0, |large| large.length)
    }

    /// Returns the declared length of the frame that is being received, and its bytes so far.
    pub fn partial_frame(&self) -> Option<(usize, &[u8])> {
        if let Some(large) = &self.large {
            return Some((large.length, &large.buffer));
        }
        let (prefix, received) = self.shared.split_first_chunk::<PREFIX_BYTES>()?;
        Some((u32::from_be_bytes(*prefix) as usize, received))
    }

    /// Reads from `stream` once. Returns the number of bytes read, which is 0 at the end of the stream.
    pub fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Poll<io::Result<usize>> {
        if let Some(large) = &mut self.large {
            large.grow_if_full();
            let missing = large.length - large.buffer.len();
            let mut target = (&mut large.buffer).limit(missing);
            return pin!(stream.read_buf(&mut target)).poll(context);
        }
        let spare_capacity = self.shared.capacity() - self.shared.len();
        if spare_capacity < self.read_bytes / 2 {
            self.shared.reserve(self.read_bytes);
        }
        let offered = (self.shared.capacity() - self.shared.len()).min(self.read_bytes);
        let mut target = (&mut self.shared).limit(offered);
        let read = pin!(stream.read_buf(&mut target)).poll(context);
        if let Poll::Ready(Ok(count)) = read {
            self.adapt_read_size(count, offered);
        }
        read
    }

    /// Returns the next complete frame without its length prefix, or `None` if more bytes are needed.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        if let Some(large) = self.large.take_if(|large| large.buffer.len() == large.length) {
            return Ok(Some(large.buffer.freeze()));
        }
        if self.large.is_some() {
            return Ok(None);
        }
        if let Some(frame) = frame::next_frame(&mut self.shared, &self.frame_limits)? {
            return Ok(Some(frame));
        }
        // If the length prefix is complete, `frame::next_frame` has just validated it.
        let Some(prefix) = self.shared.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let length = u32::from_be_bytes(*prefix) as usize;
        let received = self.shared.len() - PREFIX_BYTES;
        if length > limits::SHARED_FRAME_BYTES_MAX {
            self.large = Some(LargeFrame::new(length, &self.shared[PREFIX_BYTES..]));
            self.shared = BytesMut::new();
        } else {
            // Let one read take the rest of the small frame. A read that leaves space also shows that the socket
            // is drained, which saves the read that would fail with `WouldBlock`.
            self.read_bytes = self.read_bytes.max(length);
            self.shared.reserve(length - received + PREFIX_BYTES);
        }
        Ok(None)
    }

    /// Frees the shared buffer if it is empty and has grown large. Called while the connection is idle.
    pub fn release_idle_buffer(&mut self) {
        if self.shared.is_empty() && self.shared.capacity() > limits::READ_BUFFER_BYTES_KEPT {
            self.shared = BytesMut::new();
            self.read_bytes = self.read_bytes_min;
        }
    }

    fn adapt_read_size(&mut self, count: usize, offered: usize) {
        if count == offered {
            self.read_bytes = (self.read_bytes * 2).min(limits::READ_BUFFER_BYTES_MAX);
        } else if count < self.read_bytes / 4 {
            self.read_bytes = (self.read_bytes / 2).max(self.read_bytes_min);
        }
    }
}

impl LargeFrame {
    fn new(length: usize, received: &[u8]) -> LargeFrame {
        let first = limits::LARGE_FRAME_BYTES_INITIAL.max(received.len()).min(length);
        let mut buffer = BytesMut::with_capacity(first);
        buffer.put_slice(received);
        LargeFrame { buffer, length }
    }

    fn grow_if_full(&mut self) {
        if self.buffer.len() == self.buffer.capacity() {
            let target_capacity =
                self.buffer.len().saturating_mul(limits::LARGE_FRAME_GROWTH).min(self.length);
            self.buffer.reserve(target_capacity - self.buffer.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    fn length_prefixed(payload: &[u8]) -> Vec<u8> {
        let mut bytes = (payload.len() as u32).to_be_bytes().to_vec();
        bytes.extend_from_slice(payload);
        bytes
    }

    /// Feeds `bytes` to a reader in chunks of `chunk_size` and returns the resulting frames.
    fn read_frames_in_chunks(bytes: &[u8], chunk_size: usize) -> Vec<Bytes> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let mut input = FrameReader::new(FrameLimits::DEFAULT);
            let mut out = Vec::new();
            for mut chunk in bytes.chunks(chunk_size) {
                while !chunk.is_empty() {
                    poll_fn(|context| input.poll_read(context, &mut chunk)).await.unwrap();
                    while let Some(frame) = input.next_frame().unwrap() {
                        out.push(frame);
                    }
                }
            }
            assert!(!input.has_partial_frame());
            out
        })
    }

    #[test]
    fn frames_are_reassembled_from_reads_of_any_size() {
        let payloads: Vec<Vec<u8>> =
            [0, 1, 100, 4_096, limits::SHARED_FRAME_BYTES_MAX, limits::SHARED_FRAME_BYTES_MAX + 1, 300_000]
                .iter()
                .map(|&size| (0..size).map(|at| (at * 7 + size) as u8).collect())
                .collect();
        let stream: Vec<u8> = payloads.iter().flat_map(|payload| length_prefixed(payload)).collect();
        for chunk_size in [1, 3, 1_000, 5_000, 70_000, stream.len()] {
            let got = read_frames_in_chunks(&stream, chunk_size);
            assert_eq!(got.len(), payloads.len(), "chunks of {chunk_size}");
            for (frame, payload) in got.iter().zip(&payloads) {
                assert!(frame == payload, "frame of {} in chunks of {chunk_size}", payload.len());
            }
        }
    }

    #[test]
    fn length_prefix_alone_does_not_allocate_the_full_frame() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let mut input = FrameReader::new(FrameLimits::DEFAULT);
            let mut chunk: &[u8] = &[&(90_u32 << 20).to_be_bytes()[..], &[1; 10]].concat();
            poll_fn(|context| input.poll_read(context, &mut chunk)).await.unwrap();
            assert!(input.next_frame().unwrap().is_none());
            assert!(input.large.as_ref().unwrap().buffer.capacity() <= 2 * limits::LARGE_FRAME_BYTES_INITIAL);
        });
    }

    #[test]
    fn a_large_frame_is_the_only_reference_to_its_buffer() {
        let got = read_frames_in_chunks(&length_prefixed(&vec![7; 1 << 20]), 65_536);
        let frame = got.into_iter().next().unwrap();
        assert!(frame.try_into_mut().is_ok());
    }

    #[test]
    fn invalid_length_prefixes_are_rejected() {
        for prefix in [*b"GET ", [0x16, 0x03, 0x01, 0x02], [0xff; 4], [0x7f, 0xff, 0xff, 0xff]] {
            let mut input = FrameReader::new(FrameLimits::DEFAULT);
            input.shared.put_slice(&prefix);
            assert!(input.next_frame().is_err(), "{prefix:?}");
        }
    }
}
