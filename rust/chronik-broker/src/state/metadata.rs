//! The state machine of the metadata partition, which applies committed commands and publishes the resulting
//! image.
//!
//! Each node has one instance. The metadata replica drives it, and every shard reads the images that it
//! publishes.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use chronik_log::Index;
use chronik_metadata::{
    Action, Command, CommandId, CommandReply, Controller, ItemError, MetaImage, ScramMechanism, old_rules,
};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{StateMachine, StateMachineError};
use chronik_security::StoredCredential;
use chronik_wire::batch::BatchView;
use chronik_wire::level::Level;
use chronik_wire::types::Offset;
use parking_lot::Mutex;
use tokio::sync::watch;

/// This node's copy of the controller state, and the latest image of it.
#[derive(Debug)]
pub struct MetadataState {
    controller: Mutex<Controller>,
    image: watch::Sender<Arc<MetaImage>>,
    /// For each SCRAM credential, the offset since which this node knows that it has existed without interruption.
    credential_origins: Mutex<BTreeMap<(String, ScramMechanism), Offset>>,
}

impl Default for MetadataState {
    fn default() -> Self {
        Controller::new().into()
    }
}

impl From<Controller> for MetadataState {
    fn from(controller: Controller) -> Self {
        let image = controller.image();
        let state = MetadataState {
            controller: Mutex::new(controller),
            image: watch::Sender::default(),
            credential_origins: Mutex::default(),
        };
        state.publish(image, true);
        state
    }
}

impl MetadataState {
    /// Returns the latest applied image.
    pub fn image(&self) -> Arc<MetaImage> {
        Arc::clone(&self.image.borrow())
    }

    /// Returns a receiver that is notified of every new image.
    pub fn subscribe(&self) -> watch::Receiver<Arc<MetaImage>> {
        self.image.subscribe()
    }

    /// Returns the reply to a command that this node has applied, if it is still in the reply cache.
    pub fn cached_reply(&self, id: CommandId) -> Option<CommandReply> {
        self.controller.lock().cached_reply(id).cloned()
    }

    /// Returns the reply that `command` would get if it were applied now, without changing anything.
    pub fn dry_run(&self, command: &Command) -> CommandReply {
        self.controller.lock().dry_run(&command.action)
    }

    /// Whether a credential that a client has used with the image at `used_at` has been deleted or has expired since, even if it
    /// exists again. A new password is no deletion, so that running clients survive a rotation, as in Kafka.
    pub(crate) fn is_revoked(&self, credential: &StoredCredential, used_at: Offset, wall_ms: i64) -> bool {
        match credential {
            StoredCredential::Password(keys) => {
                let origins = self.credential_origins.lock();
                keys.iter().any(|key| origins.get(key).is_none_or(|origin| *origin > used_at))
            }
            StoredCredential::Token(id) => {
                self.image().delegation_tokens.get(id).is_none_or(|token| token.expires_at_ms <= wall_ms)
            }
        }
    }

    /// Replaces the image. A snapshot can hide a deletion, so a credential that it has changed counts as new.
    fn publish(&self, image: Arc<MetaImage>, is_snapshot: bool) {
        let (before, after) = (&self.image().scram_credentials, &image.scram_credentials);
        if !Arc::ptr_eq(before, after) {
            let mut origins = self.credential_origins.lock();
            origins.retain(|key, _| {
                after.get(key).is_some_and(|new| !is_snapshot || before.get(key) == Some(new))
            });
            let added: Vec<_> = after.keys().filter(|key| !origins.contains_key(*key)).cloned().collect();
            origins.extend(added.into_iter().map(|key| (key, image.offset)));
        }
        self.image.send_replace(image);
    }

    /// Encodes the controller's state.
    pub(crate) fn snapshot(&self) -> Bytes {
        self.controller.lock().snapshot()
    }

    /// Checks that `action` would not make the metadata exceed its size limit, or a node its memory limit.
    /// The error comes with the name of the limit.
    pub(crate) fn check_limits(
        &self,
        action: &Action,
        memory: &chronik_replica::MemoryBudget,
    ) -> Result<(), (&'static str, ItemError)> {
        let controller = self.controller.lock();
        let size_check = controller.check_size_limit(action, chronik_metadata::limits::SETTINGS_BYTES_MAX);
        size_check.map_err(|error| ("metadata_size", error))?;
        let limit_for_batch = |bytes: usize| {
            chronik_replica::MemoryBudget::limit_for_entry(bytes.min(crate::limits::BATCH_BYTES_MAX))
        };
        let memory_check = controller.check_memory_limit(action, memory.limit_bytes(), limit_for_batch);
        memory_check.map_err(|error| ("memory_limit", error))
    }
}

/// Adapts [`MetadataState`] to the `StateMachine` trait of the metadata replica.
#[derive(Debug)]
pub(crate) struct MetadataStateMachine {
    pub(crate) state: Arc<MetadataState>,
    /// The highest cluster level that this node supports.
    pub(crate) max_level: Level,
}

/// A command and its offset. `None` stands for a command that the old rules skip.
type DecodedCommand = (Option<Command>, Offset);

impl MetadataStateMachine {
    /// Decodes the commands of a batch. Fails if any of them is malformed or needs a level that this node
    /// does not support.
    fn decode(&self, batch: &Bytes) -> Result<Vec<DecodedCommand>, Box<dyn Error>> {
        let view = BatchView::parse(batch.clone())?;
        let mut commands = Vec::new();
        for record in view.records()? {
            let record = record?;
            let command = match Command::decode(&record.value.unwrap_or_default()) {
                Ok(command) => {
                    self.check_level(command.action.required_cluster_level()).map(|()| Some(command))?
                }
                Err(error) if old_rules::skips_undecodable(self.state.image().level, &error) => None,
                Err(error) => return Err(error.into()),
            };
            commands.push((command, record.offset));
        }
        Ok(commands)
    }

    fn check_level(&self, needed: Level) -> Result<(), String> {
        let max = self.max_level;
        if needed > max {
            return Err(format!(
                "it needs cluster level {needed}, but this node supports levels up to {max}"
            ));
        }
        Ok(())
    }
}

impl StateMachine for MetadataStateMachine {
    fn apply(&mut self, batch: &Bytes, base_offset: Offset, _index: Index) -> Result<(), StateMachineError> {
        let commands = match self.decode(batch) {
            Ok(commands) => commands,
            Err(_) if is_injected(Mutant::UnknownCommandSkipped) => return Ok(()),
            Err(error) => {
                let problem = format!("cannot decode the metadata command at offset {base_offset}: {error}");
                return Err(StateMachineError(problem));
            }
        };
        let mut controller = self.state.controller.lock();
        for (command, offset) in commands {
            match command {
                Some(command) => drop(controller.apply(&command, offset)),
                None => controller.skip_record(offset),
            }
        }
        let image = controller.image();
        drop(controller);
        let before = self.state.image().offset;
        assert!(before <= image.offset, "metadata went from {before} back to {}", image.offset);
        self.state.publish(image, false);
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        self.state.snapshot()
    }

    fn restore(&mut self, snapshot: &Bytes) -> Result<(), StateMachineError> {
        let to_error =
            |error: String| StateMachineError(format!("cannot decode the metadata snapshot: {error}"));
        let restored = Controller::restore(snapshot).map_err(|error| to_error(error.to_string()))?;
        let image = restored.image();
        self.check_level(image.level).map_err(to_error)?;
        *self.state.controller.lock() = restored;
        self.state.publish(image, true);
        Ok(())
    }
}
