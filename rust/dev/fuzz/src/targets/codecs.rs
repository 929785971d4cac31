//! Fuzzes the compression codecs of record batches. Decompression must stop at the size limit, and compressed
//! data must round-trip.

use bytes::Bytes;
use chronik_wire::batch::{BatchBuilder, BatchView, Compression};
use chronik_wire::limits::MAX_DECOMPRESSED_BYTES;

use crate::FuzzOutcome;
use crate::input::Input;
use crate::memory::with_memory_limit;

/// An allowance for a codec's internal state. The window and tables of zstd are the largest.
const CODEC_BYTES: usize = 12 << 20;

/// Returns the memory limit for decompressing `input_bytes` bytes. The output limit counts three times
/// because a growing buffer is copied when it is reallocated.
pub(super) fn decompression_memory_limit(input_bytes: usize) -> usize {
    CODEC_BYTES + 3 * MAX_DECOMPRESSED_BYTES + 16 * input_bytes
}

/// Decompresses the input, or compresses it and decompresses the result. The first byte selects the codec and
/// the mode, and the rest is the data.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let choice = input.byte();
    let codec = Compression::ALL[usize::from(choice >> 1) % Compression::ALL.len()];
    let bytes = input.rest();
    if choice & 1 == 1 {
        check_round_trip(codec, bytes);
        return FuzzOutcome::Accepted;
    }
    let compressed = Bytes::copy_from_slice(bytes);
    let plain = with_memory_limit(codec.name(), decompression_memory_limit(bytes.len()), || {
        codec.decompress(&compressed)
    });
    let Ok(plain) = plain else { return FuzzOutcome::Rejected };
    let allowed = MAX_DECOMPRESSED_BYTES.max(bytes.len());
    assert!(plain.len() <= allowed, "{codec} gave {} bytes for {}", plain.len(), bytes.len());
    FuzzOutcome::Accepted
}

fn check_round_trip(codec: Compression, value: &[u8]) {
    let batch = BatchBuilder::new().compression(codec).record(1, None, Some(value)).build();
    let batch = BatchView::parse(batch.expect("a small batch can be written")).expect("our own batch parses");
    let mut records = batch.records().expect("our own batch decompresses");
    let record = records.next().expect("there is one record").expect("our own record decodes");
    assert_eq!(record.value.as_deref(), Some(value), "{codec}");
}

/// Returns inputs for every codec in both modes, and one in raw snappy format, which chronik reads but does
/// not write.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (position, codec) in Compression::ALL.iter().enumerate() {
        let plain = vec![b'x'; 300];
        let batch = BatchBuilder::new().compression(*codec).record(1, Some(b"key"), Some(&plain)).build();
        let batch = batch.expect("a small batch can be written");
        let choice = (position as u8) << 1;
        seeds.push([&[choice][..], &batch[chronik_wire::batch::HEADER_BYTES..]].concat());
        seeds.push([&[choice | 1][..], b"abcabcabcabc"].concat());
    }
    // Raw snappy that declares five bytes and starts with a four-byte literal.
    seeds.push(vec![4, 5, 0b1100, b'a', b'b', b'c', b'd', 0]);
    seeds
}
