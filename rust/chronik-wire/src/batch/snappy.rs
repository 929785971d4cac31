//! Snappy, either as one raw block or with the framing of the xerial Java library.

use std::io::{self, Read, Write};
use std::ops::Range;

use bytes::{Buf, Bytes};

use super::decoders::{BlockDecoder, grow, take};
use crate::limits::MAX_SNAPPY_RATIO;

/// The magic bytes of the xerial framing. Two 32-bit version numbers follow them.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_BYTES: usize = 16;
/// The uncompressed size of the blocks written in the xerial framing.
const XERIAL_BLOCK_BYTES: usize = 32 * 1024;

pub(super) struct SnappyDecoder {
    input: Bytes,
    is_framed: bool,
}

impl SnappyDecoder {
    pub(super) fn new(mut input: Bytes) -> io::Result<SnappyDecoder> {
        let is_framed = input.starts_with(XERIAL_MAGIC);
        take(&mut input, if is_framed { XERIAL_HEADER_BYTES } else { 0 })?;
        Ok(SnappyDecoder { input, is_framed })
    }

    /// Returns the largest size that a block declares, as far as the input can be decoded.
    pub(super) fn block_bytes_max(input: &[u8]) -> usize {
        let declared = |block: &[u8]| {
            snap::raw::decompress_len(block).unwrap_or(0).min(block.len().saturating_mul(MAX_SNAPPY_RATIO))
        };
        if !input.starts_with(XERIAL_MAGIC) {
            return declared(input);
        }
        let (mut rest, mut largest) = (input.get(XERIAL_HEADER_BYTES..).unwrap_or_default(), 0);
        while let Some(block) = rest.try_get_u32().ok().and_then(|length| rest.split_off(..length as usize)) {
            largest = largest.max(declared(block));
        }
        largest
    }
}

impl BlockDecoder for SnappyDecoder {
    fn next_block(&mut self, buffer: &mut Vec<u8>) -> io::Result<Option<Range<usize>>> {
        if self.input.is_empty() {
            return Ok(None);
        }
        let length = if self.is_framed { self.input.try_get_u32()? as usize } else { self.input.len() };
        let block = take(&mut self.input, length)?;
        let declared = snap::raw::decompress_len(&block)?;
        if declared > block.len().saturating_mul(MAX_SNAPPY_RATIO) {
            return Err(io::Error::other("a block declares an impossible uncompressed size"));
        }
        grow(buffer, declared);
        Ok(Some(0..snap::raw::Decoder::new().decompress(&block, buffer)?))
    }
}

pub(super) fn compress(mut uncompressed: impl Read, mut output: impl Write) -> io::Result<()> {
    output.write_all(&[XERIAL_MAGIC, &1_u32.to_be_bytes(), &1_u32.to_be_bytes()].concat())?;
    let (mut encoder, mut block, mut compressed) = (snap::raw::Encoder::new(), Vec::new(), Vec::new());
    while uncompressed.by_ref().take(XERIAL_BLOCK_BYTES as u64).read_to_end(&mut block)? > 0 {
        grow(&mut compressed, snap::raw::max_compress_len(block.len()));
        let length = encoder.compress(&block, &mut compressed)?;
        output.write_all(&(length as u32).to_be_bytes())?;
        output.write_all(&compressed[..length])?;
        block.clear();
    }
    Ok(())
}
