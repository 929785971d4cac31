//! Starts the peer connections of a node.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use chronik_broker::BrokerConfig;
use chronik_log::StoredLevels;
use tokio::sync::watch;
use tokio::time::Instant;

use super::addresses::AddressSource;
use super::{Peers, PeersConfig, inbound};
use crate::network::ports::ListeningPort;
use crate::shard::Shard;
use crate::shard::task_scope::TaskScope;
use crate::telemetry::stats::IoCounters;

impl Peers {
    /// Starts dialing every initial peer and accepting connections on all `listeners`.
    pub(crate) fn start(
        config: PeersConfig,
        node_config: Arc<BrokerConfig>,
        listeners: Vec<ListeningPort>,
        levels: watch::Receiver<StoredLevels>,
        scope: &Rc<TaskScope>,
        counters: Arc<IoCounters>,
        shard: Weak<Shard>,
    ) -> Rc<Peers> {
        let peers = Rc::new(Peers {
            known: RefCell::default(),
            joining: RefCell::default(),
            removed: RefCell::default(),
            cluster_id: Cell::new(0),
            initial_members: RefCell::default(),
            inbound_open: Cell::new(0),
            next_inbound_id: Cell::new(1),
            started_at: Instant::now(),
            levels,
            config,
            node_config,
            counters,
            shard: Weak::clone(&shard),
        });
        for (peer, address) in &peers.config.contacts {
            peers.add_peer(*peer, AddressSource::OtherNodes, address, scope);
        }
        for peer in peers.config.addresses.keys() {
            peers.add_peer(*peer, AddressSource::OtherNodes, "", scope);
        }
        for listener in listeners {
            scope.spawn(inbound::run_accept_loop(
                Rc::clone(&peers),
                listener,
                Rc::clone(scope),
                Weak::clone(&shard),
            ));
        }
        peers
    }
}
