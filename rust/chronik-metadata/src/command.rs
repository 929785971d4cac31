//! The commands that the metadata Raft group replicates, and their versioned binary encoding.
//!
//! Applying a command must be deterministic. The proposer therefore puts into the command every input that
//! cannot be derived from the log, such as random ids, the set of live brokers, and defaults from its own
//! configuration.

use std::collections::BTreeMap;

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, DecodeErrorKind, EncodeError, Reader};
use chronik_wire::coded::{self, Coded, coded_enum, coded_struct};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, PartitionIndex, TopicId};

use crate::config_catalogue::ConfigRules;
use crate::limits;
use crate::policy::PolicyDeclaration;

pub mod acls;
mod delegation_tokens;
mod partitions;
mod quotas;
mod reassignment;
mod scram;
mod unclean_elections;

pub use acls::{Acl, AclFilter};
pub use delegation_tokens::{CreateDelegationToken, DelegationToken};
pub use partitions::{CreatePartitions, MorePartitions};
pub use quotas::{AlterQuotas, QuotaChange, QuotaEntity, QuotaEntityKind, QuotaValue};
pub use reassignment::{
    AlterReassignment, AlterReassignments, ArrivedPartition, DamagedReplica, DrainBroker,
};

pub use scram::{AlterScramCredentials, ScramCredential, ScramMechanism};
pub use unclean_elections::{ElectUnclean, UncleanElection, UncleanElections};

/// The version byte that prefixes every encoded command.
const COMMAND_VERSION: u8 = 3;

/// Uniquely identifies a command. A proposer that does not know whether its command was committed retries
/// with the same id. As long as the original reply is in the controller's reply cache, the command is not
/// applied twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandId {
    /// The proposing node.
    pub node: NodeId,
    /// A random number that the proposing process chose at startup.
    pub incarnation: u64,
    /// The sequence number of the command within that process.
    pub sequence: u64,
}
coded_struct!(CommandId { node: NodeId, incarnation: u64, sequence: u64 });

/// One record of the metadata log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub id: CommandId,
    pub action: Action,
}
coded_struct!(Command { id: CommandId, action: Action });

impl Command {
    /// Encodes the command, prefixed with its version byte.
    ///
    /// # Errors
    /// [`EncodeError::TooLong`] if the command exceeds [`limits::COMMAND_BYTES_MAX`] or one of its strings
    /// exceeds [`limits::STRING_BYTES_MAX`].
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let bytes = coded::encode_versioned(self, COMMAND_VERSION, limits::COMMAND_BYTES_MAX)?;
        // Only the decoder checks string lengths, so decode the result to avoid proposing a command that no
        // node could apply.
        if let Err(DecodeError { kind: DecodeErrorKind::TooLarge { value, max }, .. }) =
            Command::decode(&bytes)
        {
            return Err(EncodeError::TooLong { length: value as usize, max: max as usize });
        }
        Ok(bytes)
    }

    /// Decodes a command that [`encode`](Self::encode) produced. The input may be untrusted: memory use is
    /// bounded by a small multiple of its size.
    ///
    /// # Errors
    /// The bytes are not a valid command.
    pub fn decode(bytes: &Bytes) -> Result<Command, DecodeError> {
        coded::decode_versioned(bytes, COMMAND_VERSION, "command", limits::COMMAND_BYTES_MAX)
    }

    /// Whether [`decode`](Self::decode) failed because a string exceeds its limit. Release 0.1 appended such commands
    /// when a client sent an oversized value, and all of its replicas ignored them. Its logs can still contain them.
    pub fn is_oversized_string_error(error: &DecodeError) -> bool {
        error.at == "string" && matches!(error.kind, DecodeErrorKind::TooLarge { .. })
    }
}

