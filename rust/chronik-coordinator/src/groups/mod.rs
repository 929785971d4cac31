//! The group coordinator: classic groups, consumer groups, share groups, streams groups and committed
//! offsets.
//!
//! The hard state, [`GroupsState`], is built from one partition of `__consumer_offsets`. It holds the
//! offsets, each classic group as of its last completed rebalance, and the full state of consumer groups
//! (KIP-848), share groups (KIP-932) and streams groups (KIP-1071). The leader's state machine, [`Groups`],
//! adds the soft state: session timers, parked requests and classic rebalances in progress.
//!
//! - [`request`] and [`config`] are the public interface.
//! - `machine` dispatches each request, with a `context` that collects records and replies, and runs the
//!   `timers`.
//! - `record` and `record_codec` implement Kafka's record formats, and `state` is the hard state.
//! - `classic`, `consumer`, `share` and `streams` implement the four group types, and `consumer/migrate` converts
//!   between them.
//! - `classic_groups` holds all classic groups, and `classic_protocol` routes requests of the classic
//!   protocol.
//! - `offsets` commits, fetches, deletes and expires offsets.
//! - `admin` lists, describes and deletes groups.
//! - `cleanup` schedules offset expiry and the cleanup after topic deletions.
//! - `control` implements the commands that tests use.
//!
//! This code never reads a clock, draws random numbers or accesses other coordinator partitions.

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
mod epochs;
mod expired;
mod heartbeat_error;
pub mod limits;
mod machine;
mod messages;
mod offsets;
mod partitions;
pub(crate) mod record;
mod record_codec;
pub mod request;
mod share;
mod share_record;
mod size;
mod state;
mod streams;
mod streams_record;
mod streams_soft_state;
mod streams_tasks;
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
pub(crate) use share_record::ShareGroupRecord;
pub use state::GroupsState;
pub(crate) use streams_record::StreamsGroupRecord;
pub use topic_filter::TopicFilter;
