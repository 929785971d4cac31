//! Checks that chronik derives the same identities as Apache Kafka. `tests/tools/parity/identities` generates
//! the cases and records the results of Kafka's classes on Java 25. `null` means that the input is rejected.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use chronik_metadata::Acl;
use chronik_metadata::acl_kinds::LITERAL;
use chronik_security::*;
use serde_json::{Value, json};
use x509_cert::der::Decode;

const RECORDING: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools/parity/kafka-4.4.0/identities");

/// The subjects that chronik intentionally formats differently from Kafka on Java 25, each with chronik's
/// result. Changing a result would rename a principal, so its stored deny ACLs would no longer match. See
/// "Identities" in `docs/concepts/differences.md`.
const DIFFERENT_SUBJECTS: &[(&str, &str)] = &[
    // Java decodes a TeletexString or BMPString. chronik prints it in hexadecimal if it is not valid UTF-8.
    ("3011310f300d060355040314064dfc6c6c6572", "CN=#14064dfc6c6c6572"),
    ("30173115301306035504031e0c004d00fc006c006c00650072", "CN=#1e0c004d00fc006c006c00650072"),
    (
        "304b3116300b06035504061e04003e00fc300706035504071a003111300f060a0992268993f22c6401190c0100311e30\
         1c06146983f09da7ebcfdee0c7a1a7b2c0948cc8f9d77613040a3f5c5c",
        r"2.25.329800735698586629295641978511506172918=#13040a3f5c5c,DC=\00,C=#1e04003e00fc+L=#1a00",
    ),
    // Java decodes a BMPString as UTF-16. chronik reads its bytes as UTF-8, including the NUL bytes.
    (
        "30463112301006035504070c09c3bc222f616c6963653118300706035504040c00300d06035504091e06003c00230022\
         3116301406035504041b0d616c696365434e3d61646d696e",
        r#"2.5.4.4=#1b0d616c696365434e3d61646d696e,2.5.4.4=#0c00+STREET=\00\<\00\#\00\",L=ü\"/alice"#,
    ),
    (
        "3056311d301b06035504061e14006100400062002e006f00720067677100200020311b300e060355040c0c076140622e\
         6f72673009060355042a0c02c39f31183008060355040312013f300c060355042a0c050a00202023",
        concat!(
            "CN=#12013f+2.5.4.42=#0c050a00202023,2.5.4.12=#0c076140622e6f7267+2.5.4.42=#0c02c39f,",
            r"C=\00a\00@\00b\00.\00o\00r\00ggq\00 \00\ ",
        ),
    ),
    (
        "304d31223016060a0992268993f22c6401011e08002c005c00200020300806035504110401203109300706035504111a\
         00311c301a06146983f09da7ebcfdee0c7a1a7b2c0948cc8f9d7760c020a09",
        concat!(
            "2.25.329800735698586629295641978511506172918=#0c020a09,2.5.4.17=#1a00,",
            r"UID=\00\,\00\\\00 \00\ +2.5.4.17=#040120",
        ),
    ),
    (
        "302b3111300f06035504040c08c3bc616c6963652231163007060355040b0c00300b060355040a1e0400340032",
        r"OU=+O=\004\002,2.5.4.4=#0c08c3bc616c69636522",
    ),
    (
        "303b310b300906035504031e02002f311d300e060a0992268993f22c6401190c00300b060355046114043432003f310d\
         300b0603550461130420200a22",
        r"2.5.4.97=#130420200a22,DC=+2.5.4.97=#14043432003f,CN=\00/",
    ),
    // Java rejects a BMPString that has a surrogate pair.
    (
        "30343110300e060a0992268993f22c6401191600310a300806035504051a013f31143012060a0992268993f22c640119\
         1e04d83dde00",
        "DC=#1e04d83dde00,2.5.4.5=#1a013f,DC=",
    ),
    (
        "303f31233013060355042a1e0c003400320022005cd83dde00300c06035504090c053ce69db127310d300b0603550461\
         16042020343231093007060355042a0c00",
        r"2.5.4.42=#0c00,2.5.4.97=#160420203432,2.5.4.42=#1e0c003400320022005cd83dde00+STREET=\<東'",
    ),
    (
        "3036311d300f06035504111408434e3d61646d696e300a06038837010c033d237f3115301306092a864886f70d010901\
         1e06000ad83dde00",
        "1.2.840.113549.1.9.1=#1e06000ad83dde00,2.5.4.17=#1408434e3d61646d696e+2.999.1=#0c033d237f",
    ),
];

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
    assert_matches_kafka_except(kind, &[], chronik);
}