/// The metadata change that a command requests. An action with a list of items applies each item
/// independently, so some items can fail while others succeed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Sets the cluster id. Only the first valid command takes effect; the reply carries the effective id.
    SetClusterId {
        /// A UUID in unpadded base64, 22 characters long.
        cluster_id: String,
    },
    /// Adds a broker or replaces its registration.
    RegisterBroker(BrokerRegistration),
    /// Removes a broker that holds no replica.
    UnregisterBroker {
        id: NodeId,
    },
    CreateTopics(CreateTopics),
    /// Deletes topics and frees their names immediately. From cluster level 9 on, `StartDeletions` takes its place.
    DeleteTopics(DeleteTopics),
    /// Deletes topics, and keeps a [`PendingDeletion`](crate::PendingDeletion) of each.
    StartDeletions(DeleteTopics),
    /// Frees the names of deleted topics that no node can serve any more. Unknown ids are ignored.
    CompleteDeletions {
        topics: Vec<TopicId>,
    },
    /// Alters configuration overrides. The changes to one resource are atomic.
    AlterConfigs(AlterConfigs),
    /// Reserves a block of [`limits::PRODUCER_ID_BLOCK`] producer ids.
    AllocateProducerIds {
        /// The broker that will assign the ids to producers.
        broker: NodeId,
    },
    /// Starts, replaces or cancels partition reassignments.
    AlterReassignments(AlterReassignments),
    /// Reports the partitions whose Raft groups have reached their target members.
    CompleteReassignments {
        arrived: Vec<ArrivedPartition>,
    },
    /// Starts the removal of a broker by reassigning all of its replicas.
    DrainBroker(DrainBroker),
    /// Undoes [`Action::DrainBroker`] for a broker that is still registered.
    CancelRemoval {
        id: NodeId,
    },
    /// Admits the disk that a broker is now registered with in place of its previous disk. The broker's
    /// replicas become new Raft members and can then vote again.
    ReadmitBroker {
        id: NodeId,
    },
    /// Replaces corrupt replicas with new Raft members on the same disk.
    ReplaceReplicas {
        /// The broker that hosts the replicas.
        broker: NodeId,
        replicas: Vec<DamagedReplica>,
    },
    /// Rebuilds partitions that have lost their majority, each from one replica.
    ElectUnclean(ElectUnclean),
    /// Records that partitions lose their records from these offsets on.
    RecordLoss {
        ends: crate::losses::LogEnds,
    },
    /// Records that the coordinator of a partition has adjusted to the first `count` losses.
    SettleLosses {
        coordinator: chronik_wire::types::PartitionKey,
        count: u64,
    },
    /// Adds partitions to existing topics.
    CreatePartitions(CreatePartitions),
    /// Alters client quotas. The changes to one entity are atomic.
    AlterQuotas(AlterQuotas),
    CreateAcls {
        acls: Vec<Acl>,
    },
    /// Deletes the ACLs that match any of the filters.
    DeleteAcls {
        filters: Vec<AclFilter>,
    },
    /// Sets the advertised addresses of a broker's named listeners.
    NameListeners(BrokerListeners),
    /// Records the cluster settings with which a node has started.
    DeclarePolicy(PolicyDeclaration),
    /// Sets and removes SCRAM credentials of users.
    AlterScramCredentials(AlterScramCredentials),
    CreateDelegationToken(CreateDelegationToken),
    /// Renews, expires or removes a delegation token.
    ExpireDelegationToken {
        /// The token id.
        id: String,
        /// The new expiry time in milliseconds since the Unix epoch, or `None` to remove the token.
        at_ms: Option<i64>,
    },
    /// Raises the cluster level, the version of the formats that nodes may write. It is proposed only after
    /// every node has recorded on its disk that it requires this level.
    RaiseLevel {
        /// The new level. A level that is not above the current one changes nothing.
        level: Level,
    },
}

impl Action {
    /// Returns the lowest cluster level at which this action may be proposed.
    pub fn required_cluster_level(&self) -> Level {
        match self {
            Action::SetClusterId { .. }
            | Action::RegisterBroker(_)
            | Action::UnregisterBroker { .. }
            | Action::CreateTopics(_)
            | Action::DeleteTopics(_)
            | Action::AlterConfigs(_)
            | Action::AllocateProducerIds { .. }
            | Action::AlterReassignments(_)
            | Action::CompleteReassignments { .. }
            | Action::DrainBroker(_)
            | Action::ReadmitBroker { .. }
            | Action::ReplaceReplicas { .. }
            | Action::CreatePartitions(_)
            | Action::AlterQuotas(_)
            | Action::CreateAcls { .. }
            | Action::DeleteAcls { .. }
            | Action::NameListeners(_)
            | Action::AlterScramCredentials(_)
            | Action::CreateDelegationToken(_)
            | Action::ExpireDelegationToken { .. } => Level::V1,
            Action::StartDeletions(_)
            | Action::CompleteDeletions { .. }
            | Action::RecordLoss { .. }
            | Action::SettleLosses { .. } => Level::V9,
            Action::DeclarePolicy(_) => Level::V7,
            Action::ElectUnclean(_) => Level::V4,
            Action::CancelRemoval { .. } => Level::V2,
            Action::RaiseLevel { level } => Level::V2.max(*level),
        }
    }
}

