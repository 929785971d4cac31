//! Who may connect: limits per address and per process, so that a flood leaves descriptors for peers and files.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use chronik_metadata::ConnectionSettings;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::limits;
use crate::system::descriptors;

/// Client connections of this process, over all nodes: descriptors are the process's, not a node's.
static PROCESS_CONNECTIONS: AtomicUsize = AtomicUsize::new(0);

/// Where the clients of a node run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clients {
    /// In processes of their own.
    Elsewhere,
    /// Mostly in this very process.
    InThisProcess,
}

/// The client connections of the nodes that one process starts together.
#[derive(Debug)]
pub(crate) struct Admission {
    process_max: usize,
    clients: Mutex<HashMap<NodeId, ClientsOfNode>>,
    /// Rung when a client leaves.
    freed: Notify,
}

#[derive(Debug, Default)]
struct ClientsOfNode {
    open: usize,
    per_address: HashMap<IpAddr, usize>,
}

/// Why a client was turned away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConnectionLimitError {
    /// The process has no room.
    #[error("this process has reached its limit of {max} connections")]
    Process {
        /// How many there may be.
        max: usize,
    },
    /// The address has no room.
    #[error("this address has reached its limit of {max} connections (max.connections.per.ip)")]
    Address {
        /// How many there may be.
        max: usize,
    },
}

/// A connection's place. Given back on drop.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    admission: Arc<Admission>,
    node: NodeId,
    address: IpAddr,
}

impl Admission {
    /// Room for as many connections as the descriptors of this process allow, beside the logs' if they are `in_files`.
    /// In a test process the clients live there too and need as many descriptors again.
    pub(crate) fn new(clients: Clients, in_files: bool) -> Arc<Admission> {
        let descriptors = descriptors::raise_limit(match clients {
            Clients::Elsewhere => u64::MAX,
            Clients::InThisProcess => descriptors::SELECTABLE,
        });
        let descriptors = usize::try_from(descriptors).unwrap_or(usize::MAX);
        let of_logs = if in_files { descriptors / limits::DESCRIPTORS_PER_LOG_FILE } else { 0 };
        if in_files {
            chronik_log::disk::limit_open_files(of_logs);
        }
        let spare = (descriptors - of_logs).saturating_sub(limits::DESCRIPTORS_RESERVED);
        let spare = if clients == Clients::InThisProcess { spare / 2 } else { spare };
        Admission::with_process_max(limits::CONNECTIONS_MAX.min(spare))
    }

    fn with_process_max(process_max: usize) -> Arc<Admission> {
        Arc::new(Admission { process_max, clients: Mutex::default(), freed: Notify::new() })
    }

    /// A place for a client. Waits as long as the node has as many connections as it may: whoever comes then is served
    /// when another goes.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        node: NodeId,
        address: IpAddr,
        settings: impl Fn() -> ConnectionSettings,
    ) -> Result<ConnectionPermit, ConnectionLimitError> {
        loop {
            let freed = self.freed.notified();
            if let Some(permit) = self.try_admit(node, address, &settings()) {
                return permit;
            }
            let _ = tokio::time::timeout(limits::ADMISSION_RECHECK, freed).await;
        }
    }

    /// A place, or why there is none for this client; `None` while the node is full.
    fn try_admit(
        self: &Arc<Self>,
        node: NodeId,
        address: IpAddr,
        settings: &ConnectionSettings,
    ) -> Option<Result<ConnectionPermit, ConnectionLimitError>> {
        let mut clients = self.clients.lock();
        let clients = clients.entry(node).or_default();
        if clients.open >= settings.most {
            return None;
        }
        let from_there = clients.per_address.get(&address).copied().unwrap_or(0);
        let max = settings.most_from(address);
        if from_there >= max {
            return Some(Err(ConnectionLimitError::Address { max }));
        }
        if PROCESS_CONNECTIONS.fetch_add(1, Ordering::Relaxed) >= self.process_max {
            PROCESS_CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
            return Some(Err(ConnectionLimitError::Process { max: self.process_max }));
        }
        clients.open += 1;
        clients.per_address.insert(address, from_there + 1);
        Some(Ok(ConnectionPermit { admission: Arc::clone(self), node, address }))
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        PROCESS_CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
        if let Some(clients) = self.admission.clients.lock().get_mut(&self.node) {
            clients.open -= 1;
            if let Some(open) = clients.per_address.get_mut(&self.address) {
                *open -= 1;
                if *open == 0 {
                    clients.per_address.remove(&self.address);
                }
            }
        }
        self.admission.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::net::Ipv4Addr;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));
    const THERE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    const ONE: NodeId = NodeId(1);
    const TWO: NodeId = NodeId(2);

    fn settings(most: usize, most_per_address: usize) -> ConnectionSettings {
        let most_of = BTreeMap::from([(THERE.to_string(), 1)]);
        ConnectionSettings { most, most_per_address, most_of, idle_max_ms: None, request_bytes_max: 0 }
    }

    #[test]
    fn an_address_has_its_limit_at_each_node_and_gives_back() {
        let admission = Admission::with_process_max(usize::MAX);
        let settings = settings(usize::MAX, 3);
        let permits: Vec<ConnectionPermit> =
            (0..3).map(|_| admission.try_admit(ONE, HERE, &settings).unwrap().unwrap()).collect();
        assert_eq!(
            admission.try_admit(ONE, HERE, &settings).unwrap().unwrap_err(),
            ConnectionLimitError::Address { max: 3 }
        );
        assert!(admission.try_admit(TWO, HERE, &settings).unwrap().is_ok());
        let other = admission.try_admit(ONE, THERE, &settings).unwrap().unwrap();
        assert_eq!(
            admission.try_admit(ONE, THERE, &settings).unwrap().unwrap_err(),
            ConnectionLimitError::Address { max: 1 }
        );
        drop((permits, other));
        assert!(admission.try_admit(ONE, HERE, &settings).unwrap().is_ok());
        assert!(admission.clients.lock()[&ONE].per_address.is_empty());
    }

    #[test]
    fn a_process_without_room_refuses_everybody() {
        let admission = Admission::with_process_max(0);
        let error = admission.try_admit(ONE, HERE, &settings(9, 9)).unwrap().unwrap_err();
        assert_eq!(error, ConnectionLimitError::Process { max: 0 });
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_node_lets_the_next_one_in_when_one_leaves_or_the_setting_grows() {
        let admission = Admission::with_process_max(usize::MAX);
        let permit = admission.try_admit(ONE, HERE, &settings(1, 9)).unwrap().unwrap();
        let full = admission.admit(ONE, HERE, || settings(1, 9));
        let waited = tokio::time::timeout(10 * limits::ADMISSION_RECHECK, full).await;
        assert!(waited.is_err());
        drop(admission.admit(ONE, HERE, || settings(2, 9)).await.unwrap());
        let freed = async { drop(permit) };
        let wait = || {
            tokio::time::timeout(
                10 * limits::ADMISSION_RECHECK,
                admission.admit(ONE, HERE, || settings(1, 9)),
            )
        };
        let (one, other, ()) = tokio::join!(wait(), wait(), freed);
        assert!(one.is_ok() != other.is_ok(), "one place for two");
    }
}
