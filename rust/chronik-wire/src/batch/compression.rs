//! The compression codecs of record batches. Records are decompressed either as a stream, or into memory up
//! to a size limit.

use std::fmt;
use std::io::{self, Cursor, Read};

use bytes::Bytes;

use super::BatchError;
use crate::limits::{MAX_DECOMPRESSED_BYTES, MAX_SNAPPY_RATIO, MAX_ZSTD_WINDOW_LOG};

/// The compression codec of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Compression {
    #[default]
    None,
    Gzip,
    /// Snappy, either raw or with the framing of the xerial Java library.
    Snappy,
    /// The LZ4 frame format.
    Lz4,
    Zstd,
}

/// The magic bytes of the xerial framing. Two 32-bit version numbers follow them.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_BYTES: usize = 16;
/// The uncompressed size of the blocks written in the xerial framing.
const XERIAL_BLOCK_BYTES: usize = 32 * 1024;

/// The magic number of an LZ4 frame. It is checked because the library also accepts the legacy format, whose
/// block size is fixed at 8 MiB: four bytes of input would allocate twice that. Java rejects the legacy
/// format too, and no client writes it.
const LZ4_MAGIC: &[u8] = &0x184D_2204_u32.to_le_bytes();

impl Compression {
    pub const ALL: [Compression; 5] =
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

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

    /// Returns the codec's id, as stored in the batch attributes.
    pub const fn id(self) -> i16 {
        self as i16
    }

    /// Returns the codec's name, as used in `compression.type`.
    pub const fn name(self) -> &'static str {
        match self {
            Compression::None => "none",
            Compression::Gzip => "gzip",
            Compression::Snappy => "snappy",
            Compression::Lz4 => "lz4",
            Compression::Zstd => "zstd",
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
        self.decompressing_reader(input)?
            .take(read_limit)
            .read_to_end(&mut output)
            .map_err(|error| self.decompress_error(error))?;
        if output.len() > limit {
            return Err(BatchError::DecompressionBomb { codec: self, limit });
        }
        Ok(Bytes::from(output))
    }

    /// Returns a reader that decompresses `input` as a stream.
    pub(super) fn decompressing_reader<'a>(self, input: &'a [u8]) -> Result<Box<dyn Read + 'a>, BatchError> {
        Ok(match self {
            Compression::None => Box::new(input),
            Compression::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(input)),
            Compression::Snappy => {
                Box::new(SnappyReader::new(input).map_err(|error| self.decompress_error(error))?)
            }
            Compression::Lz4 if !input.starts_with(LZ4_MAGIC) => {
                return Err(self.decompress_error("unsupported frame format"));
            }
            Compression::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(input)),
            Compression::Zstd => {
                let decoder = zstd::stream::read::Decoder::with_buffer(Cursor::new(input));
                let mut decoder = decoder.map_err(|error| self.decompress_error(error))?;
                decoder.window_log_max(MAX_ZSTD_WINDOW_LOG).map_err(|error| self.decompress_error(error))?;
                Box::new(decoder)
            }
        })
    }

    /// Compresses the input with the default settings of the Java client.
    pub(super) fn compress(self, mut uncompressed: impl Read) -> io::Result<Vec<u8>> {
        match self {
            Compression::None => {
                let mut output = Vec::new();
                uncompressed.read_to_end(&mut output).map(|_| output)
            }
            Compression::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
                io::copy(&mut uncompressed, &mut encoder)?;
                encoder.finish()
            }
            Compression::Snappy => compress_xerial_snappy(uncompressed),
            Compression::Lz4 => {
                // The Java client can only read independent blocks, which are the library's default.
                let info = lz4_flex::frame::FrameInfo::new().block_size(lz4_flex::frame::BlockSize::Max64KB);
                let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(info, Vec::new());
                io::copy(&mut uncompressed, &mut encoder)?;
                encoder.finish().map_err(io::Error::other)
            }
            Compression::Zstd => zstd::stream::encode_all(uncompressed, zstd::DEFAULT_COMPRESSION_LEVEL),
        }
    }

    pub(super) fn decompress_error(self, reason: impl fmt::Display) -> BatchError {
        BatchError::Decompress { codec: self, reason: reason.to_string() }
    }
}

impl fmt::Display for Compression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Decompresses Snappy data block by block. Raw Snappy is a single block; the xerial framing has any number.
struct SnappyReader<'a> {
    rest: &'a [u8],
    framed: bool,
    uncompressed: Vec<u8>,
    read_position: usize,
}

impl<'a> SnappyReader<'a> {
    fn new(input: &'a [u8]) -> io::Result<SnappyReader<'a>> {
        let framed = input.starts_with(XERIAL_MAGIC);
        let from = if framed { XERIAL_HEADER_BYTES } else { 0 };
        let rest = input.get(from..).ok_or_else(|| io::Error::other("header is truncated"))?;
        Ok(SnappyReader { rest, framed, uncompressed: Vec::new(), read_position: 0 })
    }

    fn next_block(&mut self) -> io::Result<&'a [u8]> {
        if !self.framed {
            return Ok(std::mem::take(&mut self.rest));
        }
        let (length, after_length) = self
            .rest
            .split_first_chunk::<4>()
            .ok_or_else(|| io::Error::other("block length is truncated"))?;
        let length = u32::from_be_bytes(*length) as usize;
        let (block, rest) =
            after_length.split_at_checked(length).ok_or_else(|| io::Error::other("block is truncated"))?;
        self.rest = rest;
        Ok(block)
    }

    /// Decompresses one block. The uncompressed size that the block declares is validated before memory is
    /// allocated.
    fn decompress_block(&mut self, block: &[u8]) -> io::Result<()> {
        let claimed = snap::raw::decompress_len(block)?;
        if claimed > block.len().saturating_mul(MAX_SNAPPY_RATIO) {
            return Err(io::Error::other("a block declares an impossible uncompressed size"));
        }
        self.uncompressed.resize(claimed, 0);
        self.read_position = 0;
        snap::raw::Decoder::new().decompress(block, &mut self.uncompressed)?;
        Ok(())
    }
}

impl Read for SnappyReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.read_position == self.uncompressed.len() && !self.rest.is_empty() {
            let block = self.next_block()?;
            self.decompress_block(block)?;
        }
        let mut unread = self.uncompressed.get(self.read_position..).unwrap_or_default();
        let read = unread.read(buffer)?;
        self.read_position += read;
        Ok(read)
    }
}

fn compress_xerial_snappy(mut uncompressed: impl Read) -> io::Result<Vec<u8>> {
    let mut output = XERIAL_MAGIC.to_vec();
    output.extend_from_slice(&1u32.to_be_bytes());
    output.extend_from_slice(&1u32.to_be_bytes());
    let mut block = Vec::with_capacity(XERIAL_BLOCK_BYTES);
    loop {
        block.clear();
        uncompressed.by_ref().take(XERIAL_BLOCK_BYTES as u64).read_to_end(&mut block)?;
        if block.is_empty() {
            return Ok(output);
        }
        let compressed = snap::raw::Encoder::new().compress_vec(&block).map_err(io::Error::other)?;
        output.extend_from_slice(&(compressed.len() as u32).to_be_bytes());
        output.extend_from_slice(&compressed);
    }
}
