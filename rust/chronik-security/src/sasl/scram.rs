//! SCRAM (RFC 5802): client and broker prove to each other that they know the password, and neither says it.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use chronik_metadata::ScramCredential;
use ring::{digest, hmac, pbkdf2};
use subtle::ConstantTimeEq;

use super::{AuthenticationError, Credentials, Mechanism, Step};
use crate::{USER, limits};

/// How often a password may be hashed, as in Kafka.
pub const ITERATIONS: RangeInclusive<u32> = 4_096..=16_384;
/// What every GS2 header of a client without channel binding begins with.
const NO_BINDING: &str = "n,";
/// The extension by which a client says that its name is the id of a delegation token.
const BY_TOKEN: &str = "tokenauth=true";

/// What is kept of a password.
pub fn credential_of(mechanism: Mechanism, password: &str, salt: &[u8], iterations: u32) -> ScramCredential {
    credential_of_salted(mechanism, &salted_password(mechanism, password, salt, iterations), salt, iterations)
}

/// What is kept of a password that the client has salted and hashed itself.
pub fn credential_of_salted(
    mechanism: Mechanism,
    salted: &[u8],
    salt: &[u8],
    iterations: u32,
) -> ScramCredential {
    let hash = Hash::of(mechanism);
    let client_key = hash.hmac(salted, b"Client Key");
    ScramCredential {
        salt: salt.to_vec(),
        iterations,
        stored_key: hash.digest(&client_key),
        server_key: hash.hmac(salted, b"Server Key"),
    }
}

/// The salt and iteration count to show for a user that does not exist; the keys are empty.
///
/// Tools differ in the salts that they choose, so the decoy imitates one of the first `existing` credentials of the
/// mechanism. It is the same on every node and at every attempt.
pub fn decoy_credential<'a>(
    existing: impl IntoIterator<Item = &'a ScramCredential>,
    user: &str,
) -> ScramCredential {
    let existing: Vec<&ScramCredential> = existing.into_iter().take(limits::DECOY_MODELS_MAX).collect();
    // Every node knows this key, and no unauthenticated client does.
    let secret = existing.first().map_or(&[][..], |credential| &credential.server_key);
    let block =
        |index: usize| Hash::of(Mechanism::ScramSha512).hmac(secret, format!("{index} {user}").as_bytes());
    let mut bytes = (0..).flat_map(block);
    let mut number = || bytes.by_ref().take(16).fold(0_u128, |number, byte| (number << 8) | u128::from(byte));
    let model = existing.get((number() % existing.len().max(1) as u128) as usize);
    let is_base_36 = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'z');
    let salt = match model.filter(|model| !model.salt.iter().all(is_base_36)) {
        Some(model) => bytes.take(model.salt.len()).collect(),
        None => {
            // Kafka's tools write a 130-bit number in base 36. Its last digit is drawn separately, to fit in a `u128`.
            let (mut rest, last) = (number() % (u128::MAX / 9), number() % 36);
            let mut digits = vec![last];
            while rest > 0 {
                digits.push(rest % 36);
                rest /= 36;
            }
            digits
                .iter()
                .rev()
                .filter_map(|digit| char::from_digit(*digit as u32, 36))
                .map(|c| c as u8)
                .collect()
        }
    };
    let iterations = model.map_or(*ITERATIONS.start(), |model| model.iterations);
    ScramCredential { salt, iterations, stored_key: Vec::new(), server_key: Vec::new() }
}

/// Whether this is what is kept of a password.
pub(super) fn fits(credential: &ScramCredential, mechanism: Mechanism, password: &str) -> bool {
    let other = credential_of(mechanism, password, &credential.salt, credential.iterations);
    bool::from(other.stored_key.ct_eq(&credential.stored_key))
}

