//! Committed offsets: committing them, with or without a transaction, and fetching, deleting and expiring
//! them.

mod commit;
mod delete;
mod expire;
mod fetch;

pub(crate) use commit::{Committer, MEMBER_EPOCH_FROM, commit, commit_in_transaction};
pub(crate) use delete::delete;
pub(crate) use expire::{expiry_test, group_tombstones, is_group_expired, offset_tombstone};
pub(crate) use fetch::fetch;
