//! SASL/SCRAM (RFC 5802): the client and the broker authenticate each other without sending the password.
//!
//! 1. The client sends its user name and a nonce (client-first).
//! 2. The broker responds with the extended nonce, the salt and the iteration count (server-first).
//! 3. The client sends a proof that it knows the password (client-final).
//! 4. The broker verifies the proof and responds with its own signature (server-final).
//!
//! An unknown user gets a decoy salt in step 2 and fails only in step 4, so the exchange does not reveal
//! which users exist.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use chronik_metadata::ScramCredential;
use ring::{digest, hmac, pbkdf2};
use subtle::ConstantTimeEq;

use super::{AuthenticationError, Credentials, SaslStep};
use crate::mechanism::Mechanism;
use crate::{USER, limits};

/// The allowed iteration counts of a credential, as in Kafka.
pub const ITERATIONS: RangeInclusive<u32> = 4_096..=16_384;
/// The start of the GS2 header of a client that does not support channel binding.
const NO_CHANNEL_BINDING: &str = "n,";
/// The SCRAM extension that marks the user name as the id of a delegation token.
const TOKEN_AUTH_EXTENSION: &str = "tokenauth=true";

/// Derives the stored SCRAM credential from a password.
pub fn credential_from_password(
    mechanism: Mechanism,
    password: &str,
    salt: &[u8],
    iterations: u32,
) -> ScramCredential {
    credential_from_salted_password(
        mechanism,
        &salted_password(mechanism, password, salt, iterations),
        salt,
        iterations,
    )
}

/// Derives the stored SCRAM credential from a password that the client has already salted and hashed.
pub fn credential_from_salted_password(
    mechanism: Mechanism,
    salted: &[u8],
    salt: &[u8],
    iterations: u32,
) -> ScramCredential {
    let hash = ScramAlgorithms::for_mechanism(mechanism);
    let client_key = hash.hmac(salted, b"Client Key");
    ScramCredential {
        salt: salt.to_vec(),
        iterations,
        stored_key: hash.digest(&client_key),
        server_key: hash.hmac(salted, b"Server Key"),
    }
}

