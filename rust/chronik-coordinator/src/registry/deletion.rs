//! Decides whether versions, subjects and contexts may be deleted, and which records delete them.
//!
//! A subject is deleted by one record per version. Confluent's `DELETE_SUBJECT` record is not used, because its effect
//! depends on which versions compaction has left before it.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::command::Outcome;
use super::error::{RegistryError, code};
use super::names;
use super::record::{Context, Key, Record};
use super::schema::Version;
use super::state::{RegistryState, Subject};

type Planned = Result<(Vec<Record>, Outcome), RegistryError>;

/// Confluent's texts have no space before this sentence.
const SOFT_DELETED_SUFFIX: &str = "Set permanent=true to delete permanently";
const SOFT_DELETE_FIRST: &str = "Delete it without permanent=true first.";

impl RegistryState {
    pub(super) fn plan_subject_deletion(&self, name: &str, permanent: bool) -> Planned {
        let subject = self.find_subject(name, true)?;
        match (permanent, subject.is_live()) {
            (false, true) => self.plan_deletion(name, subject, subject.live_versions().collect(), false),
            (true, false) => self.plan_deletion(name, subject, subject.versions().collect(), true),
            (false, false) => Err(RegistryError::new(
                code::SUBJECT_SOFT_DELETED,
                format!("Subject '{name}' was soft deleted.{SOFT_DELETED_SUFFIX}"),
            )),
            (true, true) => Err(RegistryError::new(
                code::SUBJECT_NOT_SOFT_DELETED,
                format!("Subject '{name}' was not deleted first before being permanently deleted"),
            )
            .with_advice(SOFT_DELETE_FIRST)),
        }
    }

    pub(super) fn plan_version_deletion(&self, name: &str, number: Option<i32>, permanent: bool) -> Planned {
        let version = self.find_version(name, number, permanent || number.is_some())?;
        let number = version.number;
        match (permanent, version.is_deleted) {
            (false, true) => Err(RegistryError::new(
                code::VERSION_SOFT_DELETED,
                format!("Subject '{name}' Version {number} was soft deleted.{SOFT_DELETED_SUFFIX}"),
            )),
            (true, false) => Err(RegistryError::new(
                code::VERSION_NOT_SOFT_DELETED,
                format!(
                    "Subject '{name}' Version {number} was not deleted first before being permanently deleted"
                ),
            )
            .with_advice(SOFT_DELETE_FIRST)),
            _ => self.plan_deletion(name, self.find_subject(name, true)?, vec![version], permanent),
        }
    }

    fn plan_deletion(
        &self,
        name: &str,
        subject: &Subject,
        versions: Vec<&Arc<Version>>,
        permanent: bool,
    ) -> Planned {
        self.check_writable(name)?;
        let numbers: BTreeSet<i32> = versions.iter().map(|version| version.number).collect();
        for version in &versions {
            self.check_unreferenced(version, &numbers, permanent)?;
        }
        let is_included = |version: &Arc<Version>| numbers.contains(&version.number);
        let mut records = Vec::new();
        if permanent {
            let keys =
                versions.iter().map(|version| Key::Version(Arc::clone(&version.subject), version.number));
            records.extend(keys.map(Record::Tombstone));
            if subject.versions().all(is_included) {
                records.extend(
                    [Key::Config(name.to_owned()), Key::Mode(name.to_owned())].map(Record::Tombstone),
                );
            }
        } else {
            if subject.live_versions().all(is_included) {
                self.check_unassociated(name)?;
            }
            let deleted =
                versions.iter().map(|version| Version { is_deleted: true, ..Version::clone(version) });
            records.extend(deleted.map(Arc::new).map(Record::Version));
        }
        Ok((records, Outcome::Deleted(numbers.into_iter().collect())))
    }

    /// Checks that no version needs `version`, apart from those of its subject that are deleted with it. A soft-deleted
    /// referrer only prevents a permanent deletion.
    fn check_unreferenced(
        &self,
        version: &Version,
        deleted: &BTreeSet<i32>,
        permanent: bool,
    ) -> Result<(), RegistryError> {
        let remains = |other: &Version| other.subject != version.subject || !deleted.contains(&other.number);
        let mut blocking =
            self.referrers(version).filter(|other| remains(other) && (permanent || !other.is_deleted));
        let Some(referrer) = blocking.next() else { return Ok(()) };
        let message = format!(
            "One or more references exist to the schema {{magic=1,keytype=SCHEMA,subject={},version={}}}.",
            version.subject, version.number
        );
        Err(RegistryError::new(code::STILL_REFERENCED, message).with_advice(format!(
            "The schema with id {} refers to it. Delete the referring versions{} first.",
            referrer.id,
            if permanent { " permanently" } else { "" }
        )))
    }

    fn check_unassociated(&self, subject: &str) -> Result<(), RegistryError> {
        let Some((key, association)) = self.associations().find(|(_, found)| found.subject == subject) else {
            return Ok(());
        };
        let message = format!("Subject '{subject}' is associated with topic '{}'.", key.resource_name);
        Err(RegistryError::new(code::STILL_REFERENCED, message)
            .with_advice(format!("Delete the associations of resource '{}' first.", association.resource_id)))
    }

    pub(super) fn plan_context_deletion(&self, context: &str) -> Planned {
        if self.subjects().any(|(subject, _)| names::context_of(subject) == context) {
            let message = format!("The specified context '{context}' is not empty.");
            return Err(RegistryError::new(code::CONTEXT_NOT_EMPTY, message)
                .with_advice("Delete its subjects permanently first."));
        }
        let max_id = self.max_id(context);
        let record =
            (max_id > 0).then(|| Record::Context(context.to_owned(), Context { max_id, deleted: true }));
        Ok((record.into_iter().collect(), Outcome::Done))
    }
}
