//! What a coordinator's record means to who watches a cluster: members come and go, transactions begin and end.

use std::sync::Arc;

use crate::coordinator::CoordinatorRecord;
use crate::groups::record::GroupRecord;
use crate::groups::{ShareGroupRecord as Share, StreamsGroupRecord as Streams};
use crate::transactions::{self, TransactionStatus};

/// A change of a group or of a transaction.
#[derive(Debug, Clone)]
pub enum CoordinatorChange {
    /// A classic group has settled: its name, its generation, and the member id and client id of each member.
    Generation(Arc<str>, i32, Vec<(String, String)>),
    /// A group of a newer protocol has a new epoch.
    GroupEpoch(Arc<str>, i32),
    /// A member of such a group: the group, the member id, and the client id unless the member is gone.
    Member(Arc<str>, Arc<str>, Option<String>),
    /// A transactional id, the status of its transaction, and the id and epoch of its producer.
    Transaction(Arc<str>, TransactionStatus, i64, i16),
}

impl CoordinatorChange {
    /// What a record of `__consumer_offsets` changes; `None` for offsets and assignments.
    pub fn from_group_record(record: &CoordinatorRecord) -> Option<CoordinatorChange> {
        // Most are, and they are not worth decoding.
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

    /// What a record of `__transaction_state` changes; `None` where an id is forgotten.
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
