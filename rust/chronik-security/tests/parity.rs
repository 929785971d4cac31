//! Checks that chronik derives the same identities as Apache Kafka. `tests/tools/parity/identities` generates
//! the cases and records the results of Kafka's classes, in which `null` means that the input is rejected.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use chronik_metadata::Acl;
use chronik_metadata::acl_kinds::LITERAL;
use chronik_security::*;
use serde_json::Value;
use x509_cert::der::Decode;

const RECORDING: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools/parity/kafka-4.4.0/identities");

fn load_cases(kind: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(format!("{RECORDING}/{kind}.jsonl")).unwrap();
    let cases: Vec<Value> = text.lines().map(|line| line.parse().unwrap()).collect();
    assert!(
        cases.iter().filter(|case| !case["kafka"].is_null()).count() > 10,
        "Kafka rejected nearly everything"
    );
    cases
}

fn assert_matches_kafka(kind: &str, chronik: impl Fn(&str, &Value) -> Value) {
    let difference = |case: Value| {
        let result = chronik(case["input"].as_str().unwrap(), &case);
        (result != case["kafka"]).then(|| format!("{case}\n  chronik: {result}\n"))
    };
    let differences: String = load_cases(kind).into_iter().filter_map(difference).collect();
    assert!(differences.is_empty(), "{differences}");
}

fn decode_hex(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

#[test]
fn subjects_are_formatted_as_in_kafka() {
    assert_matches_kafka("subjects", |der, case| {
        let name = DistinguishedName::from_der(&decode_hex(der)).unwrap().to_string();
        // An intentional difference: where Kafka prints U+FFFD for bytes that it cannot decode, chronik
        // prints the value in hexadecimal.
        if case["kafka"].as_str().is_some_and(|kafka| kafka.contains(char::REPLACEMENT_CHARACTER)) {
            assert!(name.contains("=#") && !name.contains(char::REPLACEMENT_CHARACTER), "{name}");
            return case["kafka"].clone();
        }
        name.into()
    });
}

/// Release 0.1 formatted names with the `x509-cert` crate.
#[test]
fn every_subject_keeps_the_principal_of_release_0_1() {
    let mut changed = 0;
    for case in load_cases("subjects") {
        let der = decode_hex(case["input"].as_str().unwrap());
        let Ok(before) = x509_cert::name::Name::from_der(&der) else { continue };
        // Skip cases that are not valid DER, which requires the attributes of a set to be sorted.
        // Certificates are DER.
        if x509_cert::der::Encode::to_der(&before).unwrap() != der {
            continue;
        }
        let name = DistinguishedName::from_der(&der).unwrap();
        assert_eq!(name.to_legacy_string(), before.to_string());
        // Skip names in which release 0.1 printed a known attribute as `2.5.4.3=#` instead of `CN=`. That
        // depended on the ASN.1 string type, which a principal in Kafka's format does not show.
        let has_keyword = |oid: &str| {
            ["3", "6", "7", "8", "9", "10", "11"].contains(&oid.trim_start_matches("2.5.4."))
                || oid.starts_with("0.9.")
        };
        if before.iter().any(|attribute| {
            has_keyword(&attribute.oid.to_string()) && attribute.to_string().starts_with(char::is_numeric)
        }) {
            continue;
        }
        // Also skip values that begin with NUL, because Kafka's format does not distinguish them from a
        // BMPString.
        if before.to_string().contains(r"=\00") {
            continue;
        }
        let principal = format!("{USER}{name}");
        let legacy = LegacyPrincipal::from_principal(&principal, false).filter(|legacy| legacy.grants);
        changed += usize::from(legacy.is_some());
        assert_eq!(legacy.map_or(principal, |legacy| legacy.name), format!("{USER}{before}"));
    }
    assert!(changed > 20, "{changed}");
}

#[test]
fn an_acl_with_javas_text_of_an_address_matches_only_that_address() {
    let address = |case: &Value| {
        let bytes = decode_hex(case["input"].as_str().unwrap());
        <[u8; 4]>::try_from(&bytes[..])
            .map_or_else(|_| <[u8; 16]>::try_from(&bytes[..]).unwrap().into(), IpAddr::from)
    };
    let cases = load_cases("addresses");
    for case in &cases {
        let acls = AclIndex::new(&[Acl {
            resource_type: ResourceType::Topic as u8,
            pattern_type: LITERAL,
            resource_name: "t".to_owned(),
            principal: "User:*".to_owned(),
            host: case["kafka"].as_str().unwrap().to_owned(),
            operation: Operation::Read as u8,
            permission: 3,
        }]);
        for client in &cases {
            let requester = AclRequester { principal: "User:alice", legacy: None, host: address(client) };
            let decision = acls.authorize(requester, Operation::Read, ResourceType::Topic, "t");
            assert_eq!(
                matches!(decision, AclDecision::Allowed(_)),
                client["kafka"] == case["kafka"],
                "{case} {client}"
            );
        }
    }
}

#[test]
fn jaas_entries_are_parsed_as_in_kafka() {
    assert_matches_kafka("jaas", |text, _| match parse_plain_users(text) {
        Ok(users) => users.iter().map(|(user, password)| (user.clone(), password.reveal())).collect(),
        Err(_) => Value::Null,
    });
}

#[test]
fn mapping_rules_give_the_same_principals_as_kafka() {
    assert_matches_kafka("rules", |text, case| {
        let names = case["names"].as_array().unwrap().iter().map(|name| name.as_str().unwrap());
        match PrincipalRules::parse(text) {
            Ok(rules) => names
                .map(|name| rules.map_formatted_name(name).ok().map(|user| user[USER.len()..].to_owned()))
                .collect(),
            // Kafka detects an invalid replacement only when a client connects.
            Err(error) if error.contains("replacement $") => names.map(|_| Value::Null).collect(),
            Err(_) => Value::Null,
        }
    });
}

#[test]
fn tokens_are_validated_as_in_kafka() {
    let issuer = TokenIssuer::new().unwrap();
    assert_matches_kafka("tokens", |claims, case| {
        let config = [
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            (KEY_SET_URL, "the issuer"),
            (EXPECTED_AUDIENCE, case["audience"].as_str().unwrap()),
        ];
        let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let settings = SaslSettings::from_config(&config, "X", &|_| {
            Ok(Arc::new(KeySet::parse(&issuer.public_jwks_json())?))
        });
        let header = format!(r#"{{"alg":"ES256"{}}}"#, case["header"].as_str().unwrap());
        let token =
            issuer.sign(&Value::from_str(&header).unwrap(), &Value::from_str(claims).unwrap()).unwrap();
        let rules = settings.unwrap().token_rules.unwrap();
        let user = rules.validate(&token, 1_800_000_000_000).ok().map(|bearer| bearer.user);
        if case["audience"] == "" && !Value::from_str(claims).unwrap()["aud"].is_null() {
            // A documented difference: Kafka 4.4 starts without an expected audience only if it may ignore the claim.
            assert_eq!(user, None, "{claims}");
            return case["kafka"].clone();
        }
        user.into()
    });
}
