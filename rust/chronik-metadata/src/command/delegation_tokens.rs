//! What is kept of a delegation token (KIP-48): enough to recognise it, too little to log in with.

use std::collections::BTreeMap;

use super::scram::{ScramCredential, ScramMechanism};
use crate::codec::coded_struct;

/// A delegation token. Principals are written `User:name`, times are those of the wall clock.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DelegationToken {
    /// Who its bearer is.
    pub owner: String,
    /// Who asked for it.
    pub requester: String,
    /// Who else may renew and end it.
    pub renewers: Vec<String>,
    /// When it was made.
    pub issued_at_ms: i64,
    /// When it expires unless it is renewed.
    pub expires_at_ms: i64,
    /// When it expires at the latest.
    pub max_at_ms: i64,
    /// A hash of its HMAC, by which requests name it.
    pub hmac_digest: Vec<u8>,
    /// What logins by it are checked against.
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
    /// Whether somebody may renew and end it.
    pub fn is_renewable_by(&self, principal: &str) -> bool {
        self.owner == principal || self.renewers.iter().any(|renewer| renewer == principal)
    }

    /// Its owner, its requester and its renewers.
    pub fn principals(&self) -> impl Iterator<Item = &String> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers)
    }
}

/// A token to keep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateDelegationToken {
    /// Its id, random, drawn by the proposer.
    pub id: String,
    /// The token.
    pub token: DelegationToken,
    /// Tokens that expired before this time make room.
    pub forget_before_ms: i64,
}
coded_struct!(CreateDelegationToken { id: String, token: DelegationToken, forget_before_ms: i64 });
