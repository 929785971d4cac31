//! Tests over all messages at once: round trips, the comparison with another implementation, hostile bytes.

mod allocation;
mod api;
mod batches;
mod frames;
mod golden;
mod golden_share;
mod golden_streams;
mod headers;
mod malicious_input;
mod oracle;
mod roundtrip;
mod schema;
use bytes::{Bytes, BytesMut};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::codec::{Message, Writer};
use crate::testing::sample::SampleSource;

/// Random bytes for a few structures.
pub(crate) fn sample_sources() -> impl Strategy<Value = SampleSource> {
    vec(any::<u8>(), 0..600).prop_map(SampleSource::new)
}

/// The bytes of a body in one piece.
pub(crate) fn encode_body<M: Message>(message: &M, version: i16) -> Bytes {
    let mut writer = Writer::new();
    message.encode(&mut writer, version).unwrap();
    concat_chunks(writer.finish())
}

/// Pieces as one.
pub(crate) fn concat_chunks(chunks: Vec<Bytes>) -> Bytes {
    chunks
        .iter()
        .fold(BytesMut::new(), |mut all, chunk| {
            all.extend_from_slice(chunk);
            all
        })
        .freeze()
}

/// A number of cases that keeps each test within a few seconds, and leaves no files behind.
pub(crate) fn config_with_cases(cases: u32) -> Config {
    Config { cases, failure_persistence: None, ..Config::default() }
}
