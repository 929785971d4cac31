//! The parts of a log's state that a request changes. Requests without a common subject never fence each other.

use std::hash::{DefaultHasher, Hash, Hasher};

use chronik_coordinator::groups::{GroupCall, GroupRequest};
use chronik_coordinator::registry;
use chronik_coordinator::share::{ShareCall, ShareRequest};
use chronik_coordinator::transactions::TransactionRequest;
use chronik_metadata::command::{ConfigResource, TopicRef};
use chronik_metadata::{Action, Command};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};
use smallvec::SmallVec;

/// The first version of AddPartitionsToTxn that partition leaders send instead of clients.
const LEADERS_ADD_PARTITIONS_FROM: i16 = 4;

/// One part of the state of a log.
#[derive(Clone, Copy, Hash)]
pub(crate) enum Subject<'a> {
    /// The markers of a producer id.
    Markers(i64),
    /// The order of the batches from a node, or of the transactional ones from one of its connections.
    Batches(NodeId, Option<u64>),
    LogStart,
    MemberOffsets {
        group: &'a str,
        member: &'a str,
    },
    Offset {
        group: &'a str,
        client_id: &'a str,
        topic: &'a str,
        partition: i32,
    },
    /// A member of a group, by its member id or its instance id.
    Member {
        group: &'a str,
        id: &'a str,
    },
    /// The deletion or reset of a group.
    Group(&'a str),
    /// Any commit to a group.
    GroupOffsets(&'a str),
    Transaction(&'a str),
    SharePartition(&'a str, PartitionKey),
    /// A subject or context of the Schema Registry. The empty name stands for the global settings and associations.
    RegistryScope(&'a str),
    /// The order of a node's controller commands that have none of the following subjects.
    Commands(NodeId),
    Topic(&'a str),
    Broker(NodeId),
    Config(&'a ConfigResource),
    Replicas(&'a str, PartitionIndex),
    Quotas(&'a [(String, Option<String>)]),
    /// The credentials of a user, or a delegation token.
    Credentials(&'a str),
    AclCreations,
    AclDeletions,
}

impl Subject<'_> {
    fn is_unfenced_by_mutant(&self) -> bool {
        is_injected(match self {
            Subject::Markers(_) => Mutant::MarkerUnfenced,
            Subject::Batches(..) => Mutant::BatchUnfenced,
            Subject::LogStart => Mutant::DeletionUnfenced,
            Subject::Transaction(_) => Mutant::TransactionRequestUnfenced,
            Subject::SharePartition(..) => Mutant::ShareStateUnfenced,
            Subject::RegistryScope(_) => Mutant::RegistryWriteUnfenced,
            Subject::Commands(_) | Subject::Topic(_) => Mutant::ControllerCommandUnfenced,
            _ => return false,
        })
    }
}

/// A client, and the requests that it sends on one connection at a time (see `owners`).
#[derive(Clone, Copy, Hash)]
pub(super) enum Owner<'a> {
    /// InitProducerId for a transactional id.
    NewProducer(&'a str),
    /// The requests within the transactions of a transactional id and a producer id.
    Producer(&'a str, i64),
    /// The JoinGroup and SyncGroup requests of a member, by its member id or its instance id. franz-go has a separate
    /// connection for them.
    Joining { group: &'a str, id: &'a str },
    /// The commits of a member, its LeaveGroup requests and its heartbeats in the newer protocols.
    Member { group: &'a str, id: &'a str },
}

/// The hashes of a request's subjects. A collision only causes a needless rejection, which the sender retries.
#[derive(Default)]
pub(crate) struct Subjects {
    pub(super) changed: SmallVec<u64, 2>,
    /// Subjects that the request does not change, but whose changes fence it.
    pub(super) preconditions: SmallVec<u64, 2>,
    /// A subject that the request changes, but in any order with other such requests.
    pub(super) shared: Option<u64>,
    /// The owners of the request, each with its producer epoch or 0.
    pub(super) owners: SmallVec<(u64, i16), 2>,
    /// Whether the request only changes a membership, so that running late costs no more than a rebalance. It needs no
    /// proven connection, because clients send LeaveGroup only once.
    pub(super) is_membership: bool,
}

impl<'a> FromIterator<Subject<'a>> for Subjects {
    fn from_iter<I: IntoIterator<Item = Subject<'a>>>(subjects: I) -> Subjects {
        let fenced = subjects.into_iter().filter(|subject| !subject.is_unfenced_by_mutant());
        Subjects { changed: fenced.map(hash_of).collect(), ..Subjects::default() }
    }
}

impl From<Subject<'_>> for Subjects {
    fn from(subject: Subject<'_>) -> Subjects {
        Subjects::from_iter([subject])
    }
}

impl Subjects {
    /// Whether the request needs no fence.
    pub(super) fn is_empty(&self) -> bool {
        self.changed.is_empty() && self.preconditions.is_empty() && self.owners.is_empty()
    }

    fn fenced_by(mut self, subject: Subject<'_>) -> Subjects {
        self.preconditions.push(hash_of(subject));
        self
    }

    fn sharing(self, subject: Subject<'_>) -> Subjects {
        Subjects { shared: Some(hash_of(subject)), ..self }
    }

    fn owned_by(mut self, owner: Owner<'_>, epoch: i16) -> Subjects {
        // A client without a member id cannot be told apart from others.
        let is_anonymous = matches!(owner, Owner::Joining { id: "", .. } | Owner::Member { id: "", .. });
        if !is_anonymous && !is_injected(Mutant::OlderConnectionUnfenced) {
            self.owners.push((hash_of(owner), epoch));
        }
        self
    }

    /// `offsets` counts only for a client without membership.
    fn of_commit<'a>(group: &str, member: &str, offsets: impl Iterator<Item = Subject<'a>>) -> Subjects {
        let changed: Subjects = if member.is_empty() {
            offsets.collect()
        } else {
            Subject::MemberOffsets { group, member }.into()
        };
        changed.fenced_by(Subject::Group(group)).sharing(Subject::GroupOffsets(group))
    }

    pub(crate) fn of_group_request(request: &GroupRequest) -> Subjects {
        let is_membership =
            !matches!(request.call, GroupCall::OffsetCommit(_) | GroupCall::TxnOffsetCommit(_));
        let subjects = Subjects { is_membership, ..Subjects::changed_in_group(request) };
        let member = |group, id| Owner::Member { group, id };
        let joining = |group, id| Owner::Joining { group, id };
        match &request.call {
            GroupCall::OffsetCommit(commit) => {
                subjects.owned_by(member(&commit.group_id, &commit.member_id), 0)
            }
            // Several producers may commit for one member.
            GroupCall::TxnOffsetCommit(commit) => subjects.owned_by(
                Owner::Producer(&commit.transactional_id, commit.producer_id),
                commit.producer_epoch,
            ),
            GroupCall::Join(join) => subjects
                .owned_by(joining(&join.group_id, &join.member_id), 0)
                .owned_by(joining(&join.group_id, join.group_instance_id.as_deref().unwrap_or_default()), 0),
            GroupCall::Sync(sync) => subjects.owned_by(joining(&sync.group_id, &sync.member_id), 0),
            GroupCall::Leave(leave) => {
                (leave.members.iter().map(|left| &left.member_id).chain([&leave.member_id]))
                    .fold(subjects, |subjects, id| subjects.owned_by(member(&leave.group_id, id), 0))
            }
            GroupCall::ConsumerHeartbeat(request) => {
                subjects.owned_by(member(&request.group_id, &request.member_id), 0)
            }
            GroupCall::ShareHeartbeat(request) => {
                subjects.owned_by(member(&request.group_id, &request.member_id), 0)
            }
            GroupCall::StreamsHeartbeat { request, .. } => {
                subjects.owned_by(member(&request.group_id, &request.member_id), 0)
            }
            _ => subjects,
        }
    }

    fn changed_in_group(GroupRequest { call, caller }: &GroupRequest) -> Subjects {
        let offset = |group, topic, partition| Subject::Offset {
            group,
            client_id: &caller.client_id,
            topic,
            partition,
        };
        match call {
            GroupCall::OffsetCommit(commit) => {
                let offsets = commit.topics.iter().flat_map(|topic| {
                    topic
                        .partitions
                        .iter()
                        .map(|at| offset(&commit.group_id, &topic.name, at.partition_index))
                });
                Subjects::of_commit(&commit.group_id, &commit.member_id, offsets)
            }
            GroupCall::OffsetDelete(delete) => (delete.topics.iter())
                .flat_map(|topic| {
                    topic
                        .partitions
                        .iter()
                        .map(|at| offset(&delete.group_id, &topic.name, at.partition_index))
                })
                .collect(),
            GroupCall::TxnOffsetCommit(commit) => {
                let offsets = commit.topics.iter().flat_map(|topic| {
                    topic
                        .partitions
                        .iter()
                        .map(|at| offset(&commit.group_id, &topic.name, at.partition_index))
                });
                // The offsets of an aborted transaction must not join the next one.
                Subjects::of_commit(&commit.group_id, &commit.member_id, offsets)
                    .fenced_by(Subject::Markers(commit.producer_id))
            }
            GroupCall::Join(join) => {
                member(&join.group_id, &join.member_id, join.group_instance_id.as_deref()).collect()
            }
            GroupCall::Sync(sync) => member(&sync.group_id, &sync.member_id, None).collect(),
            GroupCall::Leave(leave) => (leave.members.iter())
                .flat_map(|left| member(&leave.group_id, &left.member_id, left.group_instance_id.as_deref()))
                .chain(member(&leave.group_id, &leave.member_id, None))
                .collect(),
            GroupCall::ConsumerHeartbeat(request) => {
                member(&request.group_id, &request.member_id, request.instance_id.as_deref()).collect()
            }
            GroupCall::ShareHeartbeat(request) => {
                member(&request.group_id, &request.member_id, None).collect()
            }
            GroupCall::StreamsHeartbeat { request, .. } => {
                member(&request.group_id, &request.member_id, None).collect()
            }
            GroupCall::DeleteGroup { group_id }
            | GroupCall::ShareResetStates { group_id, .. }
            | GroupCall::ShareDeleteStates { group_id, .. } => {
                Subjects::from(Subject::Group(group_id)).fenced_by(Subject::GroupOffsets(group_id))
            }
            // These write no records, or come from the coordinator's own node.
            GroupCall::Heartbeat(_)
            | GroupCall::OffsetFetch { .. }
            | GroupCall::Describe { .. }
            | GroupCall::Subscription { .. }
            | GroupCall::List { .. }
            | GroupCall::ConsumerDescribe { .. }
            | GroupCall::ShareDescribe { .. }
            | GroupCall::StreamsDescribe { .. }
            | GroupCall::ShareListInitialized { .. }
            | GroupCall::ShareInitDone(_)
            | GroupCall::ShareStatesDeleted { .. }
            | GroupCall::Control(_) => Subjects::default(),
        }
    }

    pub(crate) fn of_transaction_request(request: &TransactionRequest) -> Subjects {
        let Some(id) = request.transactional_id() else { return Subjects::default() };
        let (owner, epoch) = match request {
            TransactionRequest::InitProducerId { .. } => (Owner::NewProducer(id), 0),
            TransactionRequest::AddPartitions { transaction, version: ..LEADERS_ADD_PARTITIONS_FROM } => {
                (Owner::Producer(id, transaction.producer_id), transaction.producer_epoch)
            }
            TransactionRequest::AddOffsets { request, .. } => {
                (Owner::Producer(id, request.producer_id), request.producer_epoch)
            }
            TransactionRequest::EndTxn { request, .. } => {
                (Owner::Producer(id, request.producer_id), request.producer_epoch)
            }
            TransactionRequest::AddPartitions { .. }
            | TransactionRequest::Describe { .. }
            | TransactionRequest::List(_)
            | TransactionRequest::MarkersWritten { .. } => return Subjects::default(),
        };
        Subjects::from(Subject::Transaction(id)).owned_by(owner, epoch)
    }

    pub(crate) fn of_share_request(ShareRequest { key, call }: &ShareRequest) -> Subjects {
        match call {
            ShareCall::Summarize => Subjects::default(),
            _ => Subject::SharePartition(&key.group, PartitionKey::new(key.topic, key.partition)).into(),
        }
    }

    pub(crate) fn of_registry_command(command: &registry::Command) -> Subjects {
        use registry::Command::*;
        Subjects::from(Subject::RegistryScope(match command {
            Register(registration) => &registration.subject,
            DeleteSubject { subject, .. } | DeleteVersion { subject, .. } => subject,
            UpdateConfig { scope, .. }
            | DeleteConfig { scope }
            | SetMode { scope, .. }
            | DeleteMode { scope } => scope,
            DeleteContext { context } => context,
            Associate { .. } | Dissociate { .. } => "",
        }))
    }

    pub(crate) fn of_controller_command(Command { id, action }: &Command) -> Subjects {
        match action {
            Action::CreateTopics(create) => {
                create.topics.iter().map(|topic| Subject::Topic(&topic.name)).collect()
            }
            Action::CreatePartitions(create) => {
                create.topics.iter().map(|topic| Subject::Topic(&topic.name)).collect()
            }
            Action::DeleteTopics(delete) | Action::StartDeletions(delete) => (delete.topics.iter())
                .filter_map(|topic| match topic {
                    TopicRef::Name(name) => Some(Subject::Topic(name)),
                    // A topic id is never used again.
                    TopicRef::Id(_) => None,
                })
                .collect(),
            Action::RegisterBroker(broker) => Subject::Broker(broker.id).into(),
            Action::DrainBroker(drain) => Subject::Broker(drain.id).into(),
            Action::UnregisterBroker { id } | Action::CancelRemoval { id } | Action::ReadmitBroker { id } => {
                Subject::Broker(*id).into()
            }
            Action::AlterConfigs(alter) => {
                alter.resources.iter().map(|change| Subject::Config(&change.resource)).collect()
            }
            Action::AlterReassignments(alter) => {
                alter.partitions.iter().map(|at| Subject::Replicas(&at.topic, at.partition)).collect()
            }
            Action::AlterQuotas(alter) => {
                alter.entries.iter().map(|change| Subject::Quotas(&change.entity)).collect()
            }
            Action::AlterScramCredentials(alter) => {
                alter.changes.iter().map(|((user, _), _)| Subject::Credentials(user)).collect()
            }
            Action::ExpireDelegationToken { id, .. } => Subject::Credentials(id).into(),
            Action::CreateAcls { .. } => {
                Subjects::default().sharing(Subject::AclCreations).fenced_by(Subject::AclDeletions)
            }
            Action::DeleteAcls { .. } => {
                Subjects::default().sharing(Subject::AclDeletions).fenced_by(Subject::AclCreations)
            }
            // These concern only their sender, only add something, or name the state that they replace.
            Action::SetClusterId { .. }
            | Action::AllocateProducerIds { .. }
            | Action::CompleteReassignments { .. }
            | Action::CompleteDeletions { .. }
            | Action::ReplaceReplicas { .. }
            | Action::ElectUnclean(_)
            | Action::RecordLoss { .. }
            | Action::SettleLosses { .. }
            | Action::NameListeners(_)
            | Action::DeclarePolicy(_)
            | Action::CreateDelegationToken(_)
            | Action::RaiseLevel { .. } => Subject::Commands(id.node).into(),
        }
    }
}

fn member<'a>(
    group: &'a str,
    id: &'a str,
    instance_id: Option<&'a str>,
) -> impl Iterator<Item = Subject<'a>> {
    [id].into_iter()
        .chain(instance_id)
        .filter(|id| !id.is_empty())
        .map(move |id| Subject::Member { group, id })
}

pub(crate) fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
