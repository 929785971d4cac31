//! Fuzzes the SASL authentication exchange. Only the existing user may be authenticated, PLAIN must require
//! the password, and no error may reveal the password.

use std::sync::{Arc, OnceLock};

use chronik_broker::security::{
    Credentials, KeySet, Mechanism, PasswordCache, SaslExchange, SaslSettings, SaslStep, Secret, TokenIssuer,
    TokenRules, credential_from_password, decoy_credential,
};
use chronik_metadata::{DelegationToken, ScramCredential};

use crate::FuzzOutcome;

/// Separates the messages in an input. This byte never occurs in UTF-8.
const SEPARATOR: u8 = 0xff;
const USER: &str = "alice";
const PASSWORD: &str = "tiger";

/// Runs one SASL exchange. The first byte selects the mechanism, and the rest is the client's messages.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let Some((choice, messages)) = data.split_first() else { return FuzzOutcome::Rejected };
    let mechanism = Mechanism::ALL[usize::from(*choice) % Mechanism::ALL.len()];
    let users = users();
    let mut exchange = SaslExchange::new(mechanism, "nonce".to_owned());
    for message in messages.split(|byte| *byte == SEPARATOR) {
        match exchange.step(message, users) {
            Ok(SaslStep::Challenge(_) | SaslStep::ErrorChallenge(..)) => {}
            Ok(SaslStep::Done { user, .. }) => {
                assert_eq!(user, USER, "{mechanism:?} authenticated an unknown user");
                let has_password = message.ends_with(PASSWORD.as_bytes());
                assert!(has_password || mechanism != Mechanism::Plain, "authenticated without the password");
                return FuzzOutcome::Accepted;
            }
            Err(error) => {
                assert!(!error.to_string().contains(PASSWORD));
                return FuzzOutcome::Rejected;
            }
        }
    }
    FuzzOutcome::Rejected
}

/// Returns an exchange for each mechanism. Those for PLAIN and OAUTHBEARER succeed; those for SCRAM end with
/// an invalid proof.
pub fn seeds() -> Vec<Vec<u8>> {
    let token = users().issuer.issue_token(USER, 0, i64::MAX / 2).unwrap_or_default();
    let messages = [
        format!("\0{USER}\0{PASSWORD}"),
        format!("n,,n={USER},r=client"),
        format!("n,a={USER},n={USER},r=client,tokenauth=true"),
        format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}"),
    ];
    let with_final_message = |(choice, message): (u8, String)| {
        let final_message = b"c=biws,r=clientnonce,p=AAAA";
        [&[choice][..], message.as_bytes(), &[SEPARATOR], final_message].concat()
    };
    (0..).zip(messages).map(with_final_message).collect()
}

/// A credential store with one user, who has credentials for every mechanism.
struct Users {
    password: Secret,
    credentials: [ScramCredential; 2],
    delegation_token: DelegationToken,
    issuer: TokenIssuer,
    settings: SaslSettings,
    password_cache: PasswordCache,
}

fn users() -> &'static Users {
    static USERS: OnceLock<Users> = OnceLock::new();
    USERS.get_or_init(|| {
        let issuer = TokenIssuer::new().expect("the system has random bytes");
        let config = [
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            ("sasl.oauthbearer.jwks.endpoint.url", "the issuer"),
        ];
        let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let settings = SaslSettings::from_config(&config, "X", &|_| {
            Ok(Arc::new(KeySet::parse(&issuer.public_jwks_json())?))
        })
        .expect("settings");
        // One iteration is enough, because the iteration count does not affect parsing.
        let credential = |mechanism| credential_from_password(mechanism, PASSWORD, b"salt", 1);
        Users {
            password: Secret::new(PASSWORD),
            credentials: [Mechanism::ScramSha256, Mechanism::ScramSha512].map(credential),
            delegation_token: DelegationToken {
                owner: format!("User:{USER}"),
                expires_at_ms: 1,
                credentials: [(2, credential(Mechanism::ScramSha512))].into(),
                ..DelegationToken::default()
            },
            issuer,
            settings,
            password_cache: PasswordCache::default(),
        }
    })
}

impl Credentials for Users {
    fn plain_password(&self, user: &str) -> Option<&Secret> {
        (user == USER).then_some(&self.password)
    }

    fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        let index = mechanism.scram_number()? - 1;
        self.credentials.get(usize::try_from(index).ok()?).filter(|_| user == USER).cloned()
    }

    fn delegation_token(&self, id: &str) -> Option<&DelegationToken> {
        (id == USER).then_some(&self.delegation_token)
    }

    fn password_cache(&self) -> &PasswordCache {
        &self.password_cache
    }

    fn token_rules(&self) -> Option<&TokenRules> {
        self.settings.token_rules.as_ref()
    }

    fn wall_ms(&self) -> i64 {
        0
    }

    fn decoy_credential(&self, user: &str, _: Mechanism) -> ScramCredential {
        decoy_credential(&self.credentials, user)
    }
}
