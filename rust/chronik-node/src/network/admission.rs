//! Limits client connections per IP address, per node and per process, so that a flood of connections leaves
//! enough file descriptors for peer connections and log files.
//!
//! A connection over the per-address or per-process limit is rejected, and so is one that lacks memory. At the per-node limit
//! (`max.connections`), a new connection waits until another one closes.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use chronik_metadata::ConnectionSettings;
use chronik_replica::MemoryBudget;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::limits;
use crate::system::descriptors;

/// The number of open client connections over all nodes in this process. It is global because the descriptor
/// limit applies to the process.
static PROCESS_CONNECTIONS: AtomicUsize = AtomicUsize::new(0);

/// Where a node's clients run, which determines whether they share its descriptor limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientLocation {
    /// The clients run in other processes, as with a standalone server.
    OtherProcesses,
    /// Most clients run in this process, as with an embedded cluster.
    ThisProcess,
}

/// Counts and limits the client connections of nodes that were started together in one process.
#[derive(Debug)]
pub(crate) struct ConnectionLimiter {
    process_max: usize,
    /// Set if log files may use the descriptors that connections leave unused.
    log_descriptors: Option<LogDescriptors>,
    clients: Mutex<HashMap<NodeId, NodeConnectionCounts>>,
    /// Notified when a connection closes.
    freed: Notify,
}

/// The descriptors for log files. A written file is synced before it is closed, so a node with fewer descriptors than
/// active partitions gains nothing from its journal.
#[derive(Debug, Clone, Copy)]
struct LogDescriptors {
    reserved: usize,
    shared_with_connections: usize,
}

#[derive(Debug, Default)]
struct NodeConnectionCounts {
    open: usize,
    per_address: HashMap<IpAddr, usize>,
}

/// The limit that caused a connection to be rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConnectionLimitError {
    /// The process has reached its connection limit.
    #[error("this process has reached its limit of {max} connections")]
    Process { max: usize },
    #[error(
        "{open} connections are open, and more do not fit into memory; set --memory-limit above {limit_mib}MiB, \
         with at least {} KiB for each connection",
        limits::CONNECTION_LIMIT_BYTES >> 10
    )]
    Memory { open: usize, limit_mib: usize },
    /// The client's IP address has reached its limit on this node.
    #[error("this address has reached its limit of {max} connections (max.connections.per.ip)")]
    Address { max: usize },
}

/// The permission to keep one connection open. The connection counts toward the limits until the permit is
/// dropped.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    node: NodeId,
    address: IpAddr,
}

/// Returns the maximum number of connections to the Schema Registry under the current descriptor limit.
pub(crate) fn registry_connections_max() -> usize {
    let descriptors = usize::try_from(descriptors::current_limit()).unwrap_or(usize::MAX);
    (descriptors / limits::REGISTRY_DESCRIPTORS_DIVISOR).clamp(1, limits::REGISTRY_CONNECTIONS_MAX)
}

impl ConnectionLimiter {
    /// Raises the process's descriptor limit and derives the connection limit from it.
    ///
    /// A share of the descriptors is reserved for log files and for the Schema Registry's connections, if there
    /// are any. If the clients run in this process, each connection uses two descriptors, so the connection limit
    /// is halved.
    pub(crate) fn new(
        clients: ClientLocation,
        has_log_files: bool,
        has_registry: bool,
    ) -> Arc<ConnectionLimiter> {
        let descriptors = descriptors::raise_limit(match clients {
            ClientLocation::OtherProcesses => u64::MAX,
            ClientLocation::ThisProcess => descriptors::SELECT_DESCRIPTORS_MAX,
        });
        let descriptors = usize::try_from(descriptors).unwrap_or(usize::MAX);
        let log_descriptors = if has_log_files { descriptors / limits::LOG_DESCRIPTORS_DIVISOR } else { 0 };
        if has_log_files {
            chronik_log::disk::limit_open_files(log_descriptors);
        }
        let registry_descriptors = if has_registry { registry_connections_max() } else { 0 };
        let spare =
            descriptors.saturating_sub(log_descriptors + registry_descriptors + limits::DESCRIPTORS_RESERVED);
        let spare = if clients == ClientLocation::ThisProcess { spare / 2 } else { spare };
        let shared_with_connections = spare.saturating_sub(limits::DESCRIPTORS_NOT_SHARED);
        let log_descriptors = (has_log_files && clients == ClientLocation::OtherProcesses)
            .then_some(LogDescriptors { reserved: log_descriptors, shared_with_connections });
        let limiter = ConnectionLimiter::with_limits(limits::CONNECTIONS_MAX.min(spare), log_descriptors);
        limiter.update_log_file_limit();
        limiter
    }

