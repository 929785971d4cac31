//! Fuzzes the schema id and the message indexes of a record. A frame that is read and written again must mean the same.

use chronik_schema::Format;
use chronik_schema::framing::{Frame, SchemaId};

use crate::FuzzOutcome;

/// Reads the input both as a value with a prefix and as a header, for every format.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let (prefixed, in_header) = (Frame::read(None, data), Frame::read(Some(data), b"payload"));
    assert_eq!(prefixed.is_ok(), in_header.is_ok());
    let (Ok(prefixed), Ok(in_header)) = (prefixed, in_header) else { return FuzzOutcome::Rejected };
    for format in Format::ALL {
        let Ok((message, payload)) = prefixed.body(format) else { continue };
        assert!(data.ends_with(payload));
        assert_eq!(in_header.body(format), Ok((message.clone(), &b"payload"[..])));
        let written = [&prefixed.id.frame(format, &message), payload].concat();
        let again = Frame::read(None, &written).expect("a written frame is valid");
        assert_eq!((again.id, again.body(format)), (prefixed.id, Ok((message, payload))));
    }
    FuzzOutcome::Accepted
}

/// Returns frames with an id and with a guid.
pub fn seeds() -> Vec<Vec<u8>> {
    vec![
        SchemaId::Id(7).frame(Format::Protobuf, &[0]),
        SchemaId::Guid([7; 16]).frame(Format::Protobuf, &[1, 300, 0]),
    ]
}
