//! The result of one step of a SASL exchange, for every mechanism.

/// Why authentication failed. The message is sent to the client, so it does not distinguish an unknown user
/// from a wrong password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuthenticationError {
    /// The message is not valid for the mechanism. Holds the complete text that the client receives.
    #[error("{0}")]
    Malformed(&'static str),
    /// The user does not exist, or the password is wrong.
    #[error("Authentication failed: Invalid username or password")]
    InvalidCredentials,
    /// The SCRAM proof is wrong, or the user does not exist. Holds the name of the mechanism.
    #[error("Authentication failed during authentication due to invalid credentials with SASL mechanism {0}")]
    InvalidProof(&'static str),
    /// The OAUTHBEARER token is invalid. Holds the reason.
    #[error("Authentication failed: invalid token: {0}")]
    InvalidToken(String),
}

impl AuthenticationError {
    /// Whether the user is unknown or its password is wrong, which a later change of the users can correct.
    pub fn is_wrong_password(&self) -> bool {
        matches!(self, AuthenticationError::InvalidCredentials | AuthenticationError::InvalidProof(_))
    }
}

/// The result of processing one SASL token from the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SaslStep {
    /// The exchange continues: the broker sends this challenge, and the client must respond.
    Challenge(Vec<u8>),
    /// Authentication has failed, but the broker first sends this challenge and reports the error after the
    /// client responds (RFC 7628).
    ErrorChallenge(Vec<u8>, AuthenticationError),
    /// Authentication has succeeded.
    Done {
        /// The user name, without the `User:` prefix.
        user: String,
        /// The broker's last token, which is empty except with SCRAM.
        final_message: Vec<u8>,
    },
}