    fn with_limits(process_max: usize, log_descriptors: Option<LogDescriptors>) -> Arc<ConnectionLimiter> {
        Arc::new(ConnectionLimiter {
            process_max,
            log_descriptors,
            clients: Mutex::default(),
            freed: Notify::new(),
        })
    }

    /// Checks that the node has the memory for the connections that it has admitted.
    pub(crate) fn check_memory(
        &self,
        node: NodeId,
        memory: &MemoryBudget,
    ) -> Result<(), ConnectionLimitError> {
        let admitted = self.clients.lock().get(&node).map_or(0, |clients| clients.open);
        let max =
            if memory.is_squeezed() { 0 } else { memory.limit_bytes() / limits::CONNECTION_LIMIT_BYTES };
        if admitted <= max.max(limits::CONNECTIONS_GUARANTEED) {
            return Ok(());
        }
        Err(ConnectionLimitError::Memory { open: admitted - 1, limit_mib: memory.limit_bytes() >> 20 })
    }

    fn update_log_file_limit(&self) {
        if let Some(LogDescriptors { reserved, shared_with_connections }) = self.log_descriptors {
            let unused = shared_with_connections.saturating_sub(PROCESS_CONNECTIONS.load(Ordering::Relaxed));
            chronik_log::disk::limit_open_files(reserved + unused);
        }
    }

