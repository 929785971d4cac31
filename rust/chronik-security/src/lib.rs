//! Who a client is, and what it may do.
//!
//! A login is a conversation of tokens ([`Exchange`]); what it is checked against is lent by [`Credentials`]. What a
//! user may do stands in the cluster's access control entries, made ready for questions by [`Acls`].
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
mod shared;
mod token;

pub use acls::{AclDecision, AclRequester, Acls, Rule};
pub use delegation::{DelegationKey, hmac_digest, token_id};
pub use jaas::plain_users;
pub use operation::{CLUSTER_NAME, Operation, ResourceType};
pub use principal::{DistinguishedName, LegacyPrincipal, MappingError, PrincipalRules};
pub use printable::Printable;
pub use protocol::{SaslSettings, SecurityProtocol, mechanism_option_of, option_of, own_option_of};
pub use random::SecretRandom;
pub use sasl::scram::{ITERATIONS, credential_of, credential_of_salted, decoy_credential, salted_password};
pub use sasl::{AuthenticationError, Credentials, Exchange, KnownPasswords, Mechanism, Step};
pub use secret::Secret;
pub use shared::SharedSecret;
pub use token::{
    Bearer, EXPECTED_AUDIENCE, KEY_SET_URL, KeySet, KeySource, OpenKeys, TokenIssuer, TokenRules,
    UNSECURED_TOKENS,
};

/// The type in front of the name of every user, as in `User:alice`.
pub const USER: &str = "User:";
/// Whoever has not been asked for a name.
pub const ANONYMOUS: &str = "User:ANONYMOUS";
