//! The state machine on the leader of `__schemas`. It has no timers and parks no requests.

use super::association::{Association, AssociationKey, AssociationType};
use super::command::{Command, Outcome};
use super::error::{RegistryError, code};
use super::record::{Key, Record, stored_bytes};
use super::settings::{Config, Mode};
use super::state::RegistryState;
use super::{limits, names};
use crate::capacity::{Capacity, Growth, StateLimit};
use crate::coordinator::{
    Coordinator, CoordinatorBatch, CoordinatorRecord, CoordinatorState, Inputs, OpenTransaction, Output,
    RequestId,
};

type Planned = Result<(Vec<Record>, Outcome), RegistryError>;

/// The settings of a [`RegistryCoordinator`].
#[derive(Debug, Clone, Copy)]
pub struct RegistryConfig {
    /// The maximum size of the state, in bytes.
    pub state_bytes_max: usize,
    /// New schemas get higher ids than this in every context, because a lost cluster may have assigned the others.
    pub last_skipped_id: i32,
}

impl RegistryConfig {
    /// Returns the settings for a cluster whose data has been recovered or restored this many times. The skipped
    /// range is derived from that number, because the registry's own records may be lost.
    pub fn after_recoveries(count: u32) -> RegistryConfig {
        let last_skipped_id = i32::try_from(count).unwrap_or(i32::MAX).saturating_mul(limits::LOST_IDS_MAX);
        RegistryConfig { state_bytes_max: limits::STATE_BYTES_MAX, last_skipped_id }
    }
}

/// Validates commands and turns each into at most one batch of records.
#[derive(Debug)]
pub struct RegistryCoordinator {
    state: RegistryState,
    config: RegistryConfig,
    capacity: Capacity,
}

impl RegistryCoordinator {
    /// Returns the result that a command has on an empty registry if it changes nothing there, so that such a command
    /// does not have to create the registry's topic.
    pub fn result_without_state(command: &Command) -> Option<Result<Outcome, RegistryError>> {
        match RegistryState::default().plan(command, 0) {
            Ok((records, outcome)) => records.is_empty().then_some(Ok(outcome)),
            Err(error) => Some(Err(error)),
        }
    }

    /// Applies a command to the coordinator's state, and returns the records to append.
    fn execute(&mut self, command: &Command) -> Result<(Vec<CoordinatorRecord>, Outcome), RegistryError> {
        let (records, outcome) = self.state.plan(command, self.config.last_skipped_id)?;
        let encoded: Vec<CoordinatorRecord> = records.iter().map(Record::encode).collect();
        let sized: Vec<_> = records.into_iter().zip(encoded.iter().map(stored_bytes)).collect();
        self.check_size(command, &sized)?;
        sized.into_iter().for_each(|(record, bytes)| self.state.put(record, bytes));
        Ok((encoded, outcome))
    }

    fn check_size(&mut self, command: &Command, records: &[(Record, usize)]) -> Result<(), RegistryError> {
        let mut added = 0;
        for &(ref record, bytes) in records {
            if bytes > limits::RECORD_BYTES_MAX {
                return Err(RegistryError::schema_too_large(format!(
                    "It takes {bytes} bytes, and the limit is {}. Split it into schemas that refer to each other.",
                    limits::RECORD_BYTES_MAX
                )));
            }
            added += bytes.saturating_sub(self.state.usage.of_record(&record.key()));
        }
        // A full registry must still be able to leave a read-only mode, so that schemas can be deleted.
        let is_replacement =
            matches!(command, Command::SetMode { scope, .. } if self.state.own_mode(scope).is_some());
        let growth = if is_replacement { Growth::Existing } else { Growth::New };
        self.capacity.check(growth, self.state.size_bytes(), added, self.config.state_bytes_max).map_err(
            |full| {
                let advice = match full.kind {
                    StateLimit::Memory => "Delete unused subjects permanently, or raise --memory-limit.",
                    _ => "Delete unused subjects permanently.",
                };
                let message = format!(
                    "The registry is full: it holds {} bytes, the request adds {}, and the limit is {}.",
                    full.used, full.added, full.limit
                );
                RegistryError::new(code::TOO_LARGE, message).with_advice(advice)
            },
        )
    }
}

impl Coordinator for RegistryCoordinator {
    type State = RegistryState;
    type Config = RegistryConfig;
    type Request = Command;
    type Reply = Result<Outcome, RegistryError>;

    fn activate(state: RegistryState, config: RegistryConfig, _: Inputs) -> RegistryCoordinator {
        RegistryCoordinator { state, config, capacity: Capacity::default() }
    }

    fn handle(&mut self, request_id: RequestId, command: Command, _: Inputs) -> Output<Self::Reply> {
        match self.execute(&command) {
            Ok((records, outcome)) => {
                let mut output = Output::from_reply(request_id, Ok(outcome));
                if !records.is_empty() {
                    output.batches.push(CoordinatorBatch { records, transaction: None });
                }
                output
            }
            Err(error) => Output::from_reply(request_id, Err(error)),
        }
    }

    fn on_time(&mut self, _: Inputs) -> Output<Self::Reply> {
        Output::default()
    }

    fn next_deadline_ms(&self) -> Option<i64> {
        None
    }

    fn on_marker(&mut self, _: OpenTransaction, _: bool, _: Inputs) -> Output<Self::Reply> {
        Output::default()
    }