    /// Returns a permit for a connection from `address`. While the node is at `max.connections`, waits until
    /// a connection closes or the setting is raised, and repeatedly calls `on_wait` with the setting.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        node: NodeId,
        address: IpAddr,
        settings: impl Fn() -> ConnectionSettings,
        on_wait: impl Fn(usize),
    ) -> Result<ConnectionPermit, ConnectionLimitError> {
        loop {
            let (freed, settings) = (self.freed.notified(), settings());
            if let Some(permit) = self.try_admit(node, address, &settings) {
                self.update_log_file_limit();
                return permit;
            }
            on_wait(settings.max_connections);
            let _ = tokio::time::timeout(limits::ADMISSION_RECHECK_INTERVAL, freed).await;
        }
    }

    /// Returns a permit or the limit that rejects the connection, without waiting. Returns `None` if the node
    /// is at `max.connections`.
    fn try_admit(
        self: &Arc<Self>,
        node: NodeId,
        address: IpAddr,
        settings: &ConnectionSettings,
    ) -> Option<Result<ConnectionPermit, ConnectionLimitError>> {
        let mut clients = self.clients.lock();
        let clients = clients.entry(node).or_default();
        if clients.open >= settings.max_connections {
            return None;
        }
        let address_count = clients.per_address.get(&address).copied().unwrap_or(0);
        let max = settings.max_connections_from(address);
        if address_count >= max {
            return Some(Err(ConnectionLimitError::Address { max }));
        }
        if PROCESS_CONNECTIONS.fetch_add(1, Ordering::Relaxed) >= self.process_max {
            PROCESS_CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
            return Some(Err(ConnectionLimitError::Process { max: self.process_max }));
        }
        clients.open += 1;
        clients.per_address.insert(address, address_count + 1);
        Some(Ok(ConnectionPermit { limiter: Arc::clone(self), node, address }))
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        PROCESS_CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
        if let Some(clients) = self.limiter.clients.lock().get_mut(&self.node) {
            clients.open -= 1;
            if let Some(open) = clients.per_address.get_mut(&self.address) {
                *open -= 1;
                if *open == 0 {
                    clients.per_address.remove(&self.address);
                }
            }
        }
        self.limiter.update_log_file_limit();
        self.limiter.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::net::Ipv4Addr;

    const CLIENT_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));
    const OVERRIDDEN_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    const NODE_1: NodeId = NodeId(1);
    const NODE_2: NodeId = NodeId(2);

    fn settings(max_connections: usize, max_connections_per_ip: usize) -> ConnectionSettings {
        let per_ip_overrides = BTreeMap::from([(OVERRIDDEN_IP.to_string(), 1)]);
        ConnectionSettings {
            max_connections,
            max_connections_per_ip,
            per_ip_overrides,
            idle_max_ms: None,
            request_bytes_max: 0,
        }
    }

    #[test]
    fn per_ip_limit_applies_per_node_and_is_released_on_drop() {
        let limiter = ConnectionLimiter::with_limits(usize::MAX, None);
        let settings = settings(usize::MAX, 3);
        let permits: Vec<ConnectionPermit> =
            (0..3).map(|_| limiter.try_admit(NODE_1, CLIENT_IP, &settings).unwrap().unwrap()).collect();
        assert_eq!(
            limiter.try_admit(NODE_1, CLIENT_IP, &settings).unwrap().unwrap_err(),
            ConnectionLimitError::Address { max: 3 }
        );
        assert!(limiter.try_admit(NODE_2, CLIENT_IP, &settings).unwrap().is_ok());
        let other = limiter.try_admit(NODE_1, OVERRIDDEN_IP, &settings).unwrap().unwrap();
        assert_eq!(
            limiter.try_admit(NODE_1, OVERRIDDEN_IP, &settings).unwrap().unwrap_err(),
            ConnectionLimitError::Address { max: 1 }
        );
        drop((permits, other));
        assert!(limiter.try_admit(NODE_1, CLIENT_IP, &settings).unwrap().is_ok());
        assert!(limiter.clients.lock()[&NODE_1].per_address.is_empty());
    }

    #[test]
    fn connection_is_rejected_at_the_process_limit() {
        let limiter = ConnectionLimiter::with_limits(0, None);
        let error = limiter.try_admit(NODE_1, CLIENT_IP, &settings(9, 9)).unwrap().unwrap_err();
        assert_eq!(error, ConnectionLimitError::Process { max: 0 });
    }

    #[tokio::test(start_paused = true)]
    async fn full_node_admits_client_after_disconnect_or_limit_increase() {
        let limiter = ConnectionLimiter::with_limits(usize::MAX, None);
        let permit = limiter.try_admit(NODE_1, CLIENT_IP, &settings(1, 9)).unwrap().unwrap();
        let full = limiter.admit(NODE_1, CLIENT_IP, || settings(1, 9), drop);
        let waited = tokio::time::timeout(10 * limits::ADMISSION_RECHECK_INTERVAL, full).await;
        assert!(waited.is_err());
        drop(limiter.admit(NODE_1, CLIENT_IP, || settings(2, 9), drop).await.unwrap());
        let freed = async { drop(permit) };
        let wait = || {
            tokio::time::timeout(
                10 * limits::ADMISSION_RECHECK_INTERVAL,
                limiter.admit(NODE_1, CLIENT_IP, || settings(1, 9), drop),
            )
        };
        let (first, second, ()) = tokio::join!(wait(), wait(), freed);
        assert!(first.is_ok() != second.is_ok(), "exactly one of the two waiting clients is admitted");
    }
}
