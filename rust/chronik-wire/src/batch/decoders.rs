//! Decompresses block by block, into a buffer that is reused without being cleared.

use std::cell::Cell;
use std::io::{self, BufRead, Cursor, Read};
use std::ops::Range;

use bytes::{Buf, Bytes};
use flate2::bufread::GzDecoder;
use zstd::zstd_safe::{
    DCtx, DParameter, InBuffer, OutBuffer, ResetDirective, find_frame_compressed_size, get_error_name,
    get_frame_content_size,
};

use super::reused::Reused;
use crate::limits::MAX_ZSTD_WINDOW_LOG;

/// The minimum size of the buffer, and the block size for codecs that have none.
const BLOCK_BYTES: usize = 32 << 10;

type GzipContext = Option<Box<GzDecoder<Cursor<Bytes>>>>;

thread_local! {
    static BUFFER: Cell<Option<Vec<u8>>> = const { Cell::new(None) };
    static GZIP: Cell<Option<GzipContext>> = const { Cell::new(None) };
    static ZSTD: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

pub(super) fn release_contexts() {
    drop((BUFFER.take(), GZIP.take(), ZSTD.take()));
}

pub(super) trait BlockDecoder {
    /// Decompresses the next block, which may be empty, and returns its range in `buffer`. Returns `None` at the end. The
    /// buffer may be lengthened, and is unchanged between calls.
    fn next_block(&mut self, buffer: &mut Vec<u8>) -> io::Result<Option<Range<usize>>>;

    /// Checks after the last block that consumers can decode the end too. Stored batches need not pass this.
    fn validate_end(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads the output of a [`BlockDecoder`].
pub(super) struct Decompressor {
    pub(super) decoder: Box<dyn BlockDecoder>,
    has_ended: bool,
    buffer: Reused<Vec<u8>>,
    unread: Range<usize>,
}

impl Decompressor {
    pub(super) fn new(decoder: impl BlockDecoder + 'static) -> Decompressor {
        let mut buffer = Reused::take(&BUFFER, Vec::capacity);
        grow(buffer.get(), BLOCK_BYTES);
        Decompressor { decoder: Box::new(decoder), has_ended: false, buffer, unread: 0..0 }
    }
}

pub(super) fn grow(buffer: &mut Vec<u8>, length: usize) {
    buffer.resize(length.max(buffer.len()), 0);
}

/// Removes `length` bytes from the front of `input`.
pub(super) fn take(input: &mut Bytes, length: usize) -> io::Result<Bytes> {
    if length <= input.len() { Ok(input.split_to(length)) } else { Err(truncated()) }
}

fn truncated() -> io::Error {
    io::Error::other("the data is truncated")
}

impl BufRead for Decompressor {
    #[inline]
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty() && !self.has_ended {
            match self.decoder.next_block(self.buffer.get())? {
                Some(block) => self.unread = block,
                None => self.has_ended = true,
            }
        }
        Ok(&self.buffer.get()[self.unread.clone()])
    }

    fn consume(&mut self, count: usize) {
        self.unread.start += count;
    }
}

impl Read for Decompressor {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?.read(target).inspect(|count| self.consume(*count))
    }
}

/// Uncompressed data.
impl BlockDecoder for Bytes {
    fn next_block(&mut self, buffer: &mut Vec<u8>) -> io::Result<Option<Range<usize>>> {
        let count = self.len().min(BLOCK_BYTES);
        self.copy_to_slice(&mut buffer[..count]);
        Ok((count > 0).then_some(0..count))
    }
}

/// Decodes one or more gzip members.
pub(super) struct GzipDecoder(Reused<GzipContext>);

impl GzipDecoder {
    pub(super) fn new(input: Bytes) -> GzipDecoder {
        let mut decoder = GzipDecoder(Reused::take(&GZIP, size_of_val));
        decoder.context().reset(Cursor::new(input));
        decoder
    }

    fn context(&mut self) -> &mut GzDecoder<Cursor<Bytes>> {
        self.0.get().get_or_insert_with(|| Box::new(GzDecoder::new(Cursor::default())))
    }
}

impl BlockDecoder for GzipDecoder {
    fn next_block(&mut self, buffer: &mut Vec<u8>) -> io::Result<Option<Range<usize>>> {
        let context = self.context();
        let count = context.read(&mut buffer[..BLOCK_BYTES])?;
        if count == 0 {
            let rest = std::mem::take(context.get_mut());
            if !rest.has_remaining() {
                return Ok(None);
            }
            context.reset(rest);
        }
        Ok(Some(0..count))
    }
}

impl Drop for GzipDecoder {
    fn drop(&mut self) {
        // The context outlives the batch, and must not keep its buffer allocated.
        *self.context().get_mut() = Cursor::default();
    }
}

/// Decodes one or more zstd frames.
pub(super) struct ZstdDecoder {
    context: Reused<DCtx<'static>>,
    input: Bytes,
    is_frame_complete: bool,
}

impl ZstdDecoder {
    pub(super) fn new(input: Bytes) -> io::Result<ZstdDecoder> {
        let mut context = Reused::take(&ZSTD, DCtx::sizeof);
        context.get().reset(ResetDirective::SessionOnly).map_err(zstd_error)?;
        context.get().set_parameter(DParameter::WindowLogMax(MAX_ZSTD_WINDOW_LOG)).map_err(zstd_error)?;
        Ok(ZstdDecoder { context, input, is_frame_complete: false })
    }

    /// Returns an upper bound for the largest window of any frame (RFC 8878, section 3.1.1.1).
    pub(super) fn window_bytes(mut input: &[u8]) -> usize {
        const WINDOW_DESCRIPTOR_AT: usize = 5;
        let mut largest = 0;
        while let Some(descriptor) = input.get(WINDOW_DESCRIPTOR_AT) {
            let content_bytes = get_frame_content_size(input).ok().flatten();
            largest = largest.max(content_bytes.unwrap_or(2_048 << (descriptor >> 3)));
            // Decoding fails in a frame whose end cannot be found.
            input =
                find_frame_compressed_size(input).ok().and_then(|end| input.get(end..)).unwrap_or_default();
        }
        largest.min(1 << MAX_ZSTD_WINDOW_LOG) as usize
    }
}

impl BlockDecoder for ZstdDecoder {
    fn next_block(&mut self, buffer: &mut Vec<u8>) -> io::Result<Option<Range<usize>>> {
        if self.is_frame_complete && self.input.is_empty() {
            return Ok(None);
        }
        let (mut input, mut output) =
            (InBuffer::around(&self.input), OutBuffer::around(&mut buffer[..BLOCK_BYTES]));
        self.is_frame_complete =
            self.context.get().decompress_stream(&mut output, &mut input).map_err(zstd_error)? == 0;
        let (consumed, count) = (input.pos(), output.pos());
        self.input.advance(consumed);
        if consumed + count == 0 { Err(truncated()) } else { Ok(Some(0..count)) }
    }
}

fn zstd_error(code: usize) -> io::Error {
    io::Error::other(get_error_name(code))
}