impl Coded for Action {
    const BYTES_MIN: usize = 3;

    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Action::SetClusterId { cluster_id } => {
                out.push(0);
                cluster_id.put(out);
            }
            Action::RegisterBroker(registration) => {
                out.push(1);
                registration.put(out);
            }
            Action::UnregisterBroker { id } => {
                out.push(2);
                id.put(out);
            }
            Action::CreateTopics(create) => {
                out.push(3);
                create.put(out);
            }
            Action::DeleteTopics(delete) => {
                out.push(4);
                delete.put(out);
            }
            Action::StartDeletions(delete) => {
                out.push(32);
                delete.put(out);
            }
            Action::CompleteDeletions { topics } => {
                out.push(33);
                topics.put(out);
            }
            Action::AlterConfigs(AlterConfigs { resources, rules }) => {
                out.push(match rules {
                    ConfigRules::First => 5,
                    ConfigRules::Connections => 17,
                });
                resources.put(out);
            }
            Action::AllocateProducerIds { broker } => {
                out.push(6);
                broker.put(out);
            }
            Action::AlterReassignments(alter) => {
                out.push(7);
                alter.put(out);
            }
            Action::CompleteReassignments { arrived: completed } => {
                out.push(8);
                completed.put(out);
            }
            Action::DrainBroker(drain) => {
                out.push(9);
                drain.put(out);
            }
            Action::CancelRemoval { id } => {
                out.push(24);
                id.put(out);
            }
            Action::ReadmitBroker { id } => {
                out.push(10);
                id.put(out);
            }
            Action::CreatePartitions(create) => {
                out.push(11);
                create.put(out);
            }
            Action::AlterQuotas(alter) => {
                out.push(12);
                alter.put(out);
            }
            Action::CreateAcls { acls } => {
                out.push(13);
                acls.put(out);
            }
            Action::DeleteAcls { filters } => {
                out.push(14);
                filters.put(out);
            }
            Action::ReplaceReplicas { broker, replicas } => {
                out.push(15);
                broker.put(out);
                replicas.put(out);
            }
            Action::ElectUnclean(elect) => {
                out.push(30);
                elect.put(out);
            }
            Action::RecordLoss { ends } => {
                out.push(34);
                ends.put(out);
            }
            Action::SettleLosses { coordinator, count } => (35_u8, (*coordinator, *count)).put(out),
            Action::DeclarePolicy(declaration) => {
                out.push(31);
                declaration.put(out);
            }
            Action::NameListeners(listeners) => {
                out.push(16);
                listeners.put(out);
            }
            Action::AlterScramCredentials(alter) => {
                out.push(18);
                alter.put(out);
            }
            Action::CreateDelegationToken(create) => {
                out.push(19);
                create.put(out);
            }
            Action::ExpireDelegationToken { id, at_ms } => {
                out.push(20);
                id.put(out);
                at_ms.put(out);
            }
            Action::RaiseLevel { level } => {
                out.push(21);
                level.put(out);
            }
        }
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        Ok(match u8::get(from)? {
            0 => Action::SetClusterId { cluster_id: Coded::get(from)? },
            1 => Action::RegisterBroker(Coded::get(from)?),
            2 => Action::UnregisterBroker { id: Coded::get(from)? },
            3 => Action::CreateTopics(Coded::get(from)?),
            4 => Action::DeleteTopics(Coded::get(from)?),
            5 => decode_alter_configs(ConfigRules::First, from)?,
            6 => Action::AllocateProducerIds { broker: Coded::get(from)? },
            7 => Action::AlterReassignments(Coded::get(from)?),
            8 => Action::CompleteReassignments { arrived: Coded::get(from)? },
            9 => Action::DrainBroker(Coded::get(from)?),
            10 => Action::ReadmitBroker { id: Coded::get(from)? },
            11 => Action::CreatePartitions(Coded::get(from)?),
            12 => Action::AlterQuotas(Coded::get(from)?),
            13 => Action::CreateAcls { acls: Coded::get(from)? },
            14 => Action::DeleteAcls { filters: Coded::get(from)? },
            15 => Action::ReplaceReplicas { broker: Coded::get(from)?, replicas: Coded::get(from)? },
            16 => Action::NameListeners(Coded::get(from)?),
            17 => decode_alter_configs(ConfigRules::Connections, from)?,
            18 => Action::AlterScramCredentials(Coded::get(from)?),
            19 => Action::CreateDelegationToken(Coded::get(from)?),
            20 => Action::ExpireDelegationToken { id: Coded::get(from)?, at_ms: Coded::get(from)? },
            21 => Action::RaiseLevel { level: Coded::get(from)? },
            24 => Action::CancelRemoval { id: Coded::get(from)? },
            30 => Action::ElectUnclean(Coded::get(from)?),
            31 => Action::DeclarePolicy(Coded::get(from)?),
            32 => Action::StartDeletions(Coded::get(from)?),
            33 => Action::CompleteDeletions { topics: Coded::get(from)? },
            34 => Action::RecordLoss { ends: Coded::get(from)? },
            35 => Action::SettleLosses { coordinator: Coded::get(from)?, count: Coded::get(from)? },
            value => return Err(DecodeError::unknown("action", value)),
        })
    }
}