/// A password as clients say it when they set one.
pub fn salted_password(mechanism: Mechanism, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
    let hash = Hash::of(mechanism);
    let mut salted = vec![0; hash.digest.output_len()];
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(hash.pbkdf2, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

/// The functions of one SCRAM mechanism.
#[derive(Clone, Copy)]
struct Hash {
    digest: &'static digest::Algorithm,
    hmac: hmac::Algorithm,
    pbkdf2: pbkdf2::Algorithm,
}

impl Hash {
    fn of(mechanism: Mechanism) -> Hash {
        match mechanism {
            Mechanism::ScramSha512 => {
                Hash { digest: &digest::SHA512, hmac: hmac::HMAC_SHA512, pbkdf2: pbkdf2::PBKDF2_HMAC_SHA512 }
            }
            _ => {
                Hash { digest: &digest::SHA256, hmac: hmac::HMAC_SHA256, pbkdf2: pbkdf2::PBKDF2_HMAC_SHA256 }
            }
        }
    }

    fn hmac(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac, key), text).as_ref().to_vec()
    }

    fn digest(self, text: &[u8]) -> Vec<u8> {
        digest::digest(self.digest, text).as_ref().to_vec()
    }
}

/// One login by SCRAM.
#[derive(Debug)]
pub(super) struct ScramExchange {
    mechanism: Mechanism,
    nonce: String,
    challenged: Option<Challenged>,
    /// Until when the delegation token counts that the client has shown, by the wall clock.
    pub(super) token_expires_at_ms: Option<i64>,
}

/// What the client's proof is checked against.
#[derive(Debug)]
struct Challenged {
    /// The name of a user, or the id of a delegation token.
    name: String,
    by_token: bool,
    /// The client's first message without its header, and the broker's answer.
    first_messages: String,
    /// The header and the nonce that the client has to repeat.
    repeated: String,
}

/// Whom a name stands for.
struct Account {
    user: String,
    keys: ScramCredential,
    token_expires_at_ms: Option<i64>,
}

impl ScramExchange {
    pub(super) fn new(mechanism: Mechanism, nonce: String) -> ScramExchange {
        ScramExchange { mechanism, nonce, challenged: None, token_expires_at_ms: None }
    }

    pub(super) fn step(
        &mut self,
        token: &[u8],
        credentials: &dyn Credentials,
    ) -> Result<Step, AuthenticationError> {
        let text = std::str::from_utf8(token).map_err(|_| {
            AuthenticationError::Malformed("Authentication failed: the SCRAM message is not valid UTF-8")
        })?;
        match self.challenged.take() {
            None => self.challenge(text, credentials),
            Some(challenged) => self.check(text, &challenged, credentials),
        }
    }

    /// `n,[a=...],n=user,r=nonce`: answered with a longer nonce, the salt and the number of iterations.
    fn challenge(&mut self, first: &str, credentials: &dyn Credentials) -> Result<Step, AuthenticationError> {
        const MALFORMED: AuthenticationError = AuthenticationError::Malformed(
            "Authentication failed: Invalid SCRAM client first message format",
        );
        let after = first.strip_prefix(NO_BINDING).ok_or(MALFORMED)?;
        let (other, bare) = after.split_once(',').ok_or(MALFORMED)?;
        let mut fields = bare.split(',');
        let user = fields.next().and_then(|field| field.strip_prefix("n=")).ok_or(MALFORMED)?;
        let nonce = fields.next().and_then(|field| field.strip_prefix("r=")).ok_or(MALFORMED)?;
        let user = unescaped(user).filter(|user| !user.is_empty()).ok_or(MALFORMED)?;
        if nonce.is_empty() {
            return Err(MALFORMED);
        }
        let other = other.strip_prefix("a=").map(unescaped);
        if other.is_some_and(|other| other.as_deref() != Some(user.as_str())) {
            return Err(AuthenticationError::Malformed(
                "Authentication failed: Client requested an authorization id that is different from username",
            ));
        }
        let by_token = fields.any(|extension| extension.eq_ignore_ascii_case(BY_TOKEN));
        // Computed for known users too, so that the response time does not reveal whether a user exists.
        let decoy = credentials.decoy_credential(&user, self.mechanism);
        let ScramCredential { salt, iterations, .. } =
            self.account(&user, by_token, credentials).map_or(decoy, |account| account.keys);
        let nonce = format!("{nonce}{}", self.nonce);
        let server_first = format!("r={nonce},s={},i={iterations}", BASE64.encode(salt));
        let header = &first[..first.len() - bare.len()];
        self.challenged = Some(Challenged {
            name: user,
            by_token,
            first_messages: format!("{bare},{server_first}"),
            repeated: format!("c={},r={nonce}", BASE64.encode(header)),
        });
        Ok(Step::Challenge(server_first.into_bytes()))
    }

