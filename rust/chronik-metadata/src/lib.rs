//! The cluster metadata: the controller state machine of the Raft group `__meta`, its commands, the image
//! that it produces, and the catalogue of configuration keys.
//!
//! A handler proposes a [`Command`] as one record in the log of `__meta`. Every replica passes the committed
//! record to [`Controller::apply`]. The proposer finds its [`CommandReply`] under the [`CommandId`], and all
//! other code reads the resulting [`MetaImage`].
//!
//! Every replica must compute the same bytes, so this crate never reads a clock, draws random numbers or
//! iterates an unordered map. Random ids, times and the set of live nodes are part of the command. The
//! controller only designates the first candidate of a new partition; each partition's Raft group elects its
//! own leader.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod apply;
mod assignment;
mod broker_settings;
pub mod command;
pub mod config_catalogue;
mod controller;
mod controller_state;
mod deletion;
mod describe;
pub mod group_settings;
mod image;
mod item_error;
mod label;
pub mod limits;
mod losses;
mod memory;
mod new_cluster;
pub mod old_rules;
mod placement;
pub mod planner;
mod policy;
mod pre_proposal;
mod quorum;
mod read_consistency;
pub mod removal;
mod reply;
mod resolve;
mod retention_pause;
mod schema_validation;
mod shared_map;
mod size;
mod snapshot;
pub mod unclean_election;
mod unconfirmed_acls;

pub use apply::quotas::is_quota_name;
pub use apply::topics::{INTERNAL_TOPICS, SCHEMAS_TOPIC, check_legal_topic_name, check_topic_name};
pub use assignment::{Assignment, Member};
pub use broker_settings::{BalancingSettings, BrokerSettings, ConnectionSettings};
pub use command::acls as acl_kinds;
pub use command::{
    Acl, AclFilter, Action, AlterConfigs, AlterQuotas, AlterReassignment, AlterReassignments,
    AlterScramCredentials, ArrivedPartition, BrokerListeners, BrokerRegistration, Command, CommandId,
    ConfigChange, ConfigOp, ConfigOpKind, ConfigResource, ConfigUpdate, CreateDelegationToken,
    CreatePartitions, CreateTopics, DamagedReplica, DelegationToken, DeleteTopics, DrainBroker, Endpoint,
    MorePartitions, NewTopic, QuotaChange, QuotaEntity, QuotaEntityKind, QuotaValue, ScramCredential,
    ScramMechanism, TopicDefaults, TopicRef,
};
pub use command::{ElectUnclean, UncleanElection};
pub use config_catalogue::ConfigRules;
pub use controller::Controller;
pub use deletion::PendingDeletion;
pub use describe::describe_command;
pub use image::{Broker, MetaImage, Topic};
pub use item_error::ItemError;
pub use label::TopicLabel;
pub use losses::{LogEnds, Losses};
pub use policy::{ClusterPolicy, Disagreement, PolicyDeclaration};
pub use pre_proposal::check_additional_topic_rules;
pub use quorum::derive_member_generation;
pub use read_consistency::ReadConsistency;
pub use reply::{CommandReply, CreatedTopic, DeletedTopic, ReplyBody};
pub use resolve::{CleanupPolicy, ConfigSource, ConfigSynonym, ResolvedConfig, TimestampType, TopicConfig};
pub use schema_validation::{SchemaValidation, SubjectNameStrategy};
pub use unconfirmed_acls::UNCONFIRMED_ACLS;
