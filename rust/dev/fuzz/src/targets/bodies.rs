//! Bytes as the body of any message, requests and responses alike: clients decode, too.

use bytes::Bytes;

use crate::FuzzOutcome;
use crate::input::Input;
use crate::memory::with_decode_memory_limit;
use crate::messages::{self, MessageType};

/// The first two bytes choose message and version, the rest is the body. What decodes must encode to a form that
/// decodes to itself, and that the other implementation reads and writes alike.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let (message_type, version) = MessageType::choose(&mut input);
    let bytes = Bytes::copy_from_slice(input.rest());
    // Decoding is bounded by 16 times the input; what is decoded is encoded once more.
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

/// A sample of every message in its newest version.
pub fn seeds() -> Vec<Vec<u8>> {
    let to_seed = |(index, message_type): (usize, &MessageType)| {
        let version = *message_type.versions.end();
        [&MessageType::selector_bytes(index, version)[..], &(message_type.sample)(vec![1; 64], version)]
            .concat()
    };
    messages::all().iter().enumerate().map(to_seed).collect()
}
