//! The errors of the Schema Registry, with the codes of Confluent's REST API.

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
    pub const ASSOCIATION_EXISTS: u32 = 40904;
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

/// A rejected registry request. Clients match on messages too, so a message begins with Confluent's wording.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct RegistryError {
    /// One of the constants in [`code`].
    pub code: u32,
    pub message: String,
}

impl RegistryError {
    pub fn new(code: u32, message: impl Into<String>) -> RegistryError {
        RegistryError { code, message: message.into() }
    }

    pub fn subject_not_found(subject: &str) -> RegistryError {
        let message = format!("Subject '{subject}' not found. GET /subjects lists the subjects.");
        RegistryError::new(code::SUBJECT_NOT_FOUND, message)
    }

    pub fn version_not_found(subject: &str, version: i32) -> RegistryError {
        let message = format!("Version {version} not found. List the versions of subject '{subject}'.");
        RegistryError::new(code::VERSION_NOT_FOUND, message)
    }

    pub fn config_not_found(subject: &str) -> RegistryError {
        let message = format!(
            "Subject '{subject}' does not have subject-level compatibility configured. Pass \
             defaultToGlobal=true to read the level that applies to it."
        );
        RegistryError::new(code::CONFIG_NOT_FOUND, message)
    }

    pub fn mode_not_found(subject: &str) -> RegistryError {
        let message = format!(
            "Subject '{subject}' does not have subject-level mode configured. Pass defaultToGlobal=true to \
             read the mode that applies to it."
        );
        RegistryError::new(code::MODE_NOT_FOUND, message)
    }

    pub fn invalid_schema(reason: impl std::fmt::Display) -> RegistryError {
        RegistryError::new(code::INVALID_SCHEMA, format!("Invalid schema: {reason}"))
    }
}
