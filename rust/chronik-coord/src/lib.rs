//! Replicated state machines, pure. Now: the controller of the metadata group `__meta`.
//!
//! A state machine takes commands that the group has agreed on, in log order, and turns each into a reply
//! and a new state. It owns no clock, no random source and no socket: ids, seeds and the view of
//! who is alive come *in* the command, so that every replica computes the same bytes.
//!
//! The request path: a handler proposes a [`Command`] as one record of the log of `__meta`; every replica
//! gives it to [`Controller::apply`]; the proposer finds its [`CommandReply`] under the
//! [`CommandId`]; everybody else reads the [`MetaImage`].
//!
//! The controller is one of them; the coordinators of groups and transactions are another, see [`coordinator`].
//!
//! What must not happen here: reading time, drawing randomness, iterating an unordered map, or
//! deciding who leads a partition (that is its Raft group's own business).

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod apply;
mod assignment;
mod broker_settings;
mod changes;
pub mod codec;
pub mod command;
pub mod config_catalogue;
mod controller;
pub mod coordinator;
mod describe;
pub mod groups;
mod image;
pub mod limits;
pub mod pattern;
mod placement;
mod quorum;
mod reply;
mod resolve;
pub mod share;
mod snapshot;
pub mod transactions;

pub use apply::quotas::is_quota;
pub use apply::topics::{INTERNAL_TOPICS, check_legal_topic_name, check_topic_name};
pub use assignment::{Assignment, Member};
pub use broker_settings::{BrokerSettings, ConnectionSettings};
pub use changes::CoordinatorChange;
pub use command::acls as acl_kinds;
pub use command::{
    Acl, AclFilter, Action, AlterConfigs, AlterQuotas, AlterReassignment, AlterReassignments,
    AlterScramCredentials, ArrivedPartition, BrokerListeners, BrokerRegistration, Change, Command, CommandId,
    ConfigChange, ConfigOp, ConfigResource, ConfigRules, CreateDelegationToken, CreatePartitions,
    CreateTopics, DamagedReplica, DelegationToken, DeleteTopics, DrainBroker, Endpoint, EntityKind,
    MorePartitions, NewTopic, OpKind, QuotaChange, QuotaEntity, QuotaValue, ScramCredential, ScramMechanism,
    TopicDefaults, TopicRef,
};
pub use controller::Controller;
pub use describe::{describe_command, describe_record};
pub use image::{Broker, MetaImage, Topic};
pub use quorum::metadata_generation;
pub use reply::{CommandReply, CreatedTopic, DeletedTopic, ItemError, ReplyBody};
pub use resolve::{
    CleanupPolicy, ConfigSource, ConfigSynonym, ReadConsistency, ResolvedConfig, TimestampType, TopicConfig,
};
