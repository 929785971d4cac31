//! The group coordinator: consumer groups of both protocols, share groups, streams groups, and committed offsets.
//!
//! The hard state, [`GroupsState`], is what a partition of `__consumer_offsets` says: offsets, classic groups at their
//! last settled generation, and groups of the newer protocols (KIP-848, KIP-932 and KIP-1071) whole. The leader's
//! machine, [`Groups`], adds what no log has: sessions, members that wait for each other, a classic rebalance under
//! way.
//!
//! The modules: [`request`] and [`config`] are the interface; `machine` gives each call to whom it concerns, with a
//! `context` in which it writes and answers; `record` knows Kafka's record layouts; `state` is the hard state;
//! `classic` and `consumer` are the groups of the two protocols, `classic_groups` all of the classic ones, `classic_protocol`
//! the requests that both kinds answer, `migrate` the ways between them; `share` are the groups that share partitions,
//! `streams` the applications of Kafka Streams; `offsets` commits, reads, deletes and expires; `admin` lists, describes
//! and deletes; `cleanup` sees to what goes by itself; `timers` serves them all; `control` holds the commands of tests.
//!
//! What must not happen here: asking a clock, drawing randomness, or knowing that there are other partitions.

mod admin;
mod classic;
mod classic_groups;
mod classic_protocol;
mod cleanup;
pub mod config;
mod consumer;
mod consumer_protocol;
mod context;
mod control;
mod expired;
pub mod limits;
mod machine;
mod messages;
mod migrate;
mod offsets;
mod partitions;
pub(crate) mod record;
pub mod request;
mod share;
mod size;
mod state;
mod streams;
#[cfg(test)]
mod tests;
mod timers;
mod topic_filter;

pub use crate::coordinator::partition_for;
pub use config::{ClassicConfig, ConsumerConfig, GroupsConfig, MigrationPolicy, ShareConfig, StreamsConfig};
pub use machine::Groups;
pub use request::{
    Caller, GroupCall, GroupControl, GroupControlError, GroupReply, GroupRequest, ShareInitReport,
    ShareInitRequest, txn_commit_error_response,
};
pub(crate) use share::ShareGroupRecord;
pub use state::GroupsState;
pub(crate) use streams::StreamsGroupRecord;
pub use topic_filter::TopicFilter;
