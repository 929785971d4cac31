//! Turns coordinator records into the changes that a test cluster's timeline (its event history) shows:
//! members that join or leave, new group epochs, transaction state changes, and changes to the Schema Registry.

use std::sync::Arc;

use crate::coordinator::CoordinatorRecord;
use crate::groups::record::GroupRecord;
use crate::groups::{ShareGroupRecord as Share, StreamsGroupRecord as Streams};
use crate::registry::{Key, Record};
use crate::transactions::{self, TransactionStatus};

/// A change to a group, a transaction or the Schema Registry.
#[derive(Debug, Clone)]
pub enum CoordinatorChange {
    /// A classic group has completed a rebalance. Holds the group id, the generation, and each member's
    /// member id and client id.
    Generation(Arc<str>, i32, Vec<(String, String)>),
    /// A consumer, share or streams group has a new group epoch. Holds the group id and the epoch.
    GroupEpoch(Arc<str>, i32),
    /// A member of a consumer, share or streams group has joined, changed or left. Holds the group id, the
    /// member id and the client id, which is `None` if the member was removed.
    Member(Arc<str>, Arc<str>, Option<String>),
    /// A transaction has changed. Holds the transactional id, the status, the producer id and the producer
    /// epoch.
    Transaction(Arc<str>, TransactionStatus, i64, i16),
    /// The Schema Registry has changed.
    Schema {
        /// The subject or context; empty for the default context.
        subject: Arc<str>,
        /// `registered`, `deleted`, `deleted permanently`, `config` or `mode`.
        change: &'static str,
        version: Option<i32>,
        id: Option<i32>,
    },
}

impl CoordinatorChange {
    /// Returns the change that a `__consumer_offsets` record describes; `None` for other records, such as
    /// offsets and assignments.
    pub fn from_group_record(record: &CoordinatorRecord) -> Option<CoordinatorChange> {
        // Most records are offset commits, so skip them without decoding.
        if GroupRecord::is_offset(record) {
            return None;
        }
        Some(match GroupRecord::decode(record).ok()?? {
            GroupRecord::Classic { group, value } => {
                let value = value.unwrap_or_default();
                let members = value.members.into_iter().map(|member| (member.member_id, member.client_id));
                CoordinatorChange::Generation(group, value.generation, members.collect())
            }
            GroupRecord::Epoch { group, value } => CoordinatorChange::GroupEpoch(group, value?.epoch),
            GroupRecord::Share(Share::Epoch { group, value }) => {
                CoordinatorChange::GroupEpoch(group, value?.epoch)
            }
            GroupRecord::Streams(Streams::Epoch { group, value }) => {
                CoordinatorChange::GroupEpoch(group, value?.epoch)
            }
            GroupRecord::Member { group, member, value } => {
                CoordinatorChange::Member(group, member, value.map(|value| value.client_id))
            }
            GroupRecord::Share(Share::Member { group, member, value }) => {
                CoordinatorChange::Member(group, member, value.map(|value| value.client_id))
            }
            GroupRecord::Streams(Streams::Member { group, member, value }) => {
                CoordinatorChange::Member(group, member, value.map(|value| value.client_id))
            }
            _ => return None,
        })
    }

    /// Returns the change that a `__schemas` record describes; `None` for contexts and associations.
    pub fn from_registry_record(record: &CoordinatorRecord) -> Option<CoordinatorChange> {
        let record = Record::decode(record).ok()?;
        let (subject, change, version, id) = match (record.key(), record) {
            (Key::Version(subject, number), Record::Version(version)) => {
                let change = if version.is_deleted { "deleted" } else { "registered" };
                (subject, change, Some(number), Some(version.id))
            }
            (Key::Version(subject, number), _) => (subject, "deleted permanently", Some(number), None),
            (Key::Config(scope), _) => (scope.into(), "config", None, None),
            (Key::Mode(scope), _) => (scope.into(), "mode", None, None),
            (Key::Context(_) | Key::Association(_), _) => return None,
        };
        Some(CoordinatorChange::Schema { subject, change, version, id })
    }

    /// Returns the change that a `__transaction_state` record describes; `None` for a tombstone or a record
    /// that does not decode.
    pub fn from_transaction_record(record: &CoordinatorRecord) -> Option<CoordinatorChange> {
        let (id, transaction) = transactions::record::decode(record).ok()?;
        transaction.map(|transaction| {
            CoordinatorChange::Transaction(
                id,
                transaction.status,
                transaction.producer_id,
                transaction.producer_epoch,
            )
        })
    }
}
