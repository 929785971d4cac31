//! The broker of one node: it implements the Kafka APIs on top of the node's replicas and the cluster
//! metadata.
//!
//! The I/O layer passes a request frame to [`Broker::handle`]. `dispatch` reads its header and runs the
//! handler of its API (`handlers/`). A handler looks up the partition in the `metadata`, runs closures on the
//! partition's shard (`hosts`), and awaits their results or a timeout.
//!
//! Code that handlers share is grouped by subject: `fetch`, `produce`, `admin`, `coordinators`, `schemas` and
//! `share_groups`. In addition to serving requests, a node takes part in the `cluster`, reconciles its
//! `partitions` with the metadata, and exchanges messages with other nodes (`internal_rpc`).
//!
//! This crate must not open sockets or files, start threads, read a clock or use an async runtime directly.
//! Time, randomness and task spawning come from [`Runtime`], so that the same code runs in the simulator.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod admin;
mod apis;
mod authentication;
mod authorization;
mod background_tasks;
mod balancing;
mod broker;
mod client_api;
mod cluster;
mod config;
mod connection;
mod coordinators;
mod counters;
mod data_directory;
mod dispatch;
mod errors;
mod execution;
mod fetch;
mod handlers;
pub mod health;
mod hosts;
pub mod inspection;
mod interception;
mod internal_rpc;
pub mod limits;
mod metadata;
mod node_state;
mod partitions;
mod parts;
mod produce;
mod release;
mod request;
mod runtime;
pub mod schemas;
mod scrub;
mod shard_context;
mod share_groups;
mod single_task;
pub mod stored;
pub mod testing;
mod timeline;
mod timings;
mod topic_traffic;
mod undecodable;

pub use admin::features::CLUSTER_LEVEL_FEATURE;
pub use admin::topics::{CreateTopicResults, DeleteTopicResults};
pub use authorization::{AccessControl, required_permissions};
pub use background_tasks::{BackgroundTaskKind, BackgroundTasks};
pub use broker::Broker;
pub use chronik_coordinator::groups::{GroupControl, GroupControlError};
pub use chronik_security as security;
pub use client_api::ClientApi;
pub use cluster::levels::RaiseError;
pub use cluster::lost_disk::{lost_disk_warning, survives_lost_disk};
pub use cluster::node_membership::NodeMembership;
pub use cluster::removal::{RemovalError, RemovalProgress};
pub use cluster::view::{ClusterView, HeartbeatOutcome, Leadership};
pub use config::BrokerConfig;
pub use connection::{CloseReason, Connection, RequestClass};
pub use coordinators::{AbortingTransaction, LocalCoordinator};
pub use counters::BrokerCounters;
pub use data_directory::{check_identity_or_prepare_new_disk, replay_journal};
pub use hosts::{HostReply, HostTask, Hosts, ShardGone, ShardSender};
pub use interception::{
    Chance, InterceptedRequest, Interception, InterceptionAction, InterceptionError, InterceptionRule,
    Interceptions, RegistryFaults,
};
pub use internal_rpc::controller::ControllerError;
pub use internal_rpc::level_report::LevelReport;
pub use internal_rpc::message::{ForwardedClient, NodeMessage, PeerDecodeError, PeerMessage};
pub use internal_rpc::node_rpc::NodeRpc;
pub use metadata::state::MetadataState;
pub use node_state::NodeState;
pub use produce::producer_id_base::ProducerIdBase;
pub use runtime::{LocalFuture, Runtime};
pub use scrub::status::{ScrubStatus, SharedScrubStatus};
pub use timeline::{NodeStatus, RegistryOutcome, RegistryTrace, Timeline};
pub use timings::{Histogram, RegistryTimings, RequestTimings};
pub use topic_traffic::{TopicCounters, TopicTraffic};
pub use undecodable::Undecodable;
