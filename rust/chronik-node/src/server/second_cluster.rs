//! Stops a node that has founded a second cluster on an empty disk, because its own disk was lost or not mounted.
//!
//! Such a node cannot know of its former cluster until a member of that cluster connects to it under its id. It then
//! stops, and records the reason in `node/second-cluster`, so that a supervisor's restart does not bring it back.
//!
//! A misconfigured or forgotten node must not be able to stop a healthy cluster in this way. The check therefore
//! applies only to a node that bootstrapped its cluster, and only while it is alone or has just bootstrapped. It
//! does not apply to a recovered node, whose former peers are expected to call.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use chronik_broker::NodeState;
use chronik_log::{Disk, DiskError, recovery_marker};
use chronik_wire::types::NodeId;
use tokio::sync::watch;

use crate::limits;
use crate::peers::tcp::ForeignPeerObserver;

const DIR: &str = "node";
const FILE: &str = "second-cluster";

/// Decides whether a connection from another cluster must stop this node.
pub(super) struct SecondClusterGuard {
    state: Arc<NodeState>,
    disk: Arc<dyn Disk>,
    /// When the node started, if its disk was empty then.
    founded_at: Option<Instant>,
    is_recovered: bool,
    stop_reason: watch::Sender<Option<String>>,
}

impl fmt::Debug for SecondClusterGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecondClusterGuard").finish_non_exhaustive()
    }
}

impl SecondClusterGuard {
    /// # Errors
    /// The reason why the node must not start.
    pub(super) fn open(
        state: Arc<NodeState>,
        disk: Arc<dyn Disk>,
        is_founding: bool,
    ) -> Result<Self, String> {
        let is_recovered = recovery_marker::is_finished(&*disk).map_err(|error| error.to_string())?;
        let (founded_at, stop_reason) = (is_founding.then(Instant::now), watch::Sender::new(None));
        Ok(SecondClusterGuard { state, disk, founded_at, is_recovered, stop_reason })
    }

    fn store(&self, evidence: &str) -> Result<(), DiskError> {
        let file = self.disk.create_or_replace(DIR, FILE)?;
        file.append(&[Bytes::from(format!("{evidence}\n"))])?;
        file.sync().and_then(|()| self.disk.sync_dir(DIR))
    }

    pub(super) fn stop_reason(&self) -> Option<String> {
        self.stop_reason.borrow().clone()
    }

    /// Waits until the node must stop, and returns the reason.
    pub(super) async fn wait(&self) -> String {
        let mut reason = self.stop_reason.subscribe();
        // The wait cannot fail, because `self` owns the sender.
        reason.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }
}

impl ForeignPeerObserver for SecondClusterGuard {
    fn on_foreign_peer(&self, peer: NodeId, address: &str) {
        let membership = &self.state.membership;
        let others = membership.other_nodes(&self.state.image());
        let is_alone = others.is_empty() && membership.has_caught_up();
        let is_new = self.founded_at.is_some_and(|at| at.elapsed() < limits::NEW_CLUSTER_AGE_MAX);
        let may_be_second = membership.is_initial_member() && !self.is_recovered && (is_alone || is_new);
        if !may_be_second || others.contains(&peer) || self.stop_reason().is_some() {
            return;
        }
        let evidence = format!("node {peer} at {address} knows it as a member of another cluster");
        if let Err(error) = self.store(&evidence) {
            tracing::warn!(%error, "cannot write {DIR}/{FILE}");
        }
        self.stop_reason.send_replace(Some(explain(&evidence)));
    }
}

/// Rejects a data directory on which the guard has stopped a node.
pub(super) fn check_marker(data_dir: &Path) -> Result<(), String> {
    if data_dir.join(DIR).join(FILE).exists() {
        return Err(explain(&format!("another cluster has connected to it (see {DIR}/{FILE})")));
    }
    Ok(())
}

fn explain(evidence: &str) -> String {
    format!(
        "the node founded a new cluster on an empty data directory, but {evidence}; mount its original disk, or start \
         it on an empty data directory with --join; to keep the new cluster instead, stop the other one and delete \
         {DIR}/{FILE} from the data directory"
    )
}
