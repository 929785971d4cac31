//! OAUTHBEARER (RFC 7628): the client shows a token that says who it is.

use super::{AuthenticationError, Credentials, Step};

/// What stands between the parts of a message.
const SEPARATOR: char = '\u{1}';
/// What a client is told whose token does not count. It answers that it has heard, and only then it is refused.
const INVALID_TOKEN: &[u8] = br#"{"status":"invalid_token"}"#;

/// One login by a token.
#[derive(Debug, Default)]
pub(super) struct BearerExchange {
    rejection_reason: Option<String>,
    /// Until when the token counts, by the wall clock.
    pub(super) expires_at_ms: Option<i64>,
}

impl BearerExchange {
    pub(super) fn step(
        &mut self,
        message: &[u8],
        credentials: &dyn Credentials,
    ) -> Result<Step, AuthenticationError> {
        if let Some(reason) = &self.rejection_reason {
            return Err(AuthenticationError::Token(reason.clone()));
        }
        let (other, token) = parts(message).ok_or(AuthenticationError::Malformed(
            "Authentication failed: invalid OAUTHBEARER client first message",
        ))?;
        let rules = credentials.token_rules().ok_or(AuthenticationError::InvalidCredentials)?;
        match rules.validate(token, credentials.wall_ms()) {
            Ok(bearer) if other.is_empty() || other == bearer.user => {
                self.expires_at_ms = Some(bearer.expires_at_ms);
                Ok(Step::Done { user: bearer.user, last: Vec::new() })
            }
            Ok(_) => Err(AuthenticationError::Malformed(
                "Authentication failed: Client requested an authorization id that is different from the \
                 token's principal name",
            )),
            Err(reason) => {
                self.rejection_reason = Some(reason.clone());
                Ok(Step::ErrorChallenge(INVALID_TOKEN.to_vec(), AuthenticationError::Token(reason)))
            }
        }
    }
}

/// The authorization id, mostly empty, and the token of `n,a=ID,^Aauth=Bearer TOKEN^A^A`.
fn parts(message: &[u8]) -> Option<(String, &str)> {
    let (header, pairs) = std::str::from_utf8(message).ok()?.split_once(SEPARATOR)?;
    let pairs = pairs.strip_suffix(SEPARATOR)?.strip_suffix(SEPARATOR)?;
    let other = header.strip_prefix("n,")?.strip_suffix(',')?;
    let other = if other.is_empty() { other } else { other.strip_prefix("a=")? };
    let token = pairs.split(SEPARATOR).find_map(|pair| pair.strip_prefix("auth="))?;
    let (scheme, token) = token.split_once(' ')?;
    // A name has its commas and equals signs in another form.
    let other = other.replace("=2C", ",").replace("=3D", "=");
    scheme.eq_ignore_ascii_case("bearer").then_some((other, token.trim()))
}

#[cfg(test)]
mod tests {
    use super::super::tests::Users;
    use super::*;
    use crate::token::TokenIssuer;
    use crate::token::tests::rules;

    #[test]
    fn a_bad_token_is_refused_after_the_client_has_heard_why() {
        let issuer = TokenIssuer::new().unwrap();
        let users = Users { tokens: Some(rules(&issuer, &[])), ..Users::default() };
        let message = |id: &str, expires_at_ms| {
            let token = issuer.issue_token("alice", 0, expires_at_ms).unwrap();
            format!("n,{id},\u{1}auth=Bearer {token}\u{1}x=y\u{1}\u{1}").into_bytes()
        };
        let done = Ok(Step::Done { user: "alice".to_owned(), last: Vec::new() });
        let mut good = BearerExchange::default();
        assert_eq!(good.step(&message("", 5_000), &users), done);
        assert_eq!(good.expires_at_ms, Some(5_000));
        assert_eq!(BearerExchange::default().step(&message("a=alice", 5_000), &users), done);
        assert!(BearerExchange::default().step(&message("a=bob", 5_000), &users).is_err());
        let expired =
            AuthenticationError::Token("the token has expired (60 s ago); request a new one".to_owned());
        let mut late = BearerExchange::default();
        assert_eq!(
            late.step(&message("", -60_000), &users),
            Ok(Step::ErrorChallenge(INVALID_TOKEN.to_vec(), expired.clone()))
        );
        assert_eq!(late.step(b"\x01", &users), Err(expired));
        for broken in [
            &b""[..],
            b"n,,",
            b"n,,\x01auth=Bearer x",
            b"n,,\x01auth=Basic x\x01\x01",
            b"y,,\x01auth=Bearer x\x01\x01",
            b"\xff",
        ] {
            assert!(matches!(
                BearerExchange::default().step(broken, &users),
                Err(AuthenticationError::Malformed(_))
            ));
        }
    }
}
