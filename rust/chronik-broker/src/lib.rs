//! The broker of one node: it implements the Kafka APIs on top of the node's replicas and the cluster
//! metadata.
//!
//! [`Broker`] is the facade over three layers, whose imports point only downward:
//!
//! 1. `api` serves requests. The I/O layer passes a frame to [`Broker::handle`], which runs the handler of its
//!    API. A handler looks up the partition, runs closures on the partition's shard, and awaits their results.
//! 2. `shard` has the components of one shard thread. They take part in the cluster, reconcile the replicas with
//!    the metadata, run the coordinators and call other nodes.
//! 3. `state` has the parts that all shards of a node share, such as the metadata, the ACLs and the counters.
//!
//! This crate must not open sockets or files, start threads, read a clock or use an async runtime directly.
//! Time, randomness and task spawning come from [`Runtime`], so that the same code runs in the simulator.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod api;
mod broker;
pub mod limits;
mod shard;
mod state;
pub mod testing;

pub use api::features::CLUSTER_LEVEL_FEATURE;
pub use api::required_permissions::required_permissions;
pub use api::{backup, health, inspection};
pub use broker::Broker;
pub use chronik_coordinator::groups::{GroupControl, GroupControlError};
pub use chronik_log::SetAsideReason;
pub use chronik_replica::{Charge, MemoryBudget, MemoryUse, ReachedLimits, guarded_bytes};
pub use chronik_security as security;
pub use shard::admin::topics::CreateTopicResults;
pub use shard::cluster::levels::RaiseError;
pub use shard::cluster::lost_disk::{lost_disk_warning, survives_lost_disk};
pub use shard::cluster::removal::{RemovalError, RemovalProgress};
pub use shard::coordinators::local::{LocalCoordinator, UnfinishedTransaction};
pub use shard::data_directory::{
    ACCEPT_ALL, ACCEPT_DATA_LOSS, DiskUser, check_identity_or_prepare_new_disk, replay_journal,
    set_aside_unknown_topics,
};
pub use shard::internal_rpc::controller::ControllerError;
pub use shard::{stopped_directory, stored};
pub use state::authorization::access_control::AccessControl;
pub use state::background_tasks::{BackgroundTaskKind, BackgroundTasks};
pub use state::client_api::ClientApi;
pub use state::cluster::node_membership::NodeMembership;
pub use state::cluster::peer_process::{ClaimDecision, PeerProcess};
pub use state::cluster::view::{ClusterView, HeartbeatOutcome, Leadership};
pub use state::config::BrokerConfig;
pub use state::connection::{CloseReason, Connection, RequestClass};
pub use state::counters::BrokerCounters;
pub use state::fair_budget::{FairBudget, Reservation};
pub use state::hosts::{HostReply, HostTask, Hosts, ShardGone, ShardSender};
pub use state::interception::delay::Delays;
/// Requests that wait for a decision of the test process.
pub mod holding {
    pub use crate::state::interception::faults::InjectedError;
    pub use crate::state::interception::holding::{
        Decision, Exchange, HeldRequest, Holders, RequestHolder, Stage,
    };
}
pub use state::backup_status::BackupStatus;
pub use state::cluster::readiness_state::ReadinessState;
pub use state::interception::registry::{InterceptedRequest, Interception, Interceptions};
pub use state::interception::rule::{Chance, InterceptionAction, InterceptionError, InterceptionRule};
pub use state::interception::schema_registry::RegistryFaults;
pub use state::internal_rpc::level_report::LevelReport;
pub use state::internal_rpc::message::{
    ForwardedClient, ForwardedOrder, LogicalTime, NodeCondition, NodeMessage, PeerMessage, RequestFence,
};
pub use state::internal_rpc::node_rpc::NodeRpc;
pub use state::metadata::MetadataState;
pub use state::node_state::NodeState;
pub use state::producer_id_base::ProducerIdBase;
pub use state::profile::{Profile, ProfileError};
pub use state::runtime::{LocalFuture, Runtime};
pub use state::scrub_status::{ScrubStatus, SharedScrubStatus};
pub use state::set_aside::SetAsideData;
pub use state::subscriptions::Subscriptions;
pub use state::timeline::{NodeStatus, RegistryOutcome, RegistryTrace, Timeline};
pub use state::timings::{Histogram, RegistryTimings, RequestTimings};
pub use state::topic_traffic::{TopicCounters, TopicTraffic};
pub use state::undecodable::Undecodable;

/// The broker's side of the Schema Registry, on which `chronik-registry` builds the REST API.
pub mod schemas {
    pub use crate::api::authorization::subjects::SubjectAccess;
    pub use crate::shard::schemas::client::RegistryClient;
    pub use crate::shard::schemas::view::{FoundSchema, RegistryView};
    pub use crate::state::schemas::node::NodeSchemas;
    pub use crate::state::schemas::source::SchemaSource;
}
