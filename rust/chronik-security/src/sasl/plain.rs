//! SASL/PLAIN (RFC 4616): the client sends its user name and password in one message. If the listener's
//! configuration has no password for the user, the password is checked against the user's SCRAM credentials.

use super::scram::verify_password;
use super::{AuthenticationError, Credentials, SaslStep};
use crate::mechanism::Mechanism;

/// Authenticates a message of the form `[authorization id] NUL user NUL password`.
pub(super) fn authenticate(
    token: &[u8],
    credentials: &dyn Credentials,
) -> Result<SaslStep, AuthenticationError> {
    let malformed = AuthenticationError::Malformed;
    let text =
        std::str::from_utf8(token).map_err(|_| malformed("Invalid SASL/PLAIN response: not valid UTF-8"))?;
    let parts: Vec<&str> = text.split('\0').collect();
    let [authorization_id, user, password] = parts[..] else {
        return Err(malformed("Invalid SASL/PLAIN response: expected 3 tokens, separated by NUL bytes"));
    };
    if user.is_empty() {
        return Err(malformed("Authentication failed: username not specified"));
    }
    if password.is_empty() {
        return Err(malformed("Authentication failed: password not specified"));
    }
    if !authorization_id.is_empty() && authorization_id != user {
        return Err(malformed(
            "Authentication failed: Client requested an authorization id that is different from username",
        ));
    }
    let is_valid = match credentials.plain_password(user) {
        Some(configured) => configured.matches(password),
        None => [Mechanism::ScramSha256, Mechanism::ScramSha512].into_iter().any(|mechanism| {
            credentials.scram_credential(user, mechanism).is_some_and(|credential| {
                let verify_uncached = || verify_password(&credential, mechanism, password);
                credentials.password_cache().verify(user, &credential, password, verify_uncached)
            })
        }),
    };
    if !is_valid {
        return Err(AuthenticationError::InvalidCredentials);
    }
    Ok(SaslStep::Done { user: user.to_owned(), final_message: Vec::new() })
}

#[cfg(test)]
mod tests {
    use super::super::scram::credential_from_password;
    use super::super::tests::TestCredentials;
    use super::*;
    use crate::secret::Secret;

    #[test]
    fn plain_accepts_only_the_users_own_password() {
        let mut users = TestCredentials::default();
        users.passwords.insert("alice".to_owned(), Secret::new("tiger"));
        let keys = credential_from_password(Mechanism::ScramSha512, "lion", b"salt", 4_096);
        users.scram_credentials.insert(("bob".to_owned(), Mechanism::ScramSha512), keys);
        let authenticate_with = |token: &[u8]| authenticate(token, &users);
        let done = |user: &str| Ok(SaslStep::Done { user: user.to_owned(), final_message: Vec::new() });
        assert_eq!(authenticate_with(b"\0alice\0tiger"), done("alice"));
        assert_eq!(authenticate_with(b"alice\0alice\0tiger"), done("alice"));
        assert_eq!(authenticate_with(b"\0bob\0lion"), done("bob"));
        assert_eq!(authenticate_with(b"\0alice\0lion"), Err(AuthenticationError::InvalidCredentials));
        assert_eq!(authenticate_with(b"\0bob\0tiger"), Err(AuthenticationError::InvalidCredentials));
        assert_eq!(authenticate_with(b"\0carol\0tiger"), Err(AuthenticationError::InvalidCredentials));
        for malformed in
            [&b""[..], b"\0\0x", b"\0alice\0", b"bob\0alice\0tiger", b"\xff\0a\0b", b"a\0b\0c\0d"]
        {
            assert!(
                matches!(authenticate_with(malformed), Err(AuthenticationError::Malformed(_))),
                "{malformed:?}"
            );
        }
    }
}
