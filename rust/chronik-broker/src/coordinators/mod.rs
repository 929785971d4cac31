//! Coordinators of groups, transactions and share groups, each on a partition of an internal topic.
//!
//! Every replica of such a partition applies its records to the hard state ([`partition`]). On the node that leads it a
//! [`runner`] asks the machine that answers: it takes requests, appends what the machine wants, and sends each reply
//! once everything appended before it is committed. Whoever has a request finds the active coordinator, or the node
//! that has it, by [`finder`].
//!
//! A coordinator is active from when its node's leadership is confirmed and the read gate passed, until leadership is
//! lost or an append fails. What it had promised to nobody is lost with it; what was committed is in the log.

mod active;
mod finder;
mod kinds;
mod local;
mod markers;
mod partition;
mod routing;
mod runner;
mod topics;

use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::groups::GroupsState;
use chronik_coordinator::share::ShareStates;
use chronik_coordinator::transactions::TransactionsState;
use chronik_metadata::Topic;
use chronik_replica::StateMachine;
use chronik_wire::types::PartitionKey;

use crate::cluster::shared_view::SharedView;
use crate::config::BrokerConfig;
use crate::counters::BrokerCounters;
use crate::hosts::Hosts;
use crate::internal_rpc::controller::ControllerClient;
use crate::internal_rpc::peer_requests::PeerRequests;
use crate::metadata::state::MetadataState;
use crate::runtime::Runtime;
use crate::shard_context::ShardContext;

use partition::CoordinatorPartitions;

pub(crate) use active::{NodeCoordinators, VerifiedTransaction};
pub(crate) use finder::{CoordinatorFinder, NoCoordinator};
pub use local::{AbortingTransaction, LocalCoordinator};
pub(crate) use topics::{InternalTopic, accepts_client_produce};

/// The coordinator partitions of one shard, and the coordinators that are active there.
pub(crate) struct Coordinators {
    config: Arc<BrokerConfig>,
    counters: Arc<BrokerCounters>,
    metadata: Arc<MetadataState>,
    view: Arc<SharedView>,
    active: Arc<NodeCoordinators>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    controller: Rc<ControllerClient>,
    peers: Rc<PeerRequests>,
    groups: CoordinatorPartitions<GroupsState>,
    transactions: CoordinatorPartitions<TransactionsState>,
    share_states: CoordinatorPartitions<ShareStates>,
}

impl Coordinators {
    /// No partitions yet.
    pub(crate) fn new(
        context: ShardContext,
        controller: Rc<ControllerClient>,
        peers: Rc<PeerRequests>,
    ) -> Coordinators {
        let ShardContext { node, hosts, runtime } = context;
        let (groups, transactions, share_states) = Default::default();
        Coordinators {
            config: Arc::clone(&node.config),
            counters: Arc::clone(&node.counters),
            metadata: Arc::clone(&node.metadata),
            view: Arc::clone(&node.view),
            active: Arc::clone(&node.coordinators),
            hosts,
            runtime,
            controller,
            peers,
            groups,
            transactions,
            share_states,
        }
    }

    /// The state machine for a partition of an internal topic that is about to be opened; `None` for any other topic.
    pub(crate) fn create_state_machine(
        &self,
        topic: &Topic,
        key: PartitionKey,
    ) -> Option<Box<dyn StateMachine>> {
        Some(match InternalTopic::by_name(&topic.name)? {
            InternalTopic::ConsumerOffsets => self.groups.create_state_machine(key),
            InternalTopic::TransactionState => self.transactions.create_state_machine(key),
            InternalTopic::ShareGroupState => self.share_states.create_state_machine(key),
        })
    }

    /// The replica of a partition is gone.
    pub(crate) fn remove(&self, key: PartitionKey) {
        self.groups.remove(key);
        self.transactions.remove(key);
        self.share_states.remove(key);
    }
}
