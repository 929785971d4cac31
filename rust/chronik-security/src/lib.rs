//! Client authentication and authorization: SASL mechanisms, tokens, certificate principals and ACLs.
//!
//! A [`SaslExchange`] authenticates a client against the [`Credentials`] that the caller provides. An
//! [`AclIndex`] evaluates the cluster's ACLs to decide what the client may do.
//!
//! This crate must not open sockets or files, read a clock, or print secrets. The time and nonces are
//! arguments; only [`PasswordCache`] and [`TokenIssuer`] use the system's random number generator.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod acls;
mod address_range;
mod delegation;
mod jaas;
mod limits;
mod listener_options;
mod mechanism;
mod operation;
mod principal;
mod printable;
mod protocol;
mod random;
mod sasl;
mod secret;
mod shared_secret;
mod token;
mod untrusted_json;

pub use acls::{AclDecision, AclIndex, AclRequester, AclRule};
pub use address_range::AddressRange;
pub use delegation::{DelegationKey, encode_token_id, hmac_digest};
pub use jaas::parse_plain_users;
pub use listener_options::{get_listener_override, resolve_listener_option, resolve_mechanism_option};
pub use mechanism::Mechanism;
pub use operation::{CLUSTER_NAME, Operation, ResourceType};
pub use principal::{DistinguishedName, MappingError, PrincipalRules, is_outdated_principal};
pub use printable::Printable;
pub use protocol::{SaslSettings, SecurityProtocol};
pub use random::SecretRandom;
pub use sasl::scram::{
    ITERATIONS, credential_from_password, credential_from_salted_password, decoy_credential, salted_password,
};
pub use sasl::{AuthenticationError, Credentials, PasswordCache, SaslExchange, SaslStep, StoredCredential};
pub use secret::Secret;
pub use shared_secret::SharedSecret;
pub use token::{
    EXPECTED_AUDIENCE, KEY_SET_URL, KeySet, KeySource, KeySourceOpener, TokenIssuer, TokenRules,
    UNSECURED_TOKENS, ValidatedToken,
};
pub use untrusted_json::parse_untrusted_json;

/// The principal type that prefixes every user name, as in `User:alice`.
pub const USER: &str = "User:";
/// The principal that all unauthenticated clients share.
pub const ANONYMOUS: &str = "User:ANONYMOUS";
