//! Validates the JSON Web Tokens (RFC 7519) of OAUTHBEARER clients, and extracts the user name and the expiry
//! time.

mod claims;
mod issuer;
mod keys;

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::claims::Claims;
pub use self::issuer::TokenIssuer;
pub use self::keys::{KeySet, KeySource};
use crate::listener_options::resolve_mechanism_option;
use crate::mechanism::Mechanism;
use crate::printable::Printable;

/// The config key for the URL of the JWKS that verifies token signatures.
pub const KEY_SET_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
/// The config key that enables unsigned tokens, with which any client can authenticate as any user.
pub const UNSECURED_TOKENS: &str = "chronik.sasl.oauthbearer.unsecured";
/// The config key for the audiences that a listener accepts.
pub const EXPECTED_AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
const EXPECTED_ISSUER: &str = "sasl.oauthbearer.expected.issuer";
const DEFAULT_SKEW_SECONDS: i64 = 30;

/// A function that opens the key source at a JWKS URL.
pub type KeySourceOpener<'a> = &'a dyn Fn(&str) -> Result<Arc<dyn KeySource>, String>;

/// The keys and expected claims with which a listener validates tokens.
#[derive(Debug, Clone)]
pub struct TokenRules {
    keys: Arc<dyn KeySource>,
    accepts_unsecured: bool,
    issuer: Option<String>,
    audiences: Vec<String>,
    /// The allowed clock skew between the issuer and the broker.
    skew_ms: i64,
    user_claim: String,
}

/// The user and expiry time of a valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatedToken {
    /// The user name, from the `sub` claim or the claim that is configured instead.
    pub user: String,
    /// The `exp` claim, in milliseconds since the Unix epoch.
    pub expires_at_ms: i64,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Value>,
}

impl TokenRules {
    /// Reads the rules of a listener from the broker configuration.
    ///
    /// # Errors
    /// No JWKS is configured and unsigned tokens are disabled, or the JWKS cannot be opened.
    pub(crate) fn from_config(
        config: &BTreeMap<String, String>,
        listener: &str,
        open_keys: KeySourceOpener<'_>,
    ) -> Result<TokenRules, String> {
        let option = |name: &str| {
            resolve_mechanism_option(config, listener, Mechanism::OauthBearer, name)
                .map(str::trim)
                .filter(|value| !value.is_empty())
        };
        let accepts_unsecured =
            option(UNSECURED_TOKENS).is_some_and(|text| text.eq_ignore_ascii_case("true"));
        let keys = match option(KEY_SET_URL) {
            Some(url) => open_keys(url).map_err(|error| format!("{KEY_SET_URL}: {error}"))?,
            None if accepts_unsecured => Arc::new(KeySet::default()),
            None => {
                return Err(format!(
                    "listener {listener} enables OAUTHBEARER but has no keys to verify tokens; set {KEY_SET_URL}"
                ));
            }
        };
        let skew = option("sasl.oauthbearer.clock.skew.seconds").and_then(|text| text.parse().ok());
        let audiences = option(EXPECTED_AUDIENCE).unwrap_or_default();
        Ok(TokenRules {
            keys,
            accepts_unsecured,
            issuer: option(EXPECTED_ISSUER).map(str::to_owned),
            audiences: audiences
                .split(',')
                .map(str::trim)
                .filter(|audience| !audience.is_empty())
                .map(str::to_owned)
                .collect(),
            skew_ms: skew.unwrap_or(DEFAULT_SKEW_SECONDS).saturating_mul(1_000),
            user_claim: option("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").to_owned(),
        })
    }

    /// Validates a token's signature and claims at the wall-clock time `now_ms`.
    ///
    /// # Errors
    /// The token is invalid. The message can contain individual claims, but never the token.
    pub fn validate(&self, token: &str, now_ms: i64) -> Result<ValidatedToken, String> {
        let (signed, signature) = token.rsplit_once('.').ok_or("the token is not a signed JWT")?;
        let (header, claims) = signed.split_once('.').ok_or("the token is not a signed JWT")?;
        let header: Header = decode_jwt_part(header).ok_or("cannot decode the JWT header")?;
        let signature = BASE64.decode(signature).map_err(|_| "cannot decode the JWT signature")?;
        // No extension is implemented, so every critical one is unknown (RFC 7515, section 4.1.11).
        if let Some(extensions) = header.crit {
            return Err(format!(
                "the token requires the unsupported extensions {} (crit header); issue it without them",
                Printable(&extensions.to_string())
            ));
        }
        let is_unsecured = self.accepts_unsecured && header.alg == "none" && signature.is_empty();
        if !is_unsecured {
            let keys = self.keys.current_keys();
            keys.verify_signature(header.kid.as_deref(), &header.alg, signed.as_bytes(), &signature)
                .inspect_err(|_| self.keys.on_unknown_key())?;
        }
        let claims: Claims = decode_jwt_part(claims).ok_or("cannot decode the JWT claims")?;
        let expires_at_ms = self.check_time_claims(&claims, now_ms, is_unsecured)?;
        self.check_issuer(&claims)?;
        // Kafka ignores the audience of unsigned tokens, which the client can choose freely. Check it only if
        // one is configured.
        if !is_unsecured || !self.audiences.is_empty() {
            self.check_audience(&claims)?;
        }
        // Kafka checks the types of all registered claims, including those that it does not use.
        claims.string_claim("jti")?;
        claims.string_claim("sub")?;
        // Trim the same characters as Java's `String.trim`.
        let user = claims.string_claim(&self.user_claim)?.unwrap_or_default().trim_matches(|c| c <= ' ');
        if user.is_empty() {
            return Err(format!(
                "the token's {} claim is missing or blank; set sasl.oauthbearer.sub.claim.name to the claim \
                 that holds the user name",
                self.user_claim
            ));
        }
        Ok(ValidatedToken { user: user.to_owned(), expires_at_ms })
    }

