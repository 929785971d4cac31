//! The errors of the Schema Registry, with the codes of Confluent's REST API.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The error codes. The first three digits of a code are its HTTP status.
pub mod code {
    pub const BAD_REQUEST: u32 = 400;
    pub const ROUTE_NOT_FOUND: u32 = 404;
    pub const METHOD_NOT_ALLOWED: u32 = 405;
    pub const INCOMPATIBLE_SCHEMA: u32 = 409;
    pub const UNSUPPORTED_MEDIA_TYPE: u32 = 415;
    pub const FORBIDDEN: u32 = 40301;
    pub const SUBJECT_NOT_FOUND: u32 = 40401;
    pub const VERSION_NOT_FOUND: u32 = 40402;
    pub const SCHEMA_NOT_FOUND: u32 = 40403;
    pub const SUBJECT_SOFT_DELETED: u32 = 40404;
    pub const SUBJECT_NOT_SOFT_DELETED: u32 = 40405;
    pub const VERSION_SOFT_DELETED: u32 = 40406;
    pub const VERSION_NOT_SOFT_DELETED: u32 = 40407;
    pub const CONFIG_NOT_FOUND: u32 = 40408;
    pub const MODE_NOT_FOUND: u32 = 40409;
    pub const ASSOCIATION_EXISTS: u32 = 40903;
    pub const INVALID_SCHEMA: u32 = 42201;
    pub const INVALID_VERSION: u32 = 42202;
    pub const INVALID_COMPATIBILITY: u32 = 42203;
    pub const INVALID_MODE: u32 = 42204;
    pub const NOT_PERMITTED: u32 = 42205;
    pub const STILL_REFERENCED: u32 = 42206;
    pub const INVALID_SUBJECT: u32 = 42208;
    pub const TOO_LARGE: u32 = 42209;
    pub const CONTEXT_NOT_EMPTY: u32 = 42211;
    pub const INVALID_ASSOCIATION: u32 = 42212;
    pub const STORE_FAILED: u32 = 50001;
    pub const TIMED_OUT: u32 = 50002;
    pub const LEADER_UNREACHABLE: u32 = 50003;
    pub const NO_LEADER: u32 = 50004;
}

/// A rejected registry request. It is displayed as its message, followed by its advice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryError {
    /// One of the constants in [`code`].
    pub code: u32,
    /// What failed. Where Confluent's registry has a fixed text for the error, this is exactly that text, including
    /// its punctuation, because clients and their tests compare it.
    pub message: String,
    /// The remedy, and any detail that Confluent's text lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

impl RegistryError {
    pub fn new(code: u32, message: impl Into<String>) -> RegistryError {
        RegistryError { code, message: message.into(), advice: None }
    }

    #[must_use]
    pub fn with_advice(self, advice: impl Into<String>) -> RegistryError {
        RegistryError { advice: Some(advice.into()), ..self }
    }

    pub fn subject_not_found(subject: &str) -> RegistryError {
        RegistryError::new(code::SUBJECT_NOT_FOUND, format!("Subject '{subject}' not found."))
            .with_advice("GET /subjects lists the subjects.")
    }

    pub fn version_not_found(subject: &str, version: i32) -> RegistryError {
        RegistryError::new(code::VERSION_NOT_FOUND, format!("Version {version} not found."))
            .with_advice(format!("List the versions of subject '{subject}'."))
    }

    pub fn config_not_found(subject: &str) -> RegistryError {
        let message = format!("Subject '{subject}' does not have subject-level compatibility configured");
        RegistryError::new(code::CONFIG_NOT_FOUND, message)
            .with_advice("Pass defaultToGlobal=true to read the level that applies to it.")
    }

    pub fn mode_not_found(subject: &str) -> RegistryError {
        let message = format!("Subject '{subject}' does not have subject-level mode configured");
        RegistryError::new(code::MODE_NOT_FOUND, message)
            .with_advice("Pass defaultToGlobal=true to read the mode that applies to it.")
    }

    pub fn invalid_schema(reason: impl fmt::Display) -> RegistryError {
        RegistryError::new(code::INVALID_SCHEMA, format!("Invalid schema: {reason}"))
    }

    pub fn schema_too_large(advice: String) -> RegistryError {
        RegistryError::new(code::TOO_LARGE, "Register schema operation failed because schema is too large")
            .with_advice(advice)
    }
}

impl fmt::Display for RegistryError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.advice {
            Some(advice) => write!(formatter, "{}. {advice}", self.message.trim_end_matches('.')),
            None => formatter.write_str(&self.message),
        }
    }
}

impl std::error::Error for RegistryError {}
