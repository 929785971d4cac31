//! Runs the group, transaction, share and registry coordinators. Each coordinator belongs to one partition of an
//! internal topic and runs on that partition's leader. The coordinators' logic is in `chronik-coordinator`.
//!
//! Every replica of such a partition applies the committed records to its hard state, the part of a
//! coordinator's state that survives a failover ([`partition`]). On the leader, a [`runner`] drives the
//! coordinator's state machine, which starts from a copy of the hard state. An OffsetCommit, for example,
//! takes these steps:
//!
//! 1. The handler uses [`finder`] to find the group's coordinator, and puts the request into its inbox.
//! 2. The runner passes the request to the state machine, which updates its own state and returns records and
//!    a reply.
//! 3. The runner appends the records to the partition and holds the reply.
//! 4. The records are committed. The runner sends the reply, and every replica applies them to its hard
//!    state.
//!
//! A coordinator becomes active once the leader has applied an entry of its own term and passed the read
//! gate. It stops when leadership is lost or an append fails. Its uncommitted changes may then be lost, but
//! no client has seen them.

pub(crate) mod finder;
pub(crate) mod kinds;
pub(crate) mod local;
mod markers;
pub(crate) mod partition;
mod runner;
pub(crate) mod topics;

use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::groups::GroupsState;
use chronik_coordinator::registry::RegistryState;
use chronik_coordinator::share::ShareStates;
use chronik_coordinator::transactions::TransactionsState;
use chronik_metadata::Topic;
use chronik_replica::StateMachine;
use chronik_wire::types::PartitionKey;

use crate::shard::context::ShardContext;
use crate::shard::expiry_evidence::ExpiryEvidence;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::peer_requests::PeerRequests;
use crate::state::cluster::shared_view::SharedView;
use crate::state::config::BrokerConfig;
use crate::state::coordinators::NodeCoordinators;
use crate::state::counters::BrokerCounters;
use crate::state::hosts::Hosts;
use crate::state::metadata::MetadataState;
use crate::state::runtime::Runtime;
use crate::state::schemas::node::NodeSchemas;

use crate::shard::coordinators::partition::CoordinatorPartitions;
use crate::shard::coordinators::topics::InternalTopic;

/// The coordinator partitions of one shard, and the coordinators that are active there.
pub(crate) struct Coordinators {
    config: Arc<BrokerConfig>,
    counters: Arc<BrokerCounters>,
    metadata: Arc<MetadataState>,
    view: Arc<SharedView>,
    active: Arc<NodeCoordinators>,
    schemas: Arc<NodeSchemas>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    controller: Rc<ControllerClient>,
    evidence: ExpiryEvidence,
    peers: Rc<PeerRequests>,
    groups: CoordinatorPartitions<GroupsState>,
    transactions: CoordinatorPartitions<TransactionsState>,
    share_states: CoordinatorPartitions<ShareStates>,
    registry: CoordinatorPartitions<RegistryState>,
}

impl Coordinators {
    /// Creates an instance without partitions.
    pub(crate) fn new(
        context: ShardContext,
        controller: Rc<ControllerClient>,
        peers: Rc<PeerRequests>,
    ) -> Coordinators {
        let evidence = ExpiryEvidence { context: context.clone(), controller: Rc::clone(&controller) };
        let ShardContext { node, hosts, runtime } = context;
        let (groups, transactions, share_states, registry) = Default::default();
        Coordinators {
            config: Arc::clone(&node.config),
            counters: Arc::clone(&node.counters),
            metadata: Arc::clone(&node.metadata),
            view: Arc::clone(&node.view),
            active: Arc::clone(&node.coordinators),
            schemas: Arc::clone(&node.schemas),
            hosts,
            runtime,
            controller,
            evidence,
            peers,
            groups,
            transactions,
            share_states,
            registry,
        }
    }

    /// Creates the state machine for a partition of an internal topic that is about to be opened. Returns
    /// `None` for any other topic.
    pub(crate) fn create_state_machine(
        &self,
        topic: &Topic,
        key: PartitionKey,
    ) -> Option<Box<dyn StateMachine>> {
        let topic = InternalTopic::of(topic)?;
        let mut charge = self.config.memory.charge(topic.memory_use(), 0);
        let schemas = matches!(topic, InternalTopic::Schemas).then(|| Arc::clone(&self.schemas));
        let on_size = Box::new(move |bytes| {
            if let Some(schemas) = &schemas {
                schemas.fit_caches_to_state(bytes);
            }
            charge.set(bytes);
        });
        Some(match topic {
            InternalTopic::ConsumerOffsets => self.groups.create_state_machine(key, on_size),
            InternalTopic::TransactionState => self.transactions.create_state_machine(key, on_size),
            InternalTopic::ShareGroupState => self.share_states.create_state_machine(key, on_size),
            InternalTopic::Schemas => {
                let state_machine = self.registry.create_state_machine(key, on_size);
                self.schemas.set_replica(self.registry.get(key).map(|partition| partition.shared_state()));
                state_machine
            }
        })
    }

    /// Drops the state of a partition whose replica was removed.
    pub(crate) fn remove_partition(&self, key: PartitionKey) {
        self.groups.remove(key);
        self.transactions.remove(key);
        self.share_states.remove(key);
        self.registry.remove(key);
        if key == PartitionKey::SCHEMAS {
            self.schemas.set_replica(None);
        }
    }
}
