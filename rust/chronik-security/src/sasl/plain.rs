//! PLAIN: user and password in one message. A user without a password of its own is checked against its SCRAM credentials.

use super::scram::fits;
use super::{AuthenticationError, Credentials, Mechanism, Step};

/// Checks `[authorization id] NUL user NUL password`.
pub(super) fn check(token: &[u8], credentials: &dyn Credentials) -> Result<Step, AuthenticationError> {
    let malformed = AuthenticationError::Malformed;
    let text =
        std::str::from_utf8(token).map_err(|_| malformed("Invalid SASL/PLAIN response: not valid UTF-8"))?;
    let parts: Vec<&str> = text.split('\0').collect();
    let [other, user, password] = parts[..] else {
        return Err(malformed("Invalid SASL/PLAIN response: expected 3 tokens, separated by NUL bytes"));
    };
    if user.is_empty() {
        return Err(malformed("Authentication failed: username not specified"));
    }
    if password.is_empty() {
        return Err(malformed("Authentication failed: password not specified"));
    }
    if !other.is_empty() && other != user {
        return Err(malformed(
            "Authentication failed: Client requested an authorization id that is different from username",
        ));
    }
    let is_valid = match credentials.password(user) {
        Some(known) => known.is(password),
        None => [Mechanism::ScramSha256, Mechanism::ScramSha512].into_iter().any(|mechanism| {
            credentials.scram_credential(user, mechanism).is_some_and(|credential| {
                let try_out = || fits(&credential, mechanism, password);
                credentials.password_cache().fits(user, &credential, password, try_out)
            })
        }),
    };
    if !is_valid {
        return Err(AuthenticationError::InvalidCredentials);
    }
    Ok(Step::Done { user: user.to_owned(), last: Vec::new() })
}

#[cfg(test)]
mod tests {
    use super::super::scram::credential_of;
    use super::super::tests::Users;
    use super::*;
    use crate::secret::Secret;

    #[test]
    fn the_password_must_be_that_of_the_user() {
        let mut users = Users::default();
        users.passwords.insert("alice".to_owned(), Secret::new("tiger"));
        let keys = credential_of(Mechanism::ScramSha512, "lion", b"salt", 4_096);
        users.keys.insert(("bob".to_owned(), Mechanism::ScramSha512), keys);
        let authenticate_with = |token: &[u8]| check(token, &users);
        let done = |user: &str| Ok(Step::Done { user: user.to_owned(), last: Vec::new() });
        assert_eq!(authenticate_with(b"\0alice\0tiger"), done("alice"));
        assert_eq!(authenticate_with(b"alice\0alice\0tiger"), done("alice"));
        assert_eq!(authenticate_with(b"\0bob\0lion"), done("bob"));
        assert_eq!(authenticate_with(b"\0alice\0lion"), Err(AuthenticationError::InvalidCredentials));
        assert_eq!(authenticate_with(b"\0bob\0tiger"), Err(AuthenticationError::InvalidCredentials));
        assert_eq!(authenticate_with(b"\0carol\0tiger"), Err(AuthenticationError::InvalidCredentials));
        for broken in [&b""[..], b"\0\0x", b"\0alice\0", b"bob\0alice\0tiger", b"\xff\0a\0b", b"a\0b\0c\0d"] {
            assert!(
                matches!(authenticate_with(broken), Err(AuthenticationError::Malformed(_))),
                "{broken:?}"
            );
        }
    }
}
