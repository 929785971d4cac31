//! Formats records of the metadata log as text for `chronik-server dump`.

use bytes::Bytes;
use chronik_wire::codec::DecodeError;

use crate::command::Command;

/// Describes one record of the metadata log.
///
/// # Errors
/// The bytes are not a command.
pub fn describe_command(command: &Bytes) -> Result<String, DecodeError> {
    Ok(format!("{:?}", Command::decode(command)?.action))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, CommandId};
    use chronik_wire::types::NodeId;

    #[test]
    fn a_command_is_described_by_its_action() {
        let id = CommandId { node: NodeId(1), incarnation: 2, sequence: 3 };
        let command = Command { id, action: Action::UnregisterBroker { id: NodeId(4) } };
        assert_eq!(
            describe_command(&command.encode().unwrap()).unwrap(),
            "UnregisterBroker { id: NodeId(4) }"
        );
        assert!(describe_command(&Bytes::new()).is_err());
    }
}
