//! The errors of the commands.

use chronik_wire::error_code::ErrorCode;

/// The result of a command, or of one of its steps.
pub type Result<T = ()> = std::result::Result<T, Error>;

/// Why a command failed. Users see these messages unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The options are invalid.
    #[error("{0}")]
    Usage(String),
    /// A failure that a retry cannot fix.
    #[error("{0}")]
    Failed(String),
    /// A node is unreachable, or the cluster is not yet in the expected state. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// A broker responded with an error code.
    #[error("{message}")]
    Kafka { code: ErrorCode, message: String },
    #[error("topic '{0}' does not exist")]
    UnknownTopic(String),
    /// The transport or the console ends the command for a reason that only its program knows, such as Ctrl-C.
    #[error("the command was aborted")]
    Aborted,
}

impl Error {
    pub(crate) fn is_retriable(&self) -> bool {
        match self {
            Error::Unavailable(_) => true,
            Error::Kafka { code, .. } => code.is_retriable(),
            _ => false,
        }
    }
}

/// Fails unless `code` is NONE. `action` describes what the command was doing, and `message` is the broker's.
pub(crate) fn check_code(code: ErrorCode, action: &str, message: Option<&str>) -> Result {
    if code.is_none() {
        return Ok(());
    }
    let detail = message.filter(|message| !message.is_empty());
    let detail = detail.map(|message| format!(" ({})", message.trim_end_matches('.'))).unwrap_or_default();
    Err(Error::Kafka { code, message: format!("{action}: {}{detail}", code_name(code)) })
}

/// Returns Kafka's name for an error code, or the number if the code is unknown.
pub(crate) fn code_name(code: ErrorCode) -> String {
    code.name().map_or_else(|| code.to_string(), str::to_owned)
}

/// Turns a failure into `None`, for information that a command can do without.
pub(crate) fn best_effort<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::Aborted) => Err(Error::Aborted),
        result => Ok(result.ok()),
    }
}
