//! The stored form of a delegation token (KIP-48). It is enough to verify the token, but not to authenticate
//! with it, because the HMAC itself is not stored.

use chronik_wire::coded::coded_struct;

use std::collections::BTreeMap;

use super::scram::{ScramCredential, ScramMechanism};

/// A delegation token. Principals are written as `User:name`, and times are milliseconds since the Unix
/// epoch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DelegationToken {
    /// The principal that a client with this token authenticates as.
    pub owner: String,
    /// The principal that requested the token.
    pub requester: String,
    /// The principals besides the owner that may renew and expire the token.
    pub renewers: Vec<String>,
    pub issued_at_ms: i64,
    /// The time at which the token expires unless it is renewed.
    pub expires_at_ms: i64,
    /// The time beyond which the token cannot be renewed.
    pub max_at_ms: i64,
    /// A hash of the token's HMAC. It is used to find the token, because requests identify a token by its
    /// HMAC.
    pub hmac_digest: Vec<u8>,
    /// The SCRAM credentials against which authentication with this token is verified.
    pub credentials: BTreeMap<ScramMechanism, ScramCredential>,
}
coded_struct!(DelegationToken {
    owner: String,
    requester: String,
    renewers: Vec<String>,
    issued_at_ms: i64,
    expires_at_ms: i64,
    max_at_ms: i64,
    hmac_digest: Vec<u8>,
    credentials: BTreeMap<ScramMechanism, ScramCredential>,
});

impl DelegationToken {
    /// Whether `principal` may renew and expire the token.
    pub fn is_renewable_by(&self, principal: &str) -> bool {
        self.owner == principal || self.renewers.iter().any(|renewer| renewer == principal)
    }

    /// Returns the owner, the requester and the renewers.
    pub fn principals(&self) -> impl Iterator<Item = &String> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers)
    }
}

/// A new token to store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateDelegationToken {
    /// A random token id that the proposer generates.
    pub id: String,
    pub token: DelegationToken,
    /// Stored tokens that expired before this time are removed.
    pub forget_before_ms: i64,
}
coded_struct!(CreateDelegationToken { id: String, token: DelegationToken, forget_before_ms: i64 });
