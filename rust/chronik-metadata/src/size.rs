//! Limits the size of the metadata, so that its snapshots can always be stored and replicated.
//!
//! Topics, partitions and brokers have small entries and are limited by number. Settings (configuration
//! overrides, ACLs, quotas, credentials and tokens) can contain long strings, so they are also limited by
//! total size. The leader checks this limit before it appends a command; it is never checked when a command
//! is applied.

use chronik_wire::coded::encoded_bytes;
use chronik_wire::error_code::ErrorCode;

use crate::apply;
use crate::command::Action;
use crate::controller_state::ControllerState;
use crate::image::MetaImage;
use crate::item_error::ItemError;

/// Rejects an action that grows the settings beyond `bytes_max`.
pub(crate) fn check_size_limit(
    state: &ControllerState,
    action: &Action,
    bytes_max: usize,
) -> Result<(), ItemError> {
    let Some(after) = excess_settings_bytes(state, action, bytes_max) else { return Ok(()) };
    let message = format!(
        "The cluster's configuration overrides, ACLs, quotas, credentials and tokens would take {after} bytes, but \
         the limit is {bytes_max}. Delete unused ones first."
    );
    Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message))
}

/// Returns the size that the settings would have, if the action grows them beyond `bytes_max`.
pub(crate) fn excess_settings_bytes(
    state: &ControllerState,
    action: &Action,
    bytes_max: usize,
) -> Option<usize> {
    let before = may_add_settings(action).then(|| settings_bytes(&state.image))?;
    // An action stores little more than its own encoded size, so the trial run is skipped if twice that size
    // still fits.
    if before + 2 * encoded_bytes(action) <= bytes_max {
        return None;
    }
    let mut trial_state = state.clone();
    apply::apply_action(&mut trial_state, action);
    Some(settings_bytes(&trial_state.image)).filter(|after| *after > before.max(bytes_max))
}

fn may_add_settings(action: &Action) -> bool {
    match action {
        Action::CreateTopics(create) => create.topics.iter().any(|topic| !topic.configs.is_empty()),
        Action::AlterConfigs(_)
        | Action::AlterQuotas(_)
        | Action::CreateAcls { .. }
        | Action::AlterScramCredentials(_)
        | Action::CreateDelegationToken(_) => true,
        _ => false,
    }
}

fn settings_bytes(image: &MetaImage) -> usize {
    image.topic_config_bytes()
        + encoded_bytes(image.broker_configs())
        + encoded_bytes(image.group_configs())
        + encoded_bytes(&image.quotas)
        + encoded_bytes(&image.acls)
        + encoded_bytes(&image.scram_credentials)
        + encoded_bytes(&image.delegation_tokens)
}

#[cfg(test)]
mod tests {
    use chronik_wire::level::Level;
    use chronik_wire::types::{NodeId, Offset};

    use super::*;
    use crate::command::{
        AlterScramCredentials, Command, CommandId, DeleteTopics, ScramCredential, TopicRef,
    };
    use crate::{Controller, limits};
    use chronik_wire::coded::Coded;

    fn command(sequence: usize, action: Action) -> Command {
        Command { id: CommandId { node: NodeId(1), incarnation: 1, sequence: sequence as u64 }, action }
    }

    fn alter_scram_user_action(name: &str, salt_bytes: Option<usize>) -> Action {
        let credential = salt_bytes.map(|bytes| ScramCredential {
            salt: vec![0; bytes],
            iterations: 4_096,
            stored_key: Vec::new(),
            server_key: Vec::new(),
        });
        Action::AlterScramCredentials(AlterScramCredentials {
            changes: vec![((name.to_owned(), 1), credential)],
        })
    }

    fn delete_topics_action(name_bytes: usize, count: usize) -> Action {
        let name = |number: usize| TopicRef::Name(format!("{number:\u{1}>name_bytes$}"));
        Action::DeleteTopics(DeleteTopics { topics: (0..count).map(name).collect() })
    }

    #[test]
    fn only_growth_beyond_the_limit_is_rejected() {
        let mut controller = Controller::new();
        controller.apply(&command(0, alter_scram_user_action("alice", Some(600))), Offset(0));
        let check_size =
            |action, limit| controller.check_size_limit(&action, limit).map_err(|error| error.code);
        assert_eq!(check_size(alter_scram_user_action("bob", Some(200)), 1_000), Ok(()));
        assert_eq!(
            check_size(alter_scram_user_action("bob", Some(600)), 1_000),
            Err(ErrorCode::POLICY_VIOLATION)
        );
        for salt_bytes in [Some(600), Some(500), None] {
            assert_eq!(check_size(alter_scram_user_action("alice", salt_bytes), 100), Ok(()));
        }
    }

    #[test]
    fn encoding_rejects_a_string_that_the_decoder_would_reject() {
        assert!(command(0, delete_topics_action(limits::STRING_BYTES_MAX, 1)).encode().is_ok());
        assert!(command(0, delete_topics_action(limits::STRING_BYTES_MAX + 1, 1)).encode().is_err());
    }

    #[test]
    fn an_error_that_quotes_a_long_name_survives_a_snapshot() {
        let mut controller = Controller::new();
        controller.apply(&command(0, delete_topics_action(limits::STRING_BYTES_MAX, 1)), Offset(0));
        assert_eq!(Controller::restore(&controller.snapshot()), Ok(controller));
    }

    #[test]
    fn long_error_message_from_release_0_1_is_decoded_and_truncated() {
        let message = "ü".repeat(limits::STRING_BYTES_MAX);
        let mut stored = Vec::new();
        (ErrorCode::INVALID_REQUEST, message.clone()).put(&mut stored);
        let read = ItemError::get(&mut chronik_wire::codec::Reader::new(stored.into()));
        assert_eq!(read, Ok(ItemError::new(ErrorCode::INVALID_REQUEST, message)));
    }

    #[test]
    fn reply_cache_is_limited_in_bytes_from_level_2() {
        let mut controller = Controller::new();
        controller.apply(&command(0, Action::RaiseLevel { level: Level::V2 }), Offset(0));
        let action = delete_topics_action(limits::STRING_BYTES_MAX, 30);
        for sequence in 1..24 {
            controller.apply(&command(sequence, action.clone()), Offset(sequence as i64));
        }
        assert!(controller.snapshot().len() < limits::CACHED_REPLY_BYTES_MAX + 10_000);
    }
}
