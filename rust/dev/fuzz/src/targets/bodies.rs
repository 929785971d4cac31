//! Fuzzes the decoding of all message bodies. Responses are included because chronik's own clients decode
//! them.

use bytes::Bytes;

use crate::FuzzOutcome;
use crate::input::Input;
use crate::memory::with_decode_memory_limit;
use crate::messages::{self, MessageType};

/// Decodes the input as a message body. The first two bytes select the message type and version, and the rest
/// is the body.
///
/// If the body decodes, its canonical encoding must survive a round trip unchanged, through both chronik and
/// `kafka-protocol`.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let (message_type, version) = MessageType::choose(&mut input);
    let bytes = Bytes::copy_from_slice(input.rest());
    // Pass twice the input size, because the memory limit is meant for decoding alone and `canonicalize` also
    // encodes the message again.
    let canonical = with_decode_memory_limit(message_type.name, 2 * bytes.len(), || {
        (message_type.canonicalize)(bytes.clone(), version)
    });
    let Some(canonical) = canonical else { return FuzzOutcome::Rejected };
    let again = (message_type.canonicalize)(canonical.clone(), version).expect("our own encoding decodes");
    assert_eq!(again, canonical, "{} version {version}", message_type.name);
    if let Some(reference) = (message_type.reference_round_trip)(&canonical, version) {
        assert_eq!(reference, canonical, "{} version {version}", message_type.name);
    }
    FuzzOutcome::Accepted
}

/// Returns a sample of every message in its latest version.
pub fn seeds() -> Vec<Vec<u8>> {
    let to_seed = |(index, message_type): (usize, &MessageType)| {
        let version = *message_type.versions.end();
        [&MessageType::selector_bytes(index, version)[..], &(message_type.sample)(vec![1; 64], version)]
            .concat()
    };
    messages::all().iter().enumerate().map(to_seed).collect()
}