    fn account(&self, name: &str, by_token: bool, credentials: &dyn Credentials) -> Option<Account> {
        if !by_token {
            let keys = credentials.scram_credential(name, self.mechanism)?;
            return Some(Account { user: name.to_owned(), keys, token_expires_at_ms: None });
        }
        let token =
            credentials.delegation_token(name).filter(|token| credentials.wall_ms() < token.expires_at_ms)?;
        Some(Account {
            user: token.owner.strip_prefix(USER)?.to_owned(),
            keys: token.credentials.get(&self.mechanism.scram_number()?.unsigned_abs())?.clone(),
            token_expires_at_ms: Some(token.expires_at_ms),
        })
    }

    /// `c=header,r=nonce,p=proof`: answered with the broker's own proof.
    fn check(
        &mut self,
        last: &str,
        challenged: &Challenged,
        credentials: &dyn Credentials,
    ) -> Result<Step, AuthenticationError> {
        const MALFORMED: AuthenticationError = AuthenticationError::Malformed(
            "Authentication failed: Invalid SCRAM client final message format",
        );
        let wrong = || AuthenticationError::WrongProof(self.mechanism.name());
        let (repeated, proof) = last.rsplit_once(",p=").ok_or(MALFORMED)?;
        let proof = BASE64.decode(proof).map_err(|_| MALFORMED)?;
        let is_repeated = repeated == challenged.repeated
            || repeated.strip_prefix(&challenged.repeated).is_some_and(|more| more.starts_with(','));
        // Looked up again: a client may take its time between two messages, and lose its password meanwhile.
        let account = self.account(&challenged.name, challenged.by_token, credentials);
        let Account { user, keys, token_expires_at_ms } =
            account.filter(|_| is_repeated).ok_or_else(wrong)?;
        let hash = Hash::of(self.mechanism);
        let signed = format!("{},{repeated}", challenged.first_messages);
        let signature = hash.hmac(&keys.stored_key, signed.as_bytes());
        if proof.len() != signature.len() {
            return Err(wrong());
        }
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(one, other)| one ^ other).collect();
        if !bool::from(hash.digest(&client_key).ct_eq(&keys.stored_key)) {
            return Err(wrong());
        }
        let own = hash.hmac(&keys.server_key, signed.as_bytes());
        self.token_expires_at_ms = token_expires_at_ms;
        Ok(Step::Done { user, last: format!("v={}", BASE64.encode(own)).into_bytes() })
    }
}

/// A name in which `=2C` stands for a comma and `=3D` for an equals sign; `None` if another follows such a sign.
fn unescaped(name: &str) -> Option<String> {
    let plain = name.replace("=2C", ",").replace("=3D", "=");
    let escapes = name.matches("=2C").count() + name.matches("=3D").count();
    (name.matches('=').count() == escapes).then_some(plain)
}

#[cfg(test)]
mod tests {
    use super::super::tests::Users;
    use super::*;

