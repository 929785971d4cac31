//! The bytes with which a record names its schema.

use chronik_schema::Format;
use chronik_schema::framing::{Frame, SchemaId};

#[test]
fn a_prefix_has_the_id_and_the_message_indexes() {
    for (format, message, prefix) in [
        (Format::Avro, &[][..], &[0, 0, 0, 1, 2][..]),
        (Format::Protobuf, &[0], &[0, 0, 0, 1, 2, 0]),
        (Format::Protobuf, &[1, 64], &[0, 0, 0, 1, 2, 4, 2, 0x80, 1]),
    ] {
        assert_eq!(SchemaId::Id(258).frame(format, message), prefix);
        let data = [prefix, b"payload"].concat();
        let frame = Frame::read(None, &data).unwrap();
        assert_eq!(
            (frame.id, frame.body(format).unwrap()),
            (SchemaId::Id(258), (message.to_vec(), &b"payload"[..]))
        );
    }
}

#[test]
fn with_a_header_all_of_the_data_is_payload() {
    let header = [&[1][..], &[0xab; 16], &[2, 6]].concat();
    let frame = Frame::read(Some(&header), b"\0data").unwrap();
    assert_eq!(frame.id.to_string(), "abababab-abab-abab-abab-abababababab");
    assert_eq!(frame.body(Format::Protobuf).unwrap(), (vec![3], &b"\0data"[..]));
}

#[test]
fn invalid_frames_are_rejected() {
    assert!(Frame::read(None, b"{}").unwrap_err().message.starts_with("Unknown magic byte 0x7b"));
    for data in [&[][..], &[0, 0, 0, 1], &[1; 16]] {
        assert!(Frame::read(None, data).unwrap_err().message.contains("too few"));
    }
    for indexes in [&[][..], &[1], &[2], &[2, 1], &[0xfe, 0xff, 0xff, 0xff, 0x0f]] {
        let data = [&[0; 5][..], indexes].concat();
        assert!(Frame::read(None, &data).unwrap().body(Format::Protobuf).is_err(), "{indexes:?}");
    }
}
