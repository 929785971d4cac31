//! Decodes the LZ4 frame format around the library's block decoder.
//!
//! The library's frame decoder clears a buffer of the frame's maximum block size. Go clients declare 4 MiB for batches of a
//! few hundred bytes. Here, the buffer grows only when a block needs it.

use std::hash::Hasher;
use std::io;
use std::ops::Range;

use bytes::{Buf, Bytes};
use lz4_flex::block::{DecompressError, decompress_into, decompress_into_with_dict};
use twox_hash::XxHash32;

use super::decoders::{BlockDecoder, grow, take};

/// As in Java, the legacy format and skippable frames are rejected.
const MAGIC: &[u8] = &0x184D_2204_u32.to_le_bytes();
const VERSION_1: u8 = 0x40;
const INDEPENDENT_BLOCKS: u8 = 0x20;
const BLOCK_CHECKSUMS: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;
const OPTIONAL_FLAGS: u8 = INDEPENDENT_BLOCKS | BLOCK_CHECKSUMS | CONTENT_SIZE | CONTENT_CHECKSUM;
const UNCOMPRESSED_BLOCK: u32 = 1 << 31;
/// How far a linked block may refer back.
const WINDOW_BYTES: usize = 64 << 10;
pub(super) const BLOCK_BYTES_MAX: usize = 4 << 20;

pub(super) struct Lz4Decoder {
    input: Bytes,
    flags: u8,
    block_bytes_max: usize,
    declared_bytes: Option<u64>,
    content_bytes: u64,
    content_hash: XxHash32,
    /// The length of the earlier output in the buffer to which the next block may refer.
    history_bytes: usize,
    has_end_mark: bool,
}

/// Whether the blocks of a frame may refer to earlier ones.
pub(super) fn has_linked_blocks(frame: &[u8]) -> bool {
    frame.get(MAGIC.len()).is_some_and(|flags| flags & INDEPENDENT_BLOCKS == 0)
}

fn require(condition: bool, problem: &'static str) -> io::Result<()> {
    if condition { Ok(()) } else { Err(io::Error::other(problem)) }
}

impl Lz4Decoder {
    pub(super) fn new(mut input: Bytes) -> io::Result<Lz4Decoder> {
        require(input.starts_with(MAGIC), "unsupported frame format")?;
        input.advance(MAGIC.len());
        let has_size = input.first().is_some_and(|flags| flags & CONTENT_SIZE != 0);
        let mut descriptor = take(&mut input, if has_size { 10 } else { 2 })?;
        require(
            input.try_get_u8()? == (XxHash32::oneshot(0, &descriptor) >> 8) as u8,
            "header checksum mismatch",
        )?;
        let (flags, block_size) = (descriptor.get_u8(), descriptor.get_u8());
        require(flags & !OPTIONAL_FLAGS == VERSION_1, "unsupported frame version or dictionary")?;
        require([0x40, 0x50, 0x60, 0x70].contains(&block_size), "unsupported block size")?;
        Ok(Lz4Decoder {
            input,
            flags,
            block_bytes_max: BLOCK_BYTES_MAX >> (2 * (7 - (block_size >> 4))),
            declared_bytes: descriptor.try_get_u64_le().ok(),
            content_bytes: 0,
            content_hash: XxHash32::with_seed(0),
            history_bytes: 0,
            has_end_mark: false,
        })
    }

    fn verify_content(&mut self) -> io::Result<()> {
        require(
            self.declared_bytes.is_none_or(|bytes| bytes == self.content_bytes),
            "content size mismatch",
        )?;
        let is_intact = self.flags & CONTENT_CHECKSUM == 0
            || self.input.try_get_u32_le()? == self.content_hash.finish_32();
        require(is_intact, "content checksum mismatch")
    }

    /// Decompresses a block into the buffer, after the history, and returns its length.
    fn decompress(&self, block: &[u8], buffer: &mut Vec<u8>) -> io::Result<usize> {
        let end_max = self.history_bytes + self.block_bytes_max;
        loop {
            let end = end_max.min(buffer.len());
            let result = match buffer[..end].split_at_mut(self.history_bytes) {
                ([], output) => decompress_into(block, output),
                (history, output) => decompress_into_with_dict(block, output, history),
            };
            match result {
                Err(DecompressError::OutputTooSmall { .. }) if end < end_max => {
                    grow(buffer, end_max.min(4 * end))
                }
                result => return result.map_err(io::Error::other),
            }
        }
    }
}