    /// The example of RFC 7677.
    #[test]
    fn the_example_of_the_standard_is_answered_as_it_says() {
        let salt = BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let mut users = Users::default();
        let keys = credential_of(Mechanism::ScramSha256, "pencil", &salt, 4_096);
        users.keys.insert(("user".to_owned(), Mechanism::ScramSha256), keys);
        let mut exchange =
            ScramExchange::new(Mechanism::ScramSha256, "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0".to_owned());
        let server_first = exchange.step(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO", &users).unwrap();
        let expected =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        assert_eq!(server_first, Step::Challenge(expected.as_bytes().to_vec()));
        let last = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        let done = exchange.step(last.as_bytes(), &users).unwrap();
        let proof = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=".to_vec();
        assert_eq!(done, Step::Done { user: "user".to_owned(), last: proof });
    }

    #[test]
    fn a_wrong_password_and_an_unknown_user_look_alike() {
        let mut users = Users::default();
        let keys = credential_of(Mechanism::ScramSha512, "tiger", b"salt", 4_096);
        users.keys.insert(("alice".to_owned(), Mechanism::ScramSha512), keys);
        for user in ["alice", "nobody"] {
            let mut exchange = ScramExchange::new(Mechanism::ScramSha512, "server".to_owned());
            let first = format!("n,,n={user},r=client");
            let Step::Challenge(server_first) = exchange.step(first.as_bytes(), &users).unwrap() else {
                panic!()
            };
            assert!(server_first.starts_with(b"r=clientserver,s=") && server_first.ends_with(b",i=4096"));
            let last = format!("c=biws,r=clientserver,p={}", BASE64.encode([7; 64]));
            let error = exchange.step(last.as_bytes(), &users).unwrap_err();
            assert_eq!(error, AuthenticationError::WrongProof("SCRAM-SHA-512"));
        }
    }

    #[test]
    fn the_decoy_of_an_unknown_user_looks_like_an_existing_credential() {
        let by_java = credential_of(Mechanism::ScramSha256, "tiger", b"1h4kz0c9x7w2m5qj8r3t6v0bna", 2);
        let binary = credential_of(Mechanism::ScramSha256, "tiger", &[0xff; 100], 3);
        let users = (0..200).map(|number| format!("user-{number}"));
        let mut lengths = std::collections::BTreeSet::new();
        for user in users {
            let decoy = decoy_credential([&by_java, &binary], &user);
            assert_eq!(decoy, decoy_credential([&by_java, &binary], &user));
            assert_ne!(decoy.salt, decoy_credential([&binary, &by_java], &user).salt, "depends on a secret");
            let is_text = decoy.salt.iter().all(u8::is_ascii_alphanumeric);
            assert_eq!(decoy.iterations, if is_text { 2 } else { 3 });
            assert!(decoy.salt.len() != 26 || decoy.salt[0] == b'1', "more than 130 bits");
            lengths.insert(decoy.salt.len());
        }
        assert_eq!(lengths.range(25..).copied().collect::<Vec<_>>(), [25, 26, 100]);
    }

    #[test]
    fn a_decoy_reads_a_bounded_number_of_credentials() {
        let credential = credential_of(Mechanism::ScramSha256, "tiger", b"salt", 2);
        let mut existing = std::iter::repeat_n(&credential, 10_000);
        decoy_credential(&mut existing, "user");
        assert_eq!(existing.len(), 10_000 - limits::DECOY_MODELS_MAX);
    }

    #[test]
    fn a_known_user_costs_a_decoy_too() {
        let mut users = Users::default();
        let keys = credential_of(Mechanism::ScramSha256, "tiger", b"salt", 2);
        users.keys.insert(("user".to_owned(), Mechanism::ScramSha256), keys);
        ScramExchange::new(Mechanism::ScramSha256, "x".to_owned()).step(b"n,,n=user,r=y", &users).unwrap();
        assert_eq!(users.decoys.get(), 1);
    }

    #[test]
    fn malformed_messages_are_rejected() {
        let users = Users::default();
        for first in
            ["", "n,", "y,,n=a,r=b", "n,,n=,r=b", "n,,n=a,r=", "n,,r=b,n=a", "n,a=b,n=a,r=c", "n,,n=a=b,r=c"]
        {
            let result =
                ScramExchange::new(Mechanism::ScramSha256, "x".to_owned()).step(first.as_bytes(), &users);
            assert!(matches!(result, Err(AuthenticationError::Malformed(_))), "{first}: {result:?}");
        }
        assert_eq!(unescaped("a=2Cb=3Dc"), Some("a,b=c".to_owned()));
    }
}
