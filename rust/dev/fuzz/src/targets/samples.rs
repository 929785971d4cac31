//! Generates valid messages from the input. Each must survive a round trip through both chronik's codec and
//! the `kafka-protocol` crate, and must not decode when truncated.

use crate::FuzzOutcome;
use crate::input::Input;
use crate::messages::{self, MessageType};

/// Generates and checks one message. The first two bytes select the message type and version, and the rest
/// fills its fields.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let (message_type, version) = MessageType::choose(&mut input);
    let bytes = (message_type.sample)(input.rest().to_vec(), version);
    let again = (message_type.canonicalize)(bytes.clone(), version);
    assert_eq!(again.as_ref(), Some(&bytes), "{} version {version}", message_type.name);
    if let Some(reference) = (message_type.reference_round_trip)(&bytes, version) {
        assert_eq!(reference, bytes, "{} version {version}", message_type.name);
    }
    for cut in [bytes.len() / 2, bytes.len().saturating_sub(1)] {
        if cut < bytes.len() {
            let prefix = (message_type.canonicalize)(bytes.slice(..cut), version);
            assert_eq!(prefix, None, "{} version {version} is complete after {cut} bytes", message_type.name);
        }
    }
    FuzzOutcome::Accepted
}

/// Returns an input for every message in every version.
pub fn seeds() -> Vec<Vec<u8>> {
    let each = |(index, message_type): (usize, &'static MessageType)| {
        message_type.versions.clone().map(move |version| {
            let fill = (0..120_u8).map(|byte| byte.wrapping_mul(37));
            MessageType::selector_bytes(index, version).into_iter().chain(fill).collect()
        })
    };
    messages::all().iter().enumerate().flat_map(each).collect()
}
