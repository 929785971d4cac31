//! The error of one item of a command, which is stored in replies and returned to clients.

use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::coded::Coded;
use chronik_wire::error_code::ErrorCode;

use crate::limits;

/// The reason why a command, or one item of it, was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}: {code}")]
pub struct ItemError {
    pub code: ErrorCode,
    /// The error message for the client.
    pub message: String,
}

impl ItemError {
    /// Creates an error. The message is truncated to the length that a decoder accepts, because it can quote
    /// the longest strings of a command.
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        let mut message = message.into();
        message.truncate(message.floor_char_boundary(limits::STRING_BYTES_MAX));
        ItemError { code, message }
    }
}

impl Coded for ItemError {
    const BYTES_MIN: usize = ErrorCode::BYTES_MIN + String::BYTES_MIN;

    fn put(&self, out: &mut Vec<u8>) {
        self.code.put(out);
        self.message.put(out);
    }

    /// Accepts a message of any length, because release 0.1 stored messages without truncating them.
    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        let (code, length) = (ErrorCode::get(from)?, from.read_u32()?);
        Ok(ItemError::new(code, from.take_string(length as usize)?))
    }
}