fn decode_alter_configs(rules: ConfigRules, from: &mut Reader) -> Result<Action, DecodeError> {
    Ok(Action::AlterConfigs(AlterConfigs { resources: Coded::get(from)?, rules }))
}

/// An address that is advertised to clients or to other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// A host name or IP address.
    pub host: String,
    /// The port, which must not be 0.
    pub port: u16,
}
coded_struct!(Endpoint { host: String, port: u16 });

/// The information with which a broker registers at startup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerRegistration {
    pub id: NodeId,
    /// A random number chosen at process start, which distinguishes one run of the broker from the next.
    pub incarnation: u64,
    /// The advertised address for clients.
    pub endpoint: Endpoint,
    /// The pinned address: an optional second client address, on which Metadata responses list only this
    /// broker, so that it serves all of the client's reads.
    pub pinned: Option<Endpoint>,
    /// The address that other nodes dial, or `None` if peers reach the broker without one, as in an
    /// in-process cluster.
    pub peer: Option<Endpoint>,
    pub rack: Option<String>,
    /// The disk that the broker runs on.
    pub directory: DirectoryId,
    /// Whether the cluster was bootstrapped with this disk. If so, the broker's member of the metadata group
    /// has generation 0. Other disks can be admitted later, so use `MetaImage::is_eligible_voter` to check whether a
    /// broker may vote and lead.
    pub votes: bool,
}
coded_struct!(BrokerRegistration {
    id: NodeId,
    incarnation: u64,
    endpoint: Endpoint,
    pinned: Option<Endpoint>,
    peer: Option<Endpoint>,
    rack: Option<String>,
    directory: DirectoryId,
    votes: bool,
});

/// The complete set of a broker's named listeners, which replaces the previous set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerListeners {
    pub id: NodeId,
    /// The broker's advertised address by listener name. A client that connects to any broker through a
    /// listener receives the addresses with that listener's name.
    pub endpoints: BTreeMap<String, Endpoint>,
}
coded_struct!(BrokerListeners { id: NodeId, endpoints: BTreeMap<String, Endpoint> });

/// Topics to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTopics {
    pub topics: Vec<NewTopic>,
    /// The brokers that the proposer considers alive. Leaders are placed on them, and they are preferred as
    /// followers. If the list is empty, all registered brokers count as alive.
    pub live: Vec<NodeId>,
    /// The values to use for a partition count or replication factor of -1.
    pub defaults: TopicDefaults,
}
coded_struct!(CreateTopics { topics: Vec<NewTopic>, live: Vec<NodeId>, defaults: TopicDefaults });

/// The proposer's configured defaults for new topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicDefaults {
    /// `num.partitions`.
    pub partitions: i32,
    /// `default.replication.factor`. -1 means 3, or the number of brokers if there are fewer.
    pub replication_factor: i16,
}
coded_struct!(TopicDefaults { partitions: i32, replication_factor: i16 });

/// One topic to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    pub name: String,
    /// A random id that the proposer generates. Topic ids are never reused.
    pub id: TopicId,
    /// The number of partitions, or -1 for the default. Must be -1 with a manual assignment.
    pub partitions: i32,
    /// The number of replicas per partition, or -1 for the default. Must be -1 with a manual assignment.
    pub replication_factor: i16,
    /// The manually assigned replicas of each partition, with the designated leader first. Empty for
    /// automatic placement.
    pub assignments: Vec<(PartitionIndex, Vec<NodeId>)>,
    /// The configuration overrides. The controller rejects a `None` value with INVALID_CONFIG.
    pub configs: Vec<(String, Option<String>)>,
}
coded_struct!(NewTopic {
    name: String,
    id: TopicId,
    partitions: i32,
    replication_factor: i16,
    assignments: Vec<(PartitionIndex, Vec<NodeId>)>,
    configs: Vec<(String, Option<String>)>,
});

