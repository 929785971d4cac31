//! The SASL mechanisms, with their names and codes in Kafka.

/// A SASL mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// PLAIN: the user name and password in one message (RFC 4616).
    Plain,
    /// SCRAM with SHA-256 (RFC 7677).
    ScramSha256,
    /// SCRAM with SHA-512.
    ScramSha512,
    /// OAUTHBEARER: a signed token that names the user (RFC 7628).
    OauthBearer,
}

impl Mechanism {
    /// Every supported mechanism.
    pub const ALL: [Mechanism; 4] =
        [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512, Mechanism::OauthBearer];

    /// Returns the name used in SaslHandshake and in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::ScramSha512 => "SCRAM-SHA-512",
            Mechanism::OauthBearer => "OAUTHBEARER",
        }
    }

    /// Parses a mechanism name such as `SCRAM-SHA-256`.
    pub fn from_name(name: &str) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// Returns Kafka's code for a SCRAM mechanism, as used in AlterUserScramCredentials; `None` for other
    /// mechanisms.
    pub fn scram_number(self) -> Option<i8> {
        match self {
            Mechanism::Plain | Mechanism::OauthBearer => None,
            Mechanism::ScramSha256 => Some(1),
            Mechanism::ScramSha512 => Some(2),
        }
    }

    /// Returns the SCRAM mechanism with this Kafka code.
    pub fn from_scram_number(number: i8) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.scram_number() == Some(number))
    }
}
