//! Fuzzes flexible headers and bodies (KIP-482) with unknown tagged fields of arbitrary number and size, and
//! with trailing bytes.

use bytes::Bytes;
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::codec::{DecodeErrorKind, Reader, Writer};
use chronik_wire::for_each_api;
use chronik_wire::header::{HeaderError, RequestHeader, decode_request};
use chronik_wire::limits::MAX_TAGGED_FIELDS;
use chronik_wire::messages::*;

use crate::FuzzOutcome;
use crate::input::Input;
use crate::memory::with_decode_memory_limit;
use crate::messages::encode_body;

/// No schema uses this tag or a higher one. Kafka's tags start at 0, and chronik's own at 10,000.
const UNKNOWN_TAG_FIRST: u32 = 12_000;

/// The data that the input adds to a default request.
struct Additions<'a> {
    header_tags: Vec<&'a [u8]>,
    /// Whether the header has one more tagged field than the limit allows.
    too_many: bool,
    body_tags: Vec<&'a [u8]>,
    trailing: &'a [u8],
}

/// Builds and decodes a request. The first byte selects an API, the second one of its flexible versions, and
/// the rest the data to add.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let Some(api) = input.one_of(ApiKey::ALL) else { return FuzzOutcome::Rejected };
    let flexible: Vec<i16> =
        api.decodable_versions().filter(|version| *version >= api.flexible_from()).collect();
    let Some(version) = input.one_of(&flexible) else { return FuzzOutcome::Rejected };
    let too_many = input.byte() == 0xff;
    let additions = Additions {
        header_tags: read_tags(&mut input),
        too_many,
        body_tags: read_tags(&mut input),
        trailing: input.rest(),
    };
    macro_rules! of_api {
        ($request:ident, $response:ident) => {
            if api == $request::KEY {
                return check_request::<$request>(version, &additions);
            }
        };
    }
    for_each_api!(of_api);
    panic!("{api} is in the API table but has no message type")
}

fn read_tags<'a>(input: &mut Input<'a>) -> Vec<&'a [u8]> {
    let count = input.below(8);
    let mut tag = || {
        let length = usize::from(input.byte());
        input.take(length)
    };
    (0..count).map(|_| tag()).collect()
}

fn check_request<R: Request>(version: i16, additions: &Additions<'_>) -> FuzzOutcome {
    let plain = encode_body(&R::default(), version);
    // The encoding of a default body ends with its number of tagged fields, which is 0.
    let (count, fields) = plain.split_last().expect("a flexible body has tagged fields");
    assert_eq!(*count, 0, "{} version {version}", R::NAME);
    let mut writer = Writer::new();
    writer.put_i16(R::KEY as i16);
    writer.put_i16(version);
    writer.put_i32(77);
    writer.put_i16(-1);
    if additions.too_many {
        put_too_many_tags(&mut writer);
    } else {
        put_tags(&mut writer, &additions.header_tags);
    }
    writer.put_bytes(&Bytes::copy_from_slice(fields));
    put_tags(&mut writer, &additions.body_tags);
    writer.put_bytes(&Bytes::copy_from_slice(additions.trailing));
    let frame = Bytes::from(writer.finish().concat());

    with_decode_memory_limit(R::NAME, frame.len(), || {
        let mut reader = Reader::new(frame.clone());
        let header = match RequestHeader::read(&mut reader) {
            Err(HeaderError::Malformed(error)) if additions.too_many => {
                assert!(matches!(error.kind, DecodeErrorKind::TooManyTaggedFields { .. }), "{error}");
                return FuzzOutcome::Rejected;
            }
            header => header.expect("unknown tagged fields are skipped"),
        };
        assert!(!additions.too_many, "a header with too many tagged fields was accepted");
        assert_eq!((header.api, header.version, header.correlation_id), (R::KEY, version, 77));
        let request = decode_request::<R>(reader, version).expect("bytes after the body are ignored");
        assert_eq!(encode_body(&request, version), plain, "{} version {version}", R::NAME);
        FuzzOutcome::Accepted
    })
}

fn put_tags(writer: &mut Writer, tags: &[&[u8]]) {
    writer.put_unsigned_varint(tags.len() as u32);
    for (position, tag) in tags.iter().enumerate() {
        writer.put_unsigned_varint(UNKNOWN_TAG_FIRST + position as u32);
        writer.put_unsigned_varint(tag.len() as u32);
        writer.put_bytes(&Bytes::copy_from_slice(tag));
    }
}

fn put_too_many_tags(writer: &mut Writer) {
    writer.put_unsigned_varint(MAX_TAGGED_FIELDS + 1);
    for position in 0..=MAX_TAGGED_FIELDS {
        writer.put_unsigned_varint(UNKNOWN_TAG_FIRST + position);
        writer.put_unsigned_varint(0);
    }
}

/// Returns one input per API, and inputs for each kind of added data.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds: Vec<Vec<u8>> = (0..ApiKey::ALL.len() as u8).map(|api| vec![api, 1, 0, 0, 0]).collect();
    for api in [0, 5] {
        seeds.push(vec![api, 1, 0xff]);
        seeds.push(vec![api, 1, 0, 2, 3, 1, 2, 3, 0, 1, 4, 9, 9, 9, 9]);
        seeds.push(vec![api, 1, 0, 0, 0, 5, 5, 5]);
    }
    seeds
}
