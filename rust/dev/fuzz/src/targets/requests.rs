//! Fuzzes the decoding of a request frame: its header, version and body. This is the first code that parses
//! the bytes of an unauthenticated client.

use bytes::Bytes;
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::codec::{DecodeErrorKind, Message, Reader};
use chronik_wire::for_each_api;
use chronik_wire::header::{
    HeaderError, RequestHeader, decode_request, decode_response, encode_unsupported_version_response,
    request_frame,
};
use chronik_wire::messages::*;

use crate::FuzzOutcome;
use crate::memory::with_decode_memory_limit;
use crate::messages::{self, encode_body};

/// Decodes `data` as a request frame without its length prefix. A request that decodes must survive a round
/// trip through its encoding.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let frame = Bytes::copy_from_slice(data);
    let read = with_decode_memory_limit("a request", data.len(), || {
        let mut reader = Reader::new(frame.clone());
        RequestHeader::read(&mut reader).map(|header| (header, reader))
    });
    match read {
        Ok((header, reader)) => {
            let accepted = check_body(&header, reader, data.len());
            assert!(
                header.api.decodable_versions().contains(&header.version),
                "{} version {}",
                header.api,
                header.version
            );
            FuzzOutcome::accepted_if(accepted)
        }
        Err(error) => {
            check_header_error(error);
            FuzzOutcome::Rejected
        }
    }
}

fn check_body(header: &RequestHeader, reader: Reader, frame_bytes: usize) -> bool {
    macro_rules! of_api {
        ($request:ident, $response:ident) => {
            if header.api == $request::KEY {
                return check_typed_body::<$request>(header, reader, frame_bytes);
            }
        };
    }
    for_each_api!(of_api);
    panic!("{} is in the API table but has no message type", header.api)
}

fn check_typed_body<R: Request>(header: &RequestHeader, reader: Reader, frame_bytes: usize) -> bool {
    let version = header.version;
    let decoded = with_decode_memory_limit(R::NAME, frame_bytes, || decode_request::<R>(reader, version));
    let Ok(request) = decoded else { return false };
    let client_id = header.client_id.as_deref();
    let chunks = request_frame(version, header.correlation_id, client_id, &request)
        .expect("a decoded request encodes");
    // Skip the length prefix.
    let mut again = Reader::new(Bytes::from(chunks.concat()).slice(4..));
    assert_eq!(RequestHeader::read(&mut again).as_ref(), Ok(header));
    let same = decode_request::<R>(again, version).expect("our own encoding decodes");
    assert_eq!(encode_body(&same, version), encode_body(&request, version), "{} version {version}", R::NAME);
    true
}

/// Checks that a header error is justified. For an unsupported version of ApiVersions, the error response
/// must be readable as version 0 (KIP-511).
fn check_header_error(error: HeaderError) {
    match error {
        HeaderError::UnsupportedVersion { api: ApiKey::ApiVersions, version, correlation_id } => {
            assert!(!ApiKey::ApiVersions.decodable_versions().contains(&version));
            let chunks = encode_unsupported_version_response(correlation_id, Vec::new())
                .expect("an empty table encodes");
            let response = decode_response::<ApiVersionsRequest>(Bytes::from(chunks.concat()), 0);
            let (echoed, response) = response.expect("the response decodes as version 0");
            assert_eq!((echoed, response.error_code.0), (correlation_id, 35));
        }
        HeaderError::UnsupportedVersion { api, version, .. } => {
            assert!(!api.decodable_versions().contains(&version), "{api} version {version}");
        }
        HeaderError::UnknownApi { key, .. } => assert_eq!(ApiKey::from_i16(key), None),
        HeaderError::Malformed(error) => {
            assert!(!matches!(error.kind, DecodeErrorKind::UnsupportedVersion { .. }), "{error}");
        }
    }
}

/// Returns every request in its oldest and its latest version.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    macro_rules! each {
        ($request:ident, $response:ident) => {
            for version in [*$request::VERSIONS.start(), *$request::VERSIONS.end()] {
                seeds.push(sample_frame::<$request>(version));
            }
        };
    }
    for_each_api!(each);
    // ApiVersions with a version that does not exist yet.
    seeds.push(vec![0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff]);
    seeds
}

fn sample_frame<R: Request>(version: i16) -> Vec<u8> {
    let at = messages::all().iter().position(|body| body.name == R::NAME);
    let sample = at.and_then(|at| messages::all().get(at)).map(|body| (body.sample)(vec![1; 64], version));
    let sample = sample.expect("every request is among the messages");
    let body = R::decode(&mut Reader::new(sample), version).expect("a sample decodes");
    request_frame(version, 7, Some("fuzz"), &body).expect("a sample encodes").concat().split_off(4)
}