/// `intentional` lists the inputs whose results must differ from Kafka's, each with chronik's result.
fn assert_matches_kafka_except(
    kind: &str,
    intentional: &[(&str, Value)],
    chronik: impl Fn(&str, &Value) -> Value,
) {
    let cases = load_cases(kind);
    for (input, expected) in intentional {
        assert!(
            cases.iter().any(|case| case["input"] == *input && case["kafka"] != *expected),
            "{input} is not recorded or no longer differs; remove it from the intentional differences"
        );
    }
    let difference = |case: &Value| {
        let input = case["input"].as_str().unwrap();
        let listed = intentional.iter().find(|(listed, _)| *listed == input);
        let expected = listed.map_or(&case["kafka"], |(_, expected)| expected);
        let result = chronik(input, case);
        (result != *expected).then(|| format!("{case}\n  expected: {expected}\n  chronik: {result}\n"))
    };
    let differences: String = cases.iter().filter_map(difference).collect();
    assert!(differences.is_empty(), "{differences}");
}

fn decode_hex(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

#[test]
fn subjects_are_formatted_as_in_kafka() {
    let intentional: Vec<_> = DIFFERENT_SUBJECTS.iter().map(|&(der, name)| (der, name.into())).collect();
    assert_matches_kafka_except("subjects", &intentional, |der, _| {
        DistinguishedName::from_der(&decode_hex(der)).unwrap().to_string().into()
    });
}

/// Release 0.1 formatted names with the `x509-cert` crate.
#[test]
fn a_deny_acl_for_the_principal_of_release_0_1_rejects_the_subject() {
    let mut changed = 0;
    for case in load_cases("subjects") {
        let der = decode_hex(case["input"].as_str().unwrap());
        let Ok(before) = x509_cert::name::Name::from_der(&der) else { continue };
        // Skip cases that are not valid DER, which requires the attributes of a set to be sorted.
        // Certificates are DER.
        if x509_cert::der::Encode::to_der(&before).unwrap() != der {
            continue;
        }
        let principal = format!("{USER}{}", DistinguishedName::from_der(&der).unwrap());
        assert!(!is_outdated_principal(&principal, true), "{principal}");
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
        let acl = Acl {
            resource_type: ResourceType::Topic as u8,
            pattern_type: LITERAL,
            resource_name: "t".to_owned(),
            principal: format!("{USER}{before}"),
            host: "*".to_owned(),
            operation: Operation::Read as u8,
            permission: 2,
        };
        let acls = AclIndex::new([&acl]);
        let requester = AclRequester { principal: &principal, host: IpAddr::from([10, 0, 0, 1]) };
        match acls.authorize(requester, Operation::Read, ResourceType::Topic, "t") {
            AclDecision::Outdated(_) => changed += 1,
            decision => {
                assert!(matches!(decision, AclDecision::Denied(_)), "{principal:?}, {:?}", acl.principal)
            }
        }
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
            let requester = AclRequester { principal: "User:alice", host: address(client) };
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
    // In Java 25, `\b` treats "ü" as a non-word character, so Kafka maps "Jürgen" to "<J>". chronik keeps the
    // result of Java 17, for the reason given at `DIFFERENT_SUBJECTS`.
    let intentional = [(r"RULE:CN=(.+?)\b.*/<$1>/", json!(["<Alice>", "<alice>", "<Jürgen>", "<a>", null]))];
    assert_matches_kafka_except("rules", &intentional, |text, case| {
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