/// Returns a fake credential, with a salt and iteration count but empty keys, for a user that does not exist.
///
/// Tools differ in the salts that they choose, so the decoy imitates the salt format and iteration count of a
/// real credential: one of the first `DECOY_TEMPLATES_MAX` in `existing`, the credentials of the mechanism.
/// For the same user and `existing`, it is the same on every node and at every attempt.
pub fn decoy_credential<'a>(
    existing: impl IntoIterator<Item = &'a ScramCredential>,
    user: &str,
) -> ScramCredential {
    let existing: Vec<&ScramCredential> = existing.into_iter().take(limits::DECOY_TEMPLATES_MAX).collect();
    // The decoy is derived from the first credential's server key, which every node knows and no
    // unauthenticated client does.
    let secret = existing.first().map_or(&[][..], |credential| &credential.server_key);
    let block = |index: usize| {
        ScramAlgorithms::for_mechanism(Mechanism::ScramSha512)
            .hmac(secret, format!("{index} {user}").as_bytes())
    };
    let mut bytes = (0..).flat_map(block);
    let mut number = || bytes.by_ref().take(16).fold(0_u128, |number, byte| (number << 8) | u128::from(byte));
    let template = existing.get((number() % existing.len().max(1) as u128) as usize);
    let is_base_36 = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'z');
    let salt = match template.filter(|template| !template.salt.iter().all(is_base_36)) {
        Some(template) => bytes.take(template.salt.len()).collect(),
        None => {
            // Imitate the salts of Kafka's tools, which are 130-bit numbers in base 36. The last digit is
            // drawn separately, so that the rest fits in a `u128`.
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
    let iterations = template.map_or(*ITERATIONS.start(), |template| template.iterations);
    ScramCredential { salt, iterations, stored_key: Vec::new(), server_key: Vec::new() }
}

/// Whether a password matches a stored credential.
pub(super) fn verify_password(credential: &ScramCredential, mechanism: Mechanism, password: &str) -> bool {
    let derived = credential_from_password(mechanism, password, &credential.salt, credential.iterations);
    bool::from(derived.stored_key.ct_eq(&credential.stored_key))
}

/// Computes the salted password of RFC 5802, which is what clients send in AlterUserScramCredentials.
pub fn salted_password(mechanism: Mechanism, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
    let hash = ScramAlgorithms::for_mechanism(mechanism);
    let mut salted = vec![0; hash.digest.output_len()];
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(hash.pbkdf2, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

/// The hash, HMAC and key derivation algorithms of one SCRAM mechanism.
#[derive(Clone, Copy)]
struct ScramAlgorithms {
    digest: &'static digest::Algorithm,
    hmac: hmac::Algorithm,
    pbkdf2: pbkdf2::Algorithm,
}

impl ScramAlgorithms {
    fn for_mechanism(mechanism: Mechanism) -> ScramAlgorithms {
        match mechanism {
            Mechanism::ScramSha512 => ScramAlgorithms {
                digest: &digest::SHA512,
                hmac: hmac::HMAC_SHA512,
                pbkdf2: pbkdf2::PBKDF2_HMAC_SHA512,
            },
            _ => ScramAlgorithms {
                digest: &digest::SHA256,
                hmac: hmac::HMAC_SHA256,
                pbkdf2: pbkdf2::PBKDF2_HMAC_SHA256,
            },
        }
    }

    fn hmac(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac, key), text).as_ref().to_vec()
    }

    fn digest(self, text: &[u8]) -> Vec<u8> {
        digest::digest(self.digest, text).as_ref().to_vec()
    }
}

/// The broker's side of one SCRAM exchange.
#[derive(Debug)]
pub(super) struct ScramExchange {
    pub(super) mechanism: Mechanism,
    nonce: String,
    pending: Option<PendingChallenge>,
    /// If the client has authenticated with a delegation token, its id and the wall-clock time at which it expires.
    pub(super) token: Option<(String, i64)>,
}

/// The state that is kept between the challenge and the client's proof.
#[derive(Debug)]
struct PendingChallenge {
    /// The name of a user, or the id of a delegation token.
    name: String,
    is_token_auth: bool,
    /// The client-first message without its GS2 header, followed by the server-first message. The proof signs
    /// this text.
    first_messages: String,
    /// The encoded GS2 header and the nonce, with which the client-final message must begin.
    expected_prefix: String,
}

/// The user and credential that a user name or delegation token id resolves to.
struct Account {
    user: String,
    keys: ScramCredential,
    token_expires_at_ms: Option<i64>,
}

impl ScramExchange {
    pub(super) fn new(mechanism: Mechanism, nonce: String) -> ScramExchange {
        ScramExchange { mechanism, nonce, pending: None, token: None }
    }

    pub(super) fn step(
        &mut self,
        token: &[u8],
        credentials: &dyn Credentials,
    ) -> Result<SaslStep, AuthenticationError> {
        let text = std::str::from_utf8(token).map_err(|_| {
            AuthenticationError::Malformed("Authentication failed: the SCRAM message is not valid UTF-8")
        })?;
        match self.pending.take() {
            None => self.process_client_first(text, credentials),
            Some(pending) => self.process_client_final(text, &pending, credentials),
        }
    }

    /// Processes the client-first message, `n,[a=...],n=user,r=nonce`. The challenge holds the extended
    /// nonce, the salt and the iteration count.
    fn process_client_first(
        &mut self,
        first: &str,
        credentials: &dyn Credentials,
    ) -> Result<SaslStep, AuthenticationError> {
        const MALFORMED: AuthenticationError = AuthenticationError::Malformed(
            "Authentication failed: Invalid SCRAM client first message format",
        );
        let after = first.strip_prefix(NO_CHANNEL_BINDING).ok_or(MALFORMED)?;
        let (authorization_id, bare) = after.split_once(',').ok_or(MALFORMED)?;
        let mut fields = bare.split(',');
        let user = fields.next().and_then(|field| field.strip_prefix("n=")).ok_or(MALFORMED)?;
        let nonce = fields.next().and_then(|field| field.strip_prefix("r=")).ok_or(MALFORMED)?;
        let user = unescape_name(user).filter(|user| !user.is_empty()).ok_or(MALFORMED)?;
        if nonce.is_empty() || !(authorization_id.is_empty() || authorization_id.starts_with("a=")) {
            return Err(MALFORMED);
        }
        let authorization_id = authorization_id.strip_prefix("a=").map(unescape_name);
        if authorization_id.is_some_and(|authorization_id| authorization_id.as_deref() != Some(user.as_str()))
        {
            return Err(AuthenticationError::Malformed(
                "Authentication failed: Client requested an authorization id that is different from username",
            ));
        }
        let is_token_auth = fields.any(|extension| extension.eq_ignore_ascii_case(TOKEN_AUTH_EXTENSION));
        // Computed for known users too, so that the response time does not reveal whether a user exists.
        let decoy = credentials.decoy_credential(&user, self.mechanism);
        let ScramCredential { salt, iterations, .. } =
            self.find_account(&user, is_token_auth, credentials).map_or(decoy, |account| account.keys);
        let nonce = format!("{nonce}{}", self.nonce);
        let server_first = format!("r={nonce},s={},i={iterations}", BASE64.encode(salt));
        let header = &first[..first.len() - bare.len()];
        self.pending = Some(PendingChallenge {
            name: user,
            is_token_auth,
            first_messages: format!("{bare},{server_first}"),
            expected_prefix: format!("c={},r={nonce}", BASE64.encode(header)),
        });
        Ok(SaslStep::Challenge(server_first.into_bytes()))
    }

    fn find_account(
        &self,
        name: &str,
        is_token_auth: bool,
        credentials: &dyn Credentials,
    ) -> Option<Account> {
        if !is_token_auth {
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

    /// Verifies the client-final message, `c=header,r=nonce,p=proof`, and responds with the server signature.
    fn process_client_final(
        &mut self,
        last: &str,
        pending: &PendingChallenge,
        credentials: &dyn Credentials,
    ) -> Result<SaslStep, AuthenticationError> {
        const MALFORMED: AuthenticationError = AuthenticationError::Malformed(
            "Authentication failed: Invalid SCRAM client final message format",
        );
        let invalid_proof = || AuthenticationError::InvalidProof(self.mechanism.name());
        let (without_proof, proof) = last.rsplit_once(",p=").ok_or(MALFORMED)?;
        let proof = BASE64.decode(proof).map_err(|_| MALFORMED)?;
        let has_expected_prefix = without_proof == pending.expected_prefix
            || without_proof.strip_prefix(&pending.expected_prefix).is_some_and(|more| more.starts_with(','));
        // Look up the account again, because the credential may have been changed or deleted since the first
        // message.
        let account = self.find_account(&pending.name, pending.is_token_auth, credentials);
        let Account { user, keys, token_expires_at_ms } =
            account.filter(|_| has_expected_prefix).ok_or_else(invalid_proof)?;
        let hash = ScramAlgorithms::for_mechanism(self.mechanism);
        let auth_message = format!("{},{without_proof}", pending.first_messages);
        let signature = hash.hmac(&keys.stored_key, auth_message.as_bytes());
        if proof.len() != signature.len() {
            return Err(invalid_proof());
        }
        let client_key: Vec<u8> = proof
            .iter()
            .zip(&signature)
            .map(|(proof_byte, signature_byte)| proof_byte ^ signature_byte)
            .collect();
        if !bool::from(hash.digest(&client_key).ct_eq(&keys.stored_key)) {
            return Err(invalid_proof());
        }
        let server_signature = hash.hmac(&keys.server_key, auth_message.as_bytes());
        self.token = token_expires_at_ms.map(|at_ms| (pending.name.clone(), at_ms));
        Ok(SaslStep::Done {
            user,
            final_message: format!("v={}", BASE64.encode(server_signature)).into_bytes(),
        })
    }
}

/// Decodes `=2C` to a comma and `=3D` to an equals sign; `None` if the name contains any other `=`.
fn unescape_name(name: &str) -> Option<String> {
    let plain = name.replace("=2C", ",").replace("=3D", "=");
    let escapes = name.matches("=2C").count() + name.matches("=3D").count();
    (name.matches('=').count() == escapes).then_some(plain)
}

#[cfg(test)]
mod tests {
    use super::super::tests::TestCredentials;
    use super::*;

    #[test]
    fn exchange_matches_the_example_in_rfc_7677() {
        let salt = BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let mut users = TestCredentials::default();
        let keys = credential_from_password(Mechanism::ScramSha256, "pencil", &salt, 4_096);
        users.scram_credentials.insert(("user".to_owned(), Mechanism::ScramSha256), keys);
        let mut exchange =
            ScramExchange::new(Mechanism::ScramSha256, "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0".to_owned());
        let server_first = exchange.step(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO", &users).unwrap();
        let expected =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        assert_eq!(server_first, SaslStep::Challenge(expected.as_bytes().to_vec()));
        let last = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        let done = exchange.step(last.as_bytes(), &users).unwrap();
        let proof = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=".to_vec();
        assert_eq!(done, SaslStep::Done { user: "user".to_owned(), final_message: proof });
    }

    #[test]
    fn wrong_password_and_unknown_user_get_the_same_error() {
        let mut users = TestCredentials::default();
        let keys = credential_from_password(Mechanism::ScramSha512, "tiger", b"salt", 4_096);
        users.scram_credentials.insert(("alice".to_owned(), Mechanism::ScramSha512), keys);
        for user in ["alice", "nobody"] {
            let mut exchange = ScramExchange::new(Mechanism::ScramSha512, "server".to_owned());
            let first = format!("n,,n={user},r=client");
            let SaslStep::Challenge(server_first) = exchange.step(first.as_bytes(), &users).unwrap() else {
                panic!()
            };
            assert!(server_first.starts_with(b"r=clientserver,s=") && server_first.ends_with(b",i=4096"));
            let last = format!("c=biws,r=clientserver,p={}", BASE64.encode([7; 64]));
            let error = exchange.step(last.as_bytes(), &users).unwrap_err();
            assert_eq!(error, AuthenticationError::InvalidProof("SCRAM-SHA-512"));
        }
    }

    #[test]
    fn decoy_of_an_unknown_user_imitates_an_existing_credential() {
        let by_java =
            credential_from_password(Mechanism::ScramSha256, "tiger", b"1h4kz0c9x7w2m5qj8r3t6v0bna", 2);
        let binary = credential_from_password(Mechanism::ScramSha256, "tiger", &[0xff; 100], 3);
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
        let credential = credential_from_password(Mechanism::ScramSha256, "tiger", b"salt", 2);
        let mut existing = std::iter::repeat_n(&credential, 10_000);
        decoy_credential(&mut existing, "user");
        assert_eq!(existing.len(), 10_000 - limits::DECOY_TEMPLATES_MAX);
    }

    #[test]
    fn decoy_is_computed_for_existing_users_too() {
        let mut users = TestCredentials::default();
        let keys = credential_from_password(Mechanism::ScramSha256, "tiger", b"salt", 2);
        users.scram_credentials.insert(("user".to_owned(), Mechanism::ScramSha256), keys);
        ScramExchange::new(Mechanism::ScramSha256, "x".to_owned()).step(b"n,,n=user,r=y", &users).unwrap();
        assert_eq!(users.decoys.get(), 1);
    }

    #[test]
    fn malformed_messages_are_rejected() {
        let users = TestCredentials::default();
        for first in [
            "",
            "n,",
            "y,,n=a,r=b",
            "n,,n=,r=b",
            "n,,n=a,r=",
            "n,,r=b,n=a",
            "n,a=b,n=a,r=c",
            "n,b,n=a,r=c",
            "n,,n=a=b,r=c",
        ] {
            let result =
                ScramExchange::new(Mechanism::ScramSha256, "x".to_owned()).step(first.as_bytes(), &users);
            assert!(matches!(result, Err(AuthenticationError::Malformed(_))), "{first}: {result:?}");
        }
        assert_eq!(unescape_name("a=2Cb=3Dc"), Some("a,b=c".to_owned()));
    }
}
