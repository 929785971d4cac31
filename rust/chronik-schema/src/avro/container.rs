//! Reads Avro object container files, which embed their schema.

use std::io::Read;

use flate2::bufread::DeflateDecoder;

use super::AvroSchema;
use super::decode::{Decoder, read_sequence};
use super::model::Model;
use crate::error::RecordError;
use crate::import_cache::ImportCache;
use crate::limits::{MAX_AVRO_CONTAINER_BLOCKS, MAX_AVRO_CONTAINER_BYTES};
use crate::value::Value;

const MAGIC: &[u8] = b"Obj\x01";
const SYNC_MARKER_BYTES: usize = 16;
const SNAPPY_CHECKSUM_BYTES: usize = 4;

/// Decodes an Avro container file into the list of its values. Returns `None` if `data` is not such a file.
pub fn decode_avro_container(data: &[u8]) -> Option<Result<Value, RecordError>> {
    data.strip_prefix(MAGIC).map(read_file)
}

fn read_file(after_magic: &[u8]) -> Result<Value, RecordError> {
    let no_types = Model::default();
    let mut file = Decoder::<false>::new(&no_types, after_magic);
    let (mut schema, mut codec): (&[u8], &[u8]) = (b"", b"null");
    file.read_blocks(|metadata, _| {
        match (metadata.read_length_prefixed()?, metadata.read_length_prefixed()?) {
            (b"avro.schema", value) => schema = value,
            (b"avro.codec", value) => codec = value,
            _ => {}
        }
        Ok(())
    })?;
    let schema = AvroSchema::parse(&String::from_utf8_lossy(schema), &[], &ImportCache::default())
        .map_err(|error| RecordError::new(format!("the embedded schema is invalid: {error}")))?;
    let sync_marker = file.take(SYNC_MARKER_BYTES)?;

    // The blocks are decoded together, so that the limits of a record apply to the whole file.
    let (mut payload, mut count, mut blocks) = (Vec::new(), 0_usize, 0);
    while !file.is_at_end() {
        blocks += 1;
        if blocks > MAX_AVRO_CONTAINER_BLOCKS {
            return Err(RecordError::new(format!(
                "the file has more than {MAX_AVRO_CONTAINER_BLOCKS} blocks"
            )));
        }
        count = count.saturating_add(file.read_length()?);
        payload.extend(decompress(
            codec,
            file.read_length_prefixed()?,
            MAX_AVRO_CONTAINER_BYTES - payload.len(),
        )?);
        if file.take(SYNC_MARKER_BYTES)? != sync_marker {
            return Err(corrupt_block("its sync marker differs from that of the file"));
        }
    }
    read_sequence(&schema.model, &schema.root, &payload, count)
}

fn decompress(codec: &[u8], block: &[u8], capacity: usize) -> Result<Vec<u8>, RecordError> {
    let check_length = |length: usize| {
        if length <= capacity {
            return Ok(());
        }
        Err(RecordError::new(format!(
            "the file decompresses to more than {} MiB",
            MAX_AVRO_CONTAINER_BYTES >> 20
        )))
    };
    match codec {
        b"null" => check_length(block.len()).map(|()| block.to_vec()),
        b"deflate" => {
            let mut bytes = Vec::new();
            DeflateDecoder::new(block)
                .take(capacity as u64 + 1)
                .read_to_end(&mut bytes)
                .map_err(corrupt_block)?;
            check_length(bytes.len()).map(|()| bytes)
        }
        b"snappy" => {
            let compressed = &block[..block.len().saturating_sub(SNAPPY_CHECKSUM_BYTES)];
            check_length(snap::raw::decompress_len(compressed).map_err(corrupt_block)?)?;
            snap::raw::Decoder::new().decompress_vec(compressed).map_err(corrupt_block)
        }
        other => Err(RecordError::new(format!(
            "unsupported codec {:.32}; expected null, deflate or snappy",
            String::from_utf8_lossy(other)
        ))),
    }
}

fn corrupt_block(cause: impl std::fmt::Display) -> RecordError {
    RecordError::new(format!("a block is corrupt: {cause}"))
}