    /// Checks the `exp`, `iat` and `nbf` claims, and returns the expiry time.
    fn check_time_claims(&self, claims: &Claims, now_ms: i64, is_unsecured: bool) -> Result<i64, String> {
        let expires_at_ms =
            claims.time_claim_ms("exp")?.ok_or("the token has no expiration time (exp claim)")?;
        let issued_at_ms = claims.time_claim_ms("iat")?;
        if issued_at_ms.is_none_or(i64::is_negative) && !is_unsecured {
            return Err("the token has no valid issue time (iat claim)".to_owned());
        }
        if now_ms >= expires_at_ms.saturating_add(self.skew_ms) {
            let seconds = now_ms.saturating_sub(expires_at_ms) / 1_000;
            return Err(format!("the token has expired ({seconds} s ago); request a new one"));
        }
        let from_ms = claims.time_claim_ms("nbf")?.max(issued_at_ms.filter(|_| is_unsecured));
        if let Some(from_ms) = from_ms.filter(|from_ms| now_ms.saturating_add(self.skew_ms) < *from_ms) {
            return Err(format!(
                "the token is not valid for another {} s (nbf or iat claim); check the clocks of the issuer and \
                 the broker",
                from_ms.saturating_sub(now_ms) / 1_000
            ));
        }
        Ok(expires_at_ms)
    }

    fn check_issuer(&self, claims: &Claims) -> Result<(), String> {
        match (claims.string_claim("iss")?, &self.issuer) {
            (None, Some(_)) => {
                Err(format!("the token has no issuer (iss claim), but {EXPECTED_ISSUER} is set"))
            }
            (Some(issuer), Some(expected)) if issuer != expected => Err(format!(
                "token issuer \"{}\" does not match \"{expected}\" ({EXPECTED_ISSUER})",
                Printable(issuer)
            )),
            _ => Ok(()),
        }
    }

    /// Checks the `aud` claim. A token that names audiences is valid only for them, so it is rejected if the
    /// listener has no audience configured (RFC 7519, section 4.1.3).
    fn check_audience(&self, claims: &Claims) -> Result<(), String> {
        let expected = &self.audiences;
        match claims.audiences()? {
            None if expected.is_empty() => Ok(()),
            None => Err(format!("the token has no audience (aud claim), but {EXPECTED_AUDIENCE} is set")),
            Some(found) if expected.iter().any(|audience| found.contains(&audience.as_str())) => Ok(()),
            Some(found) => {
                let found = format!("token audience \"{}\"", Printable(&found.join(",")));
                Err(if expected.is_empty() {
                    format!(
                        "{found} is not expected; if it denotes this cluster, set {EXPECTED_AUDIENCE} to it"
                    )
                } else {
                    format!("{found} does not match \"{}\" ({EXPECTED_AUDIENCE})", expected.join(","))
                })
            }
        }
    }
}

