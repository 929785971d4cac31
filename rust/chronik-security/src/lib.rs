//! Who a client is, and what it may do.
//!
//! A login is a conversation of tokens ([`SaslExchange`]); what it is checked against is lent by [`Credentials`]. What a
//! user may do stands in the cluster's access control entries, made ready for questions by [`AclIndex`].
//!
//! Must not: open a socket or a file, read a clock, draw a random number. Secrets come in and are never printed.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod acls;
mod delegation;
mod jaas;
mod limits;
mod operation;
mod principal;
mod printable;
mod protocol;
mod random;
mod sasl;
mod secret;
mod shared_secret;
mod token;

pub use acls::{AclDecision, AclIndex, AclRequester, AclRule};
pub use delegation::{DelegationKey, hmac_digest, token_id};
pub use jaas::parse_plain_users;
pub use operation::{CLUSTER_NAME, Operation, ResourceType};
pub use principal::{DistinguishedName, LegacyPrincipal, MappingError, PrincipalRules};
pub use printable::Printable;
pub use protocol::{
    SaslSettings, SecurityProtocol, get_listener_override, resolve_listener_option, resolve_mechanism_option,
};
pub use random::SecretRandom;
pub use sasl::scram::{
    ITERATIONS, credential_from_password, credential_from_salted_password, decoy_credential, salted_password,
};
pub use sasl::{AuthenticationError, Credentials, Mechanism, PasswordCache, SaslExchange, SaslStep};
pub use secret::Secret;
pub use shared_secret::SharedSecret;
pub use token::{
    EXPECTED_AUDIENCE, KEY_SET_URL, KeySet, KeySource, KeySourceOpener, TokenIssuer, TokenRules,
    UNSECURED_TOKENS, ValidatedToken,
};

/// The type in front of the name of every user, as in `User:alice`.
pub const USER: &str = "User:";
/// Whoever has not been asked for a name.
pub const ANONYMOUS: &str = "User:ANONYMOUS";