    fn capacity(&mut self) -> &mut Capacity {
        &mut self.capacity
    }

    fn memory_bytes(&self) -> usize {
        self.state.memory_bytes()
    }

    fn configure(&mut self, config: RegistryConfig) {
        self.config = config;
    }
}

impl RegistryState {
    /// Returns the records that carry out a command, without those that would change nothing, and its outcome.
    fn plan(&self, command: &Command, last_skipped_id: i32) -> Planned {
        let (mut records, outcome) = match command {
            Command::Register(registration) => self.plan_registration(registration, last_skipped_id),
            Command::DeleteSubject { subject, permanent } => self.plan_subject_deletion(subject, *permanent),
            Command::DeleteVersion { subject, version, permanent } => {
                self.plan_version_deletion(subject, *version, *permanent)
            }
            Command::UpdateConfig { scope, config } => self.plan_config_update(scope, config),
            Command::DeleteConfig { scope } => self.plan_config_deletion(scope),
            Command::SetMode { scope, mode, force } => self.plan_mode(scope, *mode, *force),
            Command::DeleteMode { scope } => self.plan_mode_deletion(scope),
            Command::DeleteContext { context } => self.plan_context_deletion(context),
            Command::Associate { associations, replace } => self.plan_associations(associations, *replace),
            Command::Dissociate { resource_id, keys } => Ok(self.plan_dissociation(resource_id, keys)),
        }?;
        records.retain(|record| self.record(&record.key()) != *record);
        Ok((records, outcome))
    }

    fn plan_config_update(&self, scope: &str, update: &Config) -> Planned {
        names::check_scope(scope)?;
        let mut config = update.clone().or(self.own_config(scope).unwrap_or(&Config::default()));
        config.alias.take_if(|alias| alias.is_empty());
        config.compatibility_group.take_if(|group| group.is_empty());
        if let Some(alias) = &config.alias {
            names::check_subject(scope)?;
            names::check_subject(&names::qualify(names::context_of(scope), alias))?;
        }
        let record = if config == Config::default() {
            Record::Tombstone(Key::Config(scope.to_owned()))
        } else {
            Record::Config(scope.to_owned(), Box::new(config))
        };
        Ok((vec![record], Outcome::Done))
    }

    fn plan_config_deletion(&self, scope: &str) -> Planned {
        if self.own_config(scope).is_none() && !names::is_context(scope) {
            return Err(
                RegistryError::subject_not_found(scope).with_advice("It has no configuration of its own.")
            );
        }
        let previous = Box::new(self.effective_config(scope));
        Ok((vec![Record::Tombstone(Key::Config(scope.to_owned()))], Outcome::ConfigDeleted(previous)))
    }

    fn plan_mode(&self, scope: &str, mode: Mode, force: bool) -> Planned {
        names::check_scope(scope)?;
        let is_in_scope = |subject: &str| {
            scope == subject
                || scope == names::GLOBAL_SCOPE
                || (names::is_context(scope) && names::context_of(scope) == names::context_of(subject))
        };
        let enters_import = mode == Mode::Import && self.effective_mode(scope) != Mode::Import;
        if enters_import
            && !force
            && self.subjects().any(|(name, found)| found.is_live() && is_in_scope(name))
        {
            return Err(RegistryError::new(
                code::NOT_PERMITTED,
                "Cannot import since found existing subjects",
            )
            .with_advice("Delete them, or pass force=true."));
        }
        Ok((vec![Record::Mode(scope.to_owned(), mode)], Outcome::Done))
    }

    fn plan_mode_deletion(&self, scope: &str) -> Planned {
        let previous = match self.own_mode(scope) {
            Some(mode) => mode,
            None if names::is_context(scope) => self.effective_mode(scope),
            None => {
                return Err(RegistryError::subject_not_found(scope).with_advice("It has no mode of its own."));
            }
        };
        Ok((vec![Record::Tombstone(Key::Mode(scope.to_owned()))], Outcome::ModeDeleted(previous)))
    }

    fn plan_associations(&self, associations: &[(AssociationKey, Association)], replace: bool) -> Planned {
        let mut records = Vec::new();
        for (key, association) in associations {
            self.find_subject(&association.subject, false)?;
            // Another resource id means that the topic was recreated, and the old association is obsolete.
            if let Record::Association(_, old) = self.record(&Key::Association(key.clone()))
                && old.resource_id == association.resource_id
                && old.subject != association.subject
                && !replace
            {
                let message = format!(
                    "An association of type '{}' already exists for resource '{}'",
                    match key.association_type {
                        AssociationType::Key => "key",
                        AssociationType::Value => "value",
                    },
                    key.resource_name
                );
                let advice =
                    format!("Its subject is '{}'. Replace it with PUT, or delete it first.", old.subject);
                return Err(RegistryError::new(code::ASSOCIATION_EXISTS, message).with_advice(advice));
            }
            records.push(Record::Association(key.clone(), association.clone()));
        }
        Ok((records, Outcome::Done))
    }

    fn plan_dissociation(&self, resource_id: &str, keys: &[AssociationKey]) -> (Vec<Record>, Outcome) {
        let keys = keys.iter().cloned().map(Key::Association).filter(
            |key| matches!(self.record(key), Record::Association(_, found) if found.resource_id == resource_id),
        );
        (keys.map(Record::Tombstone).collect(), Outcome::Done)
    }
}