/// Decodes the header or the claims of a token from base64url-encoded JSON.
fn decode_jwt_part<T: DeserializeOwned>(text: &str) -> Option<T> {
    crate::parse_untrusted_json(&BASE64.decode(text).ok()?).ok()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;

    pub(crate) fn rules_for_issuer(issuer: &TokenIssuer, config: &[(&str, &str)]) -> TokenRules {
        let mut config: BTreeMap<_, _> =
            config.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        config.insert(KEY_SET_URL.to_owned(), "here".to_owned());
        TokenRules::from_config(&config, "X", &|_| Ok(Arc::new(KeySet::parse(&issuer.public_jwks_json())?)))
            .unwrap()
    }

    #[track_caller]
    fn assert_rejected<T: std::fmt::Debug>(result: Result<T, String>, reason: &str) {
        assert!(result.as_ref().is_err_and(|error| error.contains(reason)), "{result:?}");
    }

    #[test]
    fn token_is_valid_until_its_expiry_plus_the_clock_skew() {
        let issuer = TokenIssuer::new().unwrap();
        let rules = rules_for_issuer(&issuer, &[]);
        let token = issuer.issue_token("alice", NOW_MS, NOW_MS + 60_000).unwrap();
        let validated = ValidatedToken { user: "alice".to_owned(), expires_at_ms: NOW_MS + 60_000 };
        assert_eq!(rules.validate(&token, NOW_MS), Ok(validated.clone()));
        assert_eq!(rules.validate(&token, NOW_MS + 89_999), Ok(validated), "within the allowed clock skew");
        assert_rejected(rules.validate(&token, NOW_MS + 90_000), "expired (30 s ago)");
    }

    #[test]
    fn token_must_be_signed_by_a_known_key() {
        let (issuer, other) = (TokenIssuer::new().unwrap(), TokenIssuer::new().unwrap());
        let rules = rules_for_issuer(&issuer, &[]);
        let foreign = other.issue_token("alice", NOW_MS, NOW_MS + 60_000).unwrap();
        assert_rejected(rules.validate(&foreign, NOW_MS), "the signature does not match");
        let good = issuer.issue_token("alice", NOW_MS, NOW_MS + 60_000).unwrap();
        let parts: Vec<&str> = good.split('.').collect();
        let claims = BASE64.encode(r#"{"sub":"admin","iat":1,"exp":99999999999}"#);
        let unsigned = BASE64.encode(r#"{"alg":"none"}"#);
        for (forged, reason) in [
            (format!("{}.{claims}.{}", parts[0], parts[2]), "the signature does not match"),
            (format!("{unsigned}.{claims}."), "algorithm \"none\" is not supported"),
            (format!("{unsigned}.{claims}.{}", parts[2]), "algorithm \"none\" is not supported"),
        ] {
            assert_rejected(rules.validate(&forged, NOW_MS), reason);
        }
        for malformed in ["", ".", "a.b.c", "..", &good[1..]] {
            assert!(rules.validate(malformed, NOW_MS).is_err(), "{malformed}");
        }
    }

    #[test]
    fn unsigned_token_is_accepted_only_if_unsecured_tokens_are_enabled() {
        let issuer = TokenIssuer::new().unwrap();
        let token = |algorithm: &str| {
            let header = BASE64.encode(format!(r#"{{"alg":"{algorithm}"}}"#));
            format!("{header}.{}.", BASE64.encode(r#"{"sub":"alice","exp":100.5}"#))
        };
        let unsecured_rules = rules_for_issuer(&issuer, &[(UNSECURED_TOKENS, "true")]);
        assert_eq!(
            unsecured_rules.validate(&token("none"), 0),
            Ok(ValidatedToken { user: "alice".to_owned(), expires_at_ms: 100_500 })
        );
        assert_rejected(unsecured_rules.validate(&token("none"), NOW_MS), "expired");
        assert!(
            unsecured_rules.validate(&token("ES256"), 0).is_err()
                && rules_for_issuer(&issuer, &[]).validate(&token("none"), 0).is_err()
        );
    }

    #[test]
    fn issuer_audience_and_subject_claim_follow_the_configuration() {
        let validate = |issuer: &TokenIssuer, name, value| {
            let token = issuer.issue_token("alice", NOW_MS, NOW_MS + 60_000).unwrap();
            rules_for_issuer(issuer, &[(name, value)])
                .validate(&token, NOW_MS)
                .map(|validated| validated.user)
        };
        let (without_audience, with_audience) =
            (TokenIssuer::new().unwrap(), TokenIssuer::new().unwrap().with_audience("kafka"));
        assert_eq!(validate(&without_audience, EXPECTED_ISSUER, "chronik"), Ok("alice".to_owned()));
        assert_rejected(
            validate(&without_audience, EXPECTED_ISSUER, "x"),
            r#"issuer "chronik" does not match "x""#,
        );
        assert_eq!(validate(&with_audience, EXPECTED_AUDIENCE, "x, kafka"), Ok("alice".to_owned()));
        assert_rejected(
            validate(&with_audience, EXPECTED_AUDIENCE, "x"),
            r#"audience "kafka" does not match "x""#,
        );
        assert_rejected(
            validate(&with_audience, EXPECTED_AUDIENCE, ""),
            r#"audience "kafka" is not expected"#,
        );
        assert_rejected(validate(&without_audience, EXPECTED_AUDIENCE, "x"), "has no audience");
        let mechanism_key = "listener.name.x.oauthbearer.sasl.oauthbearer.expected.audience";
        assert_rejected(validate(&with_audience, mechanism_key, "x"), r#"does not match "x""#);
        assert_eq!(
            validate(&without_audience, "sasl.oauthbearer.sub.claim.name", "iss"),
            Ok("chronik".to_owned())
        );
        assert_rejected(
            validate(&without_audience, "sasl.oauthbearer.sub.claim.name", "email"),
            "email claim is missing",
        );
    }
}
