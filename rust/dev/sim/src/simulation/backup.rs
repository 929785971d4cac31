//! Takes backups of a simulated cluster with the production code, while the cluster and its faults keep running.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::backup::{BackupRequest, BackupResponse, BackupSession};
use chronik_recovery::{BackupNodes, PinnedReader};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use super::Simulation;
use crate::engine::TaskOwner;
use crate::environment::Incarnation;
use crate::random::Random;

/// Maximum simulated time that a request takes to reach its node, in microseconds. It spreads the requests of one
/// step over a time in which clients commit transactions.
const DELAY_US_MAX: u64 = 100_000;
/// Simulated time after which a call fails, in microseconds.
const CALL_TIMEOUT_US: u64 = 10_000_000;

/// The sessions of one backup. Each call runs the simulation until the nodes have responded.
pub(super) struct SimulatedSessions<'a> {
    simulation: &'a mut Simulation,
    sessions: BTreeMap<NodeId, (Incarnation, Rc<BackupSession>)>,
    random: Random,
}

impl<'a> SimulatedSessions<'a> {
    pub(super) fn new(simulation: &'a mut Simulation, random: Random) -> SimulatedSessions<'a> {
        SimulatedSessions { simulation, sessions: BTreeMap::new(), random }
    }

    /// Starts a request as a task of its node, so that it freezes and ends with the node.
    fn send(&mut self, id: NodeId, request: BackupRequest) -> Option<Rc<RefCell<Option<BackupResponse>>>> {
        let (env, node) = (&self.simulation.env, self.simulation.servers.node(id)?);
        let open = || (node.incarnation, Rc::new(node.broker.open_backup_session()));
        let (incarnation, session) = self.sessions.entry(id).or_insert_with(open).clone();
        if incarnation != node.incarnation {
            return None;
        }
        let (response, delay) = (Rc::new(RefCell::new(None)), env.sleep(self.random.below(DELAY_US_MAX)));
        let slot = Rc::clone(&response);
        let serve = async move {
            delay.await;
            slot.replace(Some(session.handle(request).await));
        };
        env.tasks.borrow().spawn(TaskOwner::Node(id), Box::pin(serve));
        Some(response)
    }
}

impl BackupNodes for SimulatedSessions<'_> {
    fn call(&mut self, requests: Vec<(NodeId, BackupRequest)>) -> Vec<Result<BackupResponse, String>> {
        let sent: Vec<_> = requests.into_iter().map(|(id, request)| (id, self.send(id, request))).collect();
        // A task releases its slot when it has responded, or when its node is killed.
        let is_done =
            |_: &Simulation| sent.iter().flat_map(|(_, slot)| slot).all(|slot| Rc::strong_count(slot) == 1);
        self.simulation.run_until(self.simulation.env.now_us() + CALL_TIMEOUT_US, is_done);
        let receive = |(id, slot): (NodeId, Option<Rc<RefCell<_>>>)| {
            slot.and_then(|slot| slot.take()).ok_or_else(|| {
                self.sessions.remove(&id);
                "no response".to_owned()
            })
        };
        sent.into_iter().map(receive).collect()
    }

    fn reader(&mut self, node: NodeId, key: PartitionKey) -> PinnedReader {
        let log = self.sessions.get(&node).and_then(|(_, session)| session.pinned_log(key));
        Arc::new(move |name, position, length| {
            log.as_ref()
                .ok_or("no session")?
                .read(name, position, length as usize)
                .map_err(|error| error.to_string())
        })
    }
}

impl Simulation {
    /// Returns the highest offset of each partition that a running replica knows to be committed.
    pub(super) fn committed_ends(&self) -> BTreeMap<PartitionKey, Offset> {
        let mut ends = BTreeMap::new();
        for (_, node) in self.servers.running() {
            for replica in node.replicas().iter() {
                let end = ends.entry(replica.key()).or_insert(Offset::ZERO);
                *end = replica.high_watermark().max(*end);
            }
        }
        ends
    }
}
