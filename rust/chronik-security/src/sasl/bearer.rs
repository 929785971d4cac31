//! SASL/OAUTHBEARER (RFC 7628): the client authenticates by presenting a bearer token.

use super::{AuthenticationError, Credentials, SaslStep};

/// Separates the fields of a client message.
const SEPARATOR: char = '\u{1}';
/// The error challenge for an invalid token. The client acknowledges it, and only then does authentication
/// fail.
const INVALID_TOKEN: &[u8] = br#"{"status":"invalid_token"}"#;

/// The broker's side of one OAUTHBEARER exchange.
#[derive(Debug, Default)]
pub(super) struct BearerExchange {
    rejection_reason: Option<String>,
    /// When the accepted token expires, in wall-clock time.
    pub(super) expires_at_ms: Option<i64>,
}

impl BearerExchange {
    pub(super) fn step(
        &mut self,
        message: &[u8],
        credentials: &dyn Credentials,
    ) -> Result<SaslStep, AuthenticationError> {
        if let Some(reason) = &self.rejection_reason {
            return Err(AuthenticationError::InvalidToken(reason.clone()));
        }
        let (authorization_id, token) = parse_first_message(message).ok_or(
            AuthenticationError::Malformed("Authentication failed: invalid OAUTHBEARER client first message"),
        )?;
        let rules = credentials.token_rules().ok_or(AuthenticationError::InvalidCredentials)?;
        match rules.validate(token, credentials.wall_ms()) {
            Ok(validated) if authorization_id.is_empty() || authorization_id == validated.user => {
                self.expires_at_ms = Some(validated.expires_at_ms);
                Ok(SaslStep::Done { user: validated.user, final_message: Vec::new() })
            }
            Ok(_) => Err(AuthenticationError::Malformed(
                "Authentication failed: Client requested an authorization id that is different from the \
                 token's principal name",
            )),
            Err(reason) => {
                self.rejection_reason = Some(reason.clone());
                Ok(SaslStep::ErrorChallenge(
                    INVALID_TOKEN.to_vec(),
                    AuthenticationError::InvalidToken(reason),
                ))
            }
        }
    }
}

/// Parses `n,a=ID,^Aauth=Bearer TOKEN^A^A` into the authorization id, which is usually empty, and the token.
fn parse_first_message(message: &[u8]) -> Option<(String, &str)> {
    let (header, pairs) = std::str::from_utf8(message).ok()?.split_once(SEPARATOR)?;
    let pairs = pairs.strip_suffix(SEPARATOR)?.strip_suffix(SEPARATOR)?;
    let authorization_id = header.strip_circumfix("n,", ',')?;
    let authorization_id =
        if authorization_id.is_empty() { authorization_id } else { authorization_id.strip_prefix("a=")? };
    let token = pairs.split(SEPARATOR).find_map(|pair| pair.strip_prefix("auth="))?;
    let (scheme, token) = token.split_once(' ')?;
    // Commas and equals signs are escaped in the authorization id.
    let authorization_id = authorization_id.replace("=2C", ",").replace("=3D", "=");
    scheme.eq_ignore_ascii_case("bearer").then_some((authorization_id, token.trim()))
}

#[cfg(test)]
mod tests {
    use super::super::tests::TestCredentials;
    use super::*;
    use crate::token::TokenIssuer;
    use crate::token::tests::rules_for_issuer;

    #[test]
    fn invalid_token_is_rejected_after_an_error_challenge() {
        let issuer = TokenIssuer::new().unwrap();
        let users = TestCredentials {
            token_rules: Some(rules_for_issuer(&issuer, &[])),
            ..TestCredentials::default()
        };
        let message = |id: &str, expires_at_ms| {
            let token = issuer.issue_token("alice", 0, expires_at_ms).unwrap();
            format!("n,{id},\u{1}auth=Bearer {token}\u{1}x=y\u{1}\u{1}").into_bytes()
        };
        let done = Ok(SaslStep::Done { user: "alice".to_owned(), final_message: Vec::new() });
        let mut valid_exchange = BearerExchange::default();
        assert_eq!(valid_exchange.step(&message("", 5_000), &users), done);
        assert_eq!(valid_exchange.expires_at_ms, Some(5_000));
        assert_eq!(BearerExchange::default().step(&message("a=alice", 5_000), &users), done);
        assert!(BearerExchange::default().step(&message("a=bob", 5_000), &users).is_err());
        let expired = AuthenticationError::InvalidToken(
            "the token has expired (60 s ago); request a new one".to_owned(),
        );
        let mut expired_exchange = BearerExchange::default();
        assert_eq!(
            expired_exchange.step(&message("", -60_000), &users),
            Ok(SaslStep::ErrorChallenge(INVALID_TOKEN.to_vec(), expired.clone()))
        );
        assert_eq!(expired_exchange.step(b"\x01", &users), Err(expired));
        for malformed in [
            &b""[..],
            b"n,,",
            b"n,,\x01auth=Bearer x",
            b"n,,\x01auth=Basic x\x01\x01",
            b"y,,\x01auth=Bearer x\x01\x01",
            b"\xff",
        ] {
            assert!(matches!(
                BearerExchange::default().step(malformed, &users),
                Err(AuthenticationError::Malformed(_))
            ));
        }
    }
}
