//! The tests of this crate, and the helpers that they share.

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

/// Returns a strategy that generates enough random bytes to sample a few structures.
pub(crate) fn sample_sources() -> impl Strategy<Value = SampleSource> {
    vec(any::<u8>(), 0..600).prop_map(SampleSource::new)
}

/// Encodes a message body into one contiguous buffer.
pub(crate) fn encode_body<M: Message>(message: &M, version: i16) -> Bytes {
    let mut writer = Writer::new();
    message.encode(&mut writer, version).unwrap();
    concat_chunks(writer.finish())
}

pub(crate) fn concat_chunks(chunks: Vec<Bytes>) -> Bytes {
    chunks
        .iter()
        .fold(BytesMut::new(), |mut all, chunk| {
            all.extend_from_slice(chunk);
            all
        })
        .freeze()
}

/// Returns a proptest configuration that runs `cases` cases and writes no regression files. Callers choose a
/// number that keeps the test within a few seconds.
pub(crate) fn config_with_cases(cases: u32) -> Config {
    Config { cases, failure_persistence: None, ..Config::default() }
}
