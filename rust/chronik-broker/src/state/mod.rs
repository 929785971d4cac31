//! The lowest layer: [`node_state::NodeState`] and its parts, which all shard threads of a node share, and the
//! types that they use. It imports nothing from `shard` or `api`.

pub(crate) mod authentication;
pub(crate) mod authorization;
pub(crate) mod background_tasks;
pub(crate) mod backup_pause;
pub(crate) mod backup_status;
pub(crate) mod batch_workers;
pub(crate) mod client_api;
pub(crate) mod cluster;
pub(crate) mod cluster_clock;
pub(crate) mod config;
pub(crate) mod connection;
pub(crate) mod coordinators;
pub(crate) mod counters;
pub(crate) mod fair_budget;
pub(crate) mod hosts;
pub(crate) mod interception;
pub(crate) mod internal_rpc;
pub(crate) mod local_replicas;
pub(crate) mod metadata;
pub(crate) mod node_state;
pub(crate) mod producer_id_base;
pub(crate) mod profile;
pub(crate) mod quotas;
pub(crate) mod rejected_batches;
pub(crate) mod release;
pub(crate) mod runtime;
pub(crate) mod schemas;
pub(crate) mod scrub_status;
pub(crate) mod set_aside;
pub(crate) mod share_groups;
pub(crate) mod subscriptions;
pub(crate) mod timeline;
pub(crate) mod timings;
pub(crate) mod topic_traffic;
pub(crate) mod undecodable;
