//! The command that alters SCRAM credentials, and the stored form of a credential.

use chronik_wire::coded::coded_struct;
use std::fmt;

/// Kafka's code for a SCRAM mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
pub type ScramMechanism = u8;

/// The values that the server stores to verify a password (RFC 5802). They are not enough to authenticate as
/// the user. The `Debug` output omits the salt and the keys.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Vec<u8>,
    /// The iteration count of the password hash.
    pub iterations: u32,
    /// The StoredKey, which verifies the client's proof.
    pub stored_key: Vec<u8>,
    /// The ServerKey, with which the broker signs its response to authenticate itself to the client.
    pub server_key: Vec<u8>,
}
coded_struct!(ScramCredential {
    salt: Vec<u8>,
    iterations: u32,
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
});

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

/// Credentials to set or delete. Each change is applied independently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterScramCredentials {
    /// The new credential for each user and mechanism, or `None` to delete the existing one.
    pub changes: Vec<((String, ScramMechanism), Option<ScramCredential>)>,
}
coded_struct!(AlterScramCredentials {
    changes: Vec<((String, ScramMechanism), Option<ScramCredential>)>,
});