impl BlockDecoder for Lz4Decoder {
    fn next_block(&mut self, buffer: &mut Vec<u8>) -> io::Result<Option<Range<usize>>> {
        // Earlier releases have stored frames without an end mark.
        let Ok(header) = self.input.try_get_u32_le() else { return Ok(None) };
        if header == 0 {
            self.has_end_mark = true;
            return self.verify_content().map(|()| None);
        }
        let block = take(&mut self.input, (header & !UNCOMPRESSED_BLOCK) as usize)?;
        require(block.len() <= self.block_bytes_max, "a block exceeds the declared maximum size")?;
        if self.flags & BLOCK_CHECKSUMS != 0 {
            require(self.input.try_get_u32_le()? == XxHash32::oneshot(0, &block), "block checksum mismatch")?;
        }
        if self.history_bytes > 2 * WINDOW_BYTES {
            buffer.copy_within(self.history_bytes - WINDOW_BYTES..self.history_bytes, 0);
            self.history_bytes = WINDOW_BYTES;
        }
        let start = self.history_bytes;
        let length = if header & UNCOMPRESSED_BLOCK == 0 {
            self.decompress(&block, buffer)?
        } else {
            grow(buffer, start + block.len());
            buffer[start..][..block.len()].copy_from_slice(&block);
            block.len()
        };
        self.content_bytes += length as u64;
        if self.flags & CONTENT_CHECKSUM != 0 {
            self.content_hash.write(&buffer[start..][..length]);
        }
        if self.flags & INDEPENDENT_BLOCKS == 0 {
            self.history_bytes += length;
        }
        Ok(Some(start..start + length))
    }

    fn validate_end(&self) -> io::Result<()> {
        require(self.has_end_mark, "the frame has no end mark")?;
        require(self.input.is_empty(), "bytes follow the frame")
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

    use super::*;
    use crate::batch::Compression;

    /// Returns content that is partly compressible, and its frame with each combination of options.
    fn frames(length: u32) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
        let noise = |at: u32| XxHash32::oneshot(0, &at.to_le_bytes()) as u8;
        let content: Vec<u8> =
            (0..length).map(|at| noise(if at < length / 4 { at } else { at % (length / 8) })).collect();
        (0..8).map(move |options| {
            let is_checked = options & 4 != 0;
            let info = FrameInfo::new()
                .block_mode(if options & 1 == 0 { BlockMode::Independent } else { BlockMode::Linked })
                .block_size(if options & 2 == 0 { BlockSize::Max64KB } else { BlockSize::Max4MB })
                .block_checksums(is_checked)
                .content_checksum(is_checked)
                .content_size(is_checked.then_some(length.into()));
            let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
            encoder.write_all(&content).unwrap();
            (content.clone(), encoder.finish().unwrap().into())
        })
    }

    #[test]
    fn every_kind_of_frame_is_decoded() {
        for (content, frame) in frames(400_000) {
            assert!(Compression::Lz4.decompress(&frame).unwrap() == content);
        }
    }

    #[test]
    fn frames_with_linked_blocks_are_not_portable() {
        let portable: Vec<_> = frames(600).map(|(_, frame)| Compression::Lz4.is_portable(&frame)).collect();
        assert_eq!(portable, [true, false].repeat(4));
    }

    #[test]
    fn small_frame_needs_no_large_buffer() {
        for (_, frame) in frames(600) {
            let mut buffer = vec![0; 1_000];
            assert_eq!(Lz4Decoder::new(frame).unwrap().next_block(&mut buffer).unwrap(), Some(0..600));
            assert_eq!(buffer.len(), 1_000);
        }
    }

    /// Also validates the end of the frame, as for a batch from a producer.
    fn decode_as_produced(frame: Bytes) -> Option<Vec<u8>> {
        let (mut reader, mut content) = (Compression::Lz4.decompressing_reader(frame).ok()?, Vec::new());
        reader.read_to_end(&mut content).ok()?;
        reader.decoder.validate_end().ok().map(|()| content)
    }

    #[test]
    fn corrupt_frames_have_the_same_result_as_in_the_library() {
        for (_, frame) in frames(80).step_by(4) {
            for bit in 0..8 * frame.len() {
                let (mut corrupt, mut expected) = (frame.to_vec(), Vec::new());
                corrupt[bit / 8] ^= 1 << (bit % 8);
                let is_valid = FrameDecoder::new(&corrupt[..]).read_to_end(&mut expected).is_ok();
                assert_eq!(decode_as_produced(corrupt.into()), is_valid.then_some(expected), "bit {bit}");
            }
        }
    }
}