/// Topics to delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteTopics {
    pub topics: Vec<TopicRef>,
}
coded_struct!(DeleteTopics { topics: Vec<TopicRef> });

/// Identifies a topic by name or by id.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TopicRef {
    Name(String),
    Id(TopicId),
}

coded_enum!(TopicRef, "topic reference" {
    0 => Name(name),
    1 => Id(id),
});

/// Configurations to change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterConfigs {
    /// One change per resource.
    pub resources: Vec<ConfigChange>,
    /// The version of the validation rules that applies to these changes.
    pub rules: ConfigRules,
}

impl AlterConfigs {
    /// Creates a command that is validated with the current rules.
    pub fn new(resources: Vec<ConfigChange>) -> Self {
        AlterConfigs { resources, rules: ConfigRules::CURRENT }
    }
}

/// A change to the configuration of one resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigChange {
    pub resource: ConfigResource,
    pub change: ConfigUpdate,
}
coded_struct!(ConfigChange { resource: ConfigResource, change: ConfigUpdate });

/// A resource that can have configuration overrides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConfigResource {
    /// A topic, by name.
    Topic(String),
    /// One broker, or the cluster-wide default for all brokers if `None`.
    Broker(Option<NodeId>),
    /// A group, by group id. The group does not have to exist.
    Group(String),
}

coded_enum!(ConfigResource, "configuration resource" {
    0 => Topic(name),
    1 => Broker(node),
    2 => Group(name),
});

/// Either a full replacement of a resource's overrides or a list of incremental operations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigUpdate {
    /// Replaces all overrides of the resource (AlterConfigs).
    Replace(Vec<(String, Option<String>)>),
    /// Applies the operations in order (IncrementalAlterConfigs).
    Incremental(Vec<ConfigOp>),
}

impl ConfigUpdate {
    /// Returns the names of the settings that the change mentions.
    pub fn setting_names(&self) -> impl Iterator<Item = &str> {
        let (replaced, ops): (&[_], &[ConfigOp]) = match self {
            ConfigUpdate::Replace(configs) => (configs, &[]),
            ConfigUpdate::Incremental(ops) => (&[], ops),
        };
        replaced.iter().map(|(name, _)| name.as_str()).chain(ops.iter().map(|op| op.name.as_str()))
    }

    /// Returns the names of the settings to which the change gives a value.
    pub fn assigned_names(&self) -> Vec<&str> {
        match self {
            ConfigUpdate::Replace(configs) => {
                configs.iter().filter(|(_, value)| value.is_some()).map(|(name, _)| name.as_str()).collect()
            }
            ConfigUpdate::Incremental(ops) => {
                ops.iter().filter(|op| op.kind != ConfigOpKind::Delete).map(|op| op.name.as_str()).collect()
            }
        }
    }
}

coded_enum!(ConfigUpdate, "configuration change" {
    0 => Replace(configs),
    1 => Incremental(ops),
});

/// One operation of an incremental change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigOp {
    /// The configuration key.
    pub name: String,
    pub kind: ConfigOpKind,
    /// The operand. It is ignored for [`ConfigOpKind::Delete`] and required otherwise.
    pub value: Option<String>,
}
coded_struct!(ConfigOp { name: String, kind: ConfigOpKind, value: Option<String> });

/// The operation types of IncrementalAlterConfigs. The discriminants are Kafka's codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigOpKind {
    /// Overrides the value.
    Set = 0,
    /// Removes the override.
    Delete = 1,
    /// Adds elements to a list.
    Append = 2,
    /// Removes elements from a list.
    Subtract = 3,
}

impl TryFrom<i8> for ConfigOpKind {
    type Error = i8;

    /// Converts Kafka's operation code. An unknown code is returned as the error.
    fn try_from(number: i8) -> Result<Self, i8> {
        Ok(match number {
            0 => ConfigOpKind::Set,
            1 => ConfigOpKind::Delete,
            2 => ConfigOpKind::Append,
            3 => ConfigOpKind::Subtract,
            other => return Err(other),
        })
    }
}

impl Coded for ConfigOpKind {
    const BYTES_MIN: usize = 1;

    fn put(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        let number = u8::get(from)?;
        i8::try_from(number)
            .ok()
            .and_then(|number| ConfigOpKind::try_from(number).ok())
            .ok_or(DecodeError::unknown("configuration operation", number))
    }
}
