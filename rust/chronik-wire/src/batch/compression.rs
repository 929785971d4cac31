//! Compresses and decompresses the records of a batch. They are decompressed either as a stream, or into memory up
//! to a size limit.

use std::cell::Cell;
use std::fmt;
use std::io::{self, Read, Write};

use bytes::Bytes;
use zstd::zstd_safe::CCtx;

use super::decoders::{Decompressor, GzipDecoder, ZstdDecoder};
use super::lz4::{self, Lz4Decoder};
use super::reused::Reused;
use super::snappy::{self, SnappyDecoder};
use super::{BatchError, Compression};
use crate::limits::MAX_DECOMPRESSED_BYTES;

thread_local! {
    static ZSTD: Cell<Option<CCtx<'static>>> = const { Cell::new(None) };
}

/// Frees the buffers and contexts that the calling thread keeps for its next batch, which can take 10 MB.
pub fn release_codec_contexts() {
    drop(ZSTD.take());
    super::decoders::release_contexts();
}

impl Compression {
    /// Returns the codec with this id, as stored in the batch attributes.
    pub const fn from_id(id: i16) -> Result<Compression, BatchError> {
        match id {
            0 => Ok(Compression::None),
            1 => Ok(Compression::Gzip),
            2 => Ok(Compression::Snappy),
            3 => Ok(Compression::Lz4),
            4 => Ok(Compression::Zstd),
            _ => Err(BatchError::UnknownCompression { id }),
        }
    }

    /// Decompresses `input` into memory. Fails if the output exceeds [`MAX_DECOMPRESSED_BYTES`]. With
    /// [`Compression::None`], `input` is returned whatever its size.
    pub fn decompress(self, input: &Bytes) -> Result<Bytes, BatchError> {
        if self == Compression::None {
            return Ok(input.clone());
        }
        let limit = MAX_DECOMPRESSED_BYTES;
        let mut output = Vec::new();
        let read_limit = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
        self.decompressing_reader(input.clone())?
            .take(read_limit)
            .read_to_end(&mut output)
            .map_err(|error| self.decompress_error(error))?;
        if output.len() > limit {
            return Err(BatchError::DecompressionBomb { codec: self, limit });
        }
        Ok(Bytes::from(output))
    }

    /// Returns a reader that decompresses `input` as a stream.
    pub(super) fn decompressing_reader(self, input: Bytes) -> Result<Decompressor, BatchError> {
        let reader = match self {
            Compression::None => Ok(Decompressor::new(input)),
            Compression::Gzip => Ok(Decompressor::new(GzipDecoder::new(input))),
            Compression::Snappy => SnappyDecoder::new(input).map(Decompressor::new),
            Compression::Lz4 => Lz4Decoder::new(input).map(Decompressor::new),
            Compression::Zstd => ZstdDecoder::new(input).map(Decompressor::new),
        };
        reader.map_err(|error| self.decompress_error(error))
    }

    /// Returns an upper bound for the block or window that decompressing `input` as a stream holds in memory. A decoder uses
    /// no more of it than it has produced.
    pub fn window_bytes(self, input: &[u8]) -> usize {
        match self {
            Compression::None | Compression::Gzip => 0,
            Compression::Snappy => SnappyDecoder::block_bytes_max(input),
            Compression::Lz4 => lz4::BLOCK_BYTES_MAX,
            Compression::Zstd => ZstdDecoder::window_bytes(input),
        }
    }

    /// Whether every client can decompress the valid `input`. Java cannot decompress an LZ4 frame with linked blocks.
    pub fn is_portable(self, input: &[u8]) -> bool {
        self != Compression::Lz4 || !lz4::has_linked_blocks(input)
    }

    /// Compresses the input with the default settings of the Java client.
    pub(super) fn compress(self, mut uncompressed: impl Read) -> io::Result<Vec<u8>> {
        let mut output = Vec::new();
        self.compress_into(&mut uncompressed, &mut output).map(|()| output)
    }

    pub(super) fn compress_into(self, uncompressed: &mut dyn Read, output: &mut dyn Write) -> io::Result<()> {
        match self {
            Compression::None => io::copy(uncompressed, output).map(drop),
            Compression::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(output, flate2::Compression::default());
                io::copy(uncompressed, &mut encoder)?;
                encoder.finish().map(drop)
            }
            Compression::Snappy => snappy::compress(uncompressed, output),
            Compression::Lz4 => {
                // The Java client can only read independent blocks, which are the library's default.
                let info = lz4_flex::frame::FrameInfo::new().block_size(lz4_flex::frame::BlockSize::Max64KB);
                let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(info, output);
                io::copy(uncompressed, &mut encoder)?;
                // Without this flush, a frame of one block would get a content size, unlike in release 0.8.
                encoder.flush()?;
                encoder.finish().map(drop).map_err(io::Error::other)
            }
            Compression::Zstd => {
                let mut context = Reused::take(&ZSTD, CCtx::sizeof);
                let mut encoder = zstd::Encoder::with_context(output, context.get());
                io::copy(uncompressed, &mut encoder)?;
                encoder.finish().map(drop)
            }
        }
    }

    pub(super) fn decompress_error(self, reason: impl fmt::Display) -> BatchError {
        BatchError::Decompress { codec: self, reason: reason.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crc::crc32c;

    /// Each replica compacts by itself, and a repair copies a part of a compacted file by its position. Replicas must
    /// therefore write the same bytes during a rolling upgrade too. The checksums are those of release 0.8.
    #[test]
    fn the_output_of_each_codec_is_the_same_in_every_release() {
        let checksum = |codec: Compression, records: u32| {
            let text: String = (0..records).map(|id| format!("order {id} of {}\n", id * id % 997)).collect();
            crc32c(&codec.compress(text.as_bytes()).unwrap())
        };
        let codecs = [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
        let expected = [
            [0x77ba_0ed4, 0xea55_0007],
            [0x15b3_52a7, 0x7c49_45e9],
            [0x0b15_1d8e, 0x00e1_f629],
            [0x15f2_c1a0, 0x678b_4f77],
        ];
        assert_eq!(codecs.map(|codec| [10, 10_000].map(|records| checksum(codec, records))), expected);
    }
}
