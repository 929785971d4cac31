//! Opens this node's replica of the metadata group.

use std::sync::Arc;

use chronik_log::{Index, LogConfig};
use chronik_metadata::derive_member_generation;
use chronik_replica::{Host, Replica, ReplicaError, ReplicaSpec, TopicSettings, VoterStatus};
use chronik_wire::types::{DirectoryId, PartitionKey};

use crate::limits;
use crate::shard::directory_names::directory_name;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::config::BrokerConfig;
use crate::state::metadata::{MetadataState, MetadataStateMachine};
use crate::state::undecodable::Undecodable;

/// Opens the metadata replica from the log on the disk, and records whether that log had entries.
///
/// # Errors
/// The log cannot be read.
pub(crate) fn open(
    config: &BrokerConfig,
    membership: &NodeMembership,
    metadata: &Arc<MetadataState>,
    undecodable: &Undecodable,
    host: &mut Host,
) -> Result<(), ReplicaError> {
    let is_initial_member = config.voters.contains(&config.node);
    let directory = membership.directory();
    let generation = derive_member_generation(directory.unwrap_or(DirectoryId(0)));
    let state_machine = MetadataStateMachine { state: Arc::clone(metadata), max_level: config.max_level };
    let spec = ReplicaSpec {
        key: PartitionKey::META,
        voters: config.voters.clone(),
        // A node that joined after the bootstrap derives its generation from its disk id. An initial member
        // starts at generation 0. If its disk was replaced, it follows as an unadmitted replica until the
        // group admits the `successor` generation.
        generation: if is_initial_member { 0 } else { generation },
        successor: Some(generation),
        voter_status: if is_initial_member { None } else { Some(VoterStatus::Voter) },
        designated: config.designated,
        dir: directory_name(PartitionKey::META, 0),
        log: Arc::new(LogConfig { segment_bytes: limits::METADATA_SEGMENT_BYTES, ..LogConfig::default() }),
        settings: TopicSettings {
            min_insync_replicas: 1,
            retention_ms: None,
            retention_bytes: Some(limits::METADATA_SEGMENT_BYTES),
            ..TopicSettings::default()
        },
        state_machine: Some(undecodable.wrap_state_machine(Box::new(state_machine))),
    };
    let log = host.prepare_log_recovery(spec.key, &spec.dir, &spec.log).require_existing().run();
    if membership.startup.is_metadata_cut() {
        host.create_suspended_replica(spec, log)?;
    } else {
        host.create_replica_with_log(spec, log)?;
    }
    let log_is_empty = |replica: &Replica| replica.log().last_index() == Index::ZERO;
    if !host.replica(PartitionKey::META).is_none_or(log_is_empty) {
        membership.startup.set_had_metadata();
    }
    Ok(())
}
