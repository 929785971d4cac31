//! Fuzzes the parser for JSON Web Key Sets. A key set without the issuer's key must never verify the issuer's
//! tokens.

use std::sync::{Arc, OnceLock};

use chronik_broker::security::{KEY_SET_URL, KeySet, SaslSettings, TokenIssuer};

use crate::FuzzOutcome;

/// Parses the input as a key set, and checks that it rejects the tokens of an unrelated issuer.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let Ok(keys) = KeySet::parse(&String::from_utf8_lossy(data)) else { return FuzzOutcome::Rejected };
    let config = [("sasl.enabled.mechanisms", "OAUTHBEARER"), (KEY_SET_URL, "the input")];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let settings =
        SaslSettings::from_config(&config, "X", &|_| Ok(Arc::new(keys.clone()))).expect("valid settings");
    let rules = settings.token_rules.expect("OAUTHBEARER is enabled");
    for token in untrusted_tokens() {
        assert!(rules.validate(token, 0).is_err(), "a key set without the issuer's key verified {token}");
    }
    FuzzOutcome::accepted_if(keys.check_usable().is_ok())
}

/// Returns a token from an issuer with a random key, once with its own header and once each with an RS256 and
/// an EdDSA header.
fn untrusted_tokens() -> &'static [String] {
    static TOKENS: OnceLock<Vec<String>> = OnceLock::new();
    TOKENS.get_or_init(|| {
        let token = TokenIssuer::new()
            .and_then(|issuer| issuer.issue_token("alice", 0, 60_000))
            .expect("random bytes");
        let (own, rest) = token.split_once('.').expect("three parts");
        let (rs256, eddsa) = ("eyJhbGciOiJSUzI1NiJ9", "eyJhbGciOiJFZERTQSJ9");
        [own, rs256, eddsa].map(|header| format!("{header}.{rest}")).into()
    })
}

/// Returns a key set for each key type.
pub fn seeds() -> Vec<Vec<u8>> {
    let (modulus, coordinate) = ("____".repeat(86), format!("{}A", "B".repeat(42)));
    let keys = [
        format!(r#""kty":"RSA","alg":"RS256","key_ops":["verify"],"n":"{modulus}","e":"AQAB""#),
        format!(r#""kty":"EC","kid":"chronik","crv":"P-256","x":"{coordinate}","y":"{coordinate}=""#),
        format!(r#""kty":"OKP","use":"sig","crv":"Ed25519","x":"{coordinate}""#),
    ];
    keys.map(|key| format!(r#"{{"keys":[{{{key}}}]}}"#).into_bytes()).into()
}
