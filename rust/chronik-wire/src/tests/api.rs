//! Tests the API table and the error codes against the message declarations and the `kafka-protocol` crate.

use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::HeaderVersion;

use crate::api::{ApiKey, Request};
use crate::for_each_api;
use crate::messages::*;

#[test]
fn header_versions_match_kafka_schema() {
    fn check<R: Request, TheirRequest: HeaderVersion, TheirResponse: HeaderVersion>() {
        for version in R::VERSIONS {
            let (request, response) =
                (R::KEY.request_header_version(version), R::KEY.response_header_version(version));
            assert_eq!(request, TheirRequest::header_version(version), "{} {version}", R::NAME);
            assert_eq!(response, TheirResponse::header_version(version), "{} {version}", R::NAME);
        }
    }
    let mut checked = Vec::new();
    macro_rules! each {
        ($request:ident, $response:ident) => {
            check::<$request, theirs::$request, theirs::$response>();
            checked.push($request::KEY);
        };
    }
    for_each_api!(each);
    assert_eq!(checked, ApiKey::ALL, "an api is missing from for_each_api");
}

#[test]
fn api_keys_are_sorted_unique_and_match_kafka_schema() {
    assert!(ApiKey::ALL.windows(2).all(|pair| pair[0] < pair[1]));
    for &api in ApiKey::ALL {
        assert_eq!(ApiKey::from_i16(api as i16), Some(api));
        let theirs = theirs::ApiKey::try_from(api as i16).map(|key| format!("{key:?}"));

        assert_eq!(theirs, Ok(format!("{api:?}")));
    }
    assert_eq!(ApiKey::from_i16(-1), None);
    assert_eq!(ApiKey::from_i16(7), None);
}

#[test]
fn only_produce_advertises_versions_it_cannot_decode() {
    for &api in ApiKey::ALL {
        let same = api.versions() == api.decodable_versions();
        assert_eq!(same, api != ApiKey::Produce, "{api}");
    }
    assert_eq!((ApiKey::Produce.versions(), ApiKey::Produce.decodable_versions()), (0..=13, 3..=13));
}

#[test]
fn error_codes_match_kafka_schema() {
    use crate::error_code::ErrorCode;
    use kafka_protocol::ResponseError;

    for code in ErrorCode::ALL {
        let Some(theirs) = ResponseError::try_from_code(code.0) else {
            assert_eq!(*code, ErrorCode::NONE);
            continue;
        };
        if !matches!(theirs, ResponseError::Unknown(_)) {
            let converted = to_upper_snake_case(&format!("{theirs:?}"));
            assert_eq!(code.name(), Some(converted.as_str()), "{code}");
        }
    }
    assert_eq!(ErrorCode(999).name(), None);
    assert_eq!(ErrorCode(999).to_string(), "error 999");
    assert_eq!(ErrorCode::OFFSET_NOT_AVAILABLE.to_string(), "OFFSET_NOT_AVAILABLE (78)");
}

/// Converts `NotLeaderOrFollower` to `NOT_LEADER_OR_FOLLOWER`.
fn to_upper_snake_case(name: &str) -> String {
    let mut converted = String::new();
    for (at, letter) in name.char_indices() {
        if at > 0 && letter.is_uppercase() {
            converted.push('_');
        }
        converted.extend(letter.to_uppercase());
    }
    converted
}
