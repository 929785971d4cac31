//! Raises the cluster level.
//!
//! The cluster level selects the metadata commands, peer messages and file formats that nodes may write. An
//! upgraded node keeps writing the formats of the current level, so two releases can run together and an
//! upgrade can be rolled back. The level never decreases.
//!
//! A node *holds* the level until it has seen every node support the next one for `chronik.level.rise.delay.ms`, and
//! reports that in its heartbeats. The level rises when no node holds it, or when an operator requests the rise.
//!
//! It is not enough that every node advertises support for the new level. A node can be downgraded at any
//! time after it has done so. Each disk therefore stores two levels (`chronik_log::StoredLevels`): the *required*
//! level, which a binary must support to open the disk or to connect to its node, and the *active* level, whose
//! formats the node writes. They are raised in three steps:
//!
//! 1. The node that begins the rise checks that every node is running and supports the level. It then
//!    stores the level as required. Its heartbeats carry the stored levels to the other nodes, which store
//!    them too.
//! 2. A node that sees the level required on every node stores it as active, and begins to write the new
//!    formats. Heartbeats spread this as well.
//! 3. Every node whose active level is above the level in the metadata proposes `RaiseLevel` (see
//!    `registration`).
//!
//! For example, node 1 begins to raise a three-node cluster to level 9, and node 3 crashes just after the
//! check. Nodes 1 and 2 now require level 9 but keep writing level 8, because the disk of node 3 could still
//! be opened by an older release. When node 3 returns with the new release, it stores the required level from
//! a heartbeat, and steps 2 and 3 follow. These steps depend only on durable state, so they complete after
//! any crash without a new request.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_log::{LogError, StoredLevels};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId};

use super::Cluster;
use crate::limits;
use crate::state::internal_rpc::level_report::LevelReport;

/// The levels of one node, as known to this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NodeLevel {
    node: NodeId,
    /// The node's last report, or `None` if the node is not reachable.
    report: Option<LevelReport>,
}

/// Why the cluster level was not raised.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RaiseError {
    /// The requested level is below the current one.
    #[error(
        "The cluster is at level {current} and cannot be downgraded to level {requested}, because its nodes may \
         have written data that the lower level cannot represent."
    )]
    Downgrade {
        /// The requested level.
        requested: Level,
        /// The level that this node requires.
        current: Level,
    },
    /// Some nodes do not support the level, or cannot confirm that they do.
    #[error(
        "Not every node supports level {level}: {}. Upgrade, start or remove these nodes first.",
        .obstacles.join("; ")
    )]
    Unsupported {
        /// The requested level.
        level: Level,
        /// The reason for each such node.
        obstacles: Vec<String>,
    },
    /// This node has not caught up with the metadata, so it does not know the current set of nodes.
    #[error("Node {0} has not caught up with the cluster metadata. Retry when it is ready.")]
    NotReady(NodeId),
    /// This node could not store the level.
    #[error("Cannot store the cluster level: {0}.")]
    Storage(String),
    /// This node has stored the level as required, but the remaining steps did not complete before the
    /// deadline.
    #[error(
        "The rise to level {0} has begun, but did not complete in time. It completes when every node is running \
         a release that supports the level; check them with `chronik-server level`."
    )]
    TimedOut(Level),
}

impl Cluster {
    /// Returns the levels of all nodes, including this one, sorted by node id.
    fn node_levels(&self) -> Vec<NodeLevel> {
        let own = self.membership.level_report();
        let mut nodes = vec![NodeLevel { node: self.config.node, report: Some(own) }];
        for node in self.peers() {
            let report = self.view.with(|view| view.level_report(node).filter(|_| view.is_alive(node)));
            nodes.push(NodeLevel { node, report });
        }
        nodes.sort_unstable_by_key(|level| level.node);
        nodes
    }

    /// Returns the highest level that all nodes support, or `None` while any node is unreachable.
    fn max_common_level(&self) -> Option<Level> {
        self.node_levels().iter().map(|node| node.report.map(|report| report.support.max)).min().flatten()
    }

    /// Handles the level report in a peer's heartbeat, and adopts the peer's stored levels if they are
    /// higher.
    pub(crate) fn on_level_report(&self, from: NodeId, report: LevelReport, holds_level: bool) {
        self.view.with(|view| view.on_level_report(from, report, holds_level));
        let own = self.membership.level_report();
        // Raising the level is irreversible, so a misconfigured node of another cluster must not trigger it.
        if own.origin != DirectoryId(0) && report.origin == own.origin {
            self.store_levels_or_log(report.stored);
            self.activate_required_level();
        }
    }

    /// Continues a level change that is in progress. Runs every heartbeat interval.
    pub(super) fn drive_level_change(&self) {
        self.store_levels_or_log(StoredLevels::at(self.metadata.image().level));
        self.activate_required_level();
    }

    /// Begins the rise to this release's level (step 1) as soon as no node holds the current one.
    pub(crate) async fn raise_level_when_due(self: Rc<Self>) {
        if self.membership.startup.await_registration().await.is_none() {
            return;
        }
        let (level, mut supported_since_ms) = (self.config.max_level, None);
        let is_held_by_peer = || self.peers().any(|peer| self.view.with(|view| view.holds_level(peer)));
        while self.membership.levels().required < level {
            let (now_ms, delay_ms) = (self.runtime.now_ms(), self.level_rise_delay_ms());
            if !self.membership.has_caught_up() || self.max_common_level() < Some(level) {
                supported_since_ms = None;
            } else if supported_since_ms.is_none() {
                supported_since_ms = Some(now_ms);
                self.log_support(level, delay_ms);
            }
            let is_due = supported_since_ms
                .zip(delay_ms)
                .is_some_and(|(since_ms, delay_ms)| now_ms - since_ms >= delay_ms);
            self.membership.set_rise_due(is_due);
            // The check waits for new heartbeats, in which a restarted node can hold the level again.
            if is_due
                && !is_held_by_peer()
                && self.check_all_nodes_support(level, u64::MAX).await.is_ok()
                && !is_held_by_peer()
            {
                self.store_levels_or_log(StoredLevels { required: level, ..self.membership.levels() });
                self.activate_required_level();
            }
            self.runtime.sleep_until(now_ms + limits::LEVEL_RISE_POLL_MS).await;
        }
    }

    /// Returns `None` if only an operator may raise the level. By default, a single node does not wait.
    fn level_rise_delay_ms(&self) -> Option<u64> {
        match self.config.level_rise_delay_ms() {
            Some(delay_ms) => u64::try_from(delay_ms).ok(),
            None if self.peers().next().is_none() => Some(0),
            None => Some(limits::LEVEL_RISE_DELAY_MS),
        }
    }

    fn log_support(&self, level: Level, delay_ms: Option<u64>) {
        let next = match delay_ms {
            Some(delay_ms) => {
                format!("this node allows the rise, which ends the rollback, in {} s", delay_ms / 1_000)
            }
            None => "when you no longer need to roll back, run `chronik-server level --raise`".to_owned(),
        };
        tracing::info!(node = self.config.node.0, "all nodes support level {level}; {next}");
    }

    /// Activates the required level once every node has stored it (step 2). The last report of an unreachable
    /// node still counts, because the required level of a disk never decreases.
    fn activate_required_level(&self) {
        let StoredLevels { required, active } = self.membership.levels();
        if required == active || !self.membership.has_caught_up() {
            return;
        }
        let has_stored = |node| {
            let report = self.view.with(|view| view.level_report(node));
            report.is_some_and(|report| report.stored.required >= required)
        };
        if self.peers().all(has_stored) || is_injected(Mutant::LevelActiveBeforeAllRequireIt) {
            self.store_levels_or_log(StoredLevels::at(required));
        }
    }

    /// Stores `levels` and logs a failure instead of returning it. The next heartbeat causes a retry.
    fn store_levels_or_log(&self, levels: StoredLevels) {
        if let Err(error) = self.store_levels(levels)
            && !self.has_logged_level_store_error.replace(true)
        {
            tracing::error!(node = self.config.node.0, %error, "cannot store the cluster level; retrying");
        }
    }

    fn store_levels(&self, levels: StoredLevels) -> Result<(), LogError> {
        self.membership.with_bootstrap(|bootstrap| bootstrap.raise_levels(levels))?;
        if self.membership.publish_levels() {
            let node = self.config.node.0;
            let StoredLevels { required, active } = self.membership.levels();
            if required == active {
                tracing::info!(node, "this node now runs at cluster level {active}");
            } else {
                tracing::info!(
                    node,
                    "raising the cluster level to {required}; waiting for all nodes to store it"
                );
            }
            self.send_heartbeats();
        }
        Ok(())
    }

    /// Stores `level` as required (step 1) and waits for the other steps to complete. With `validate_only`,
    /// it only runs the checks.
    pub(crate) async fn raise_level(
        &self,
        level: Level,
        validate_only: bool,
        deadline_ms: u64,
    ) -> Result<(), RaiseError> {
        if !self.membership.has_caught_up() {
            return Err(RaiseError::NotReady(self.config.node));
        }
        let current = self.membership.levels().required;
        if level < current {
            return Err(RaiseError::Downgrade { requested: level, current });
        }
        if level > self.metadata.image().level {
            self.check_all_nodes_support(level, deadline_ms).await?;
        }
        if validate_only {
            return Ok(());
        }
        let required = StoredLevels { required: level, ..self.membership.levels() };
        self.store_levels(required).map_err(|error| RaiseError::Storage(error.to_string()))?;
        self.activate_required_level();
        let is_active = |node: &NodeLevel| node.report.is_none_or(|report| report.stored.active >= level);
        let is_complete = || self.metadata.image().level >= level && self.node_levels().iter().all(is_active);
        if self.poll_until(deadline_ms, is_complete).await {
            Ok(())
        } else {
            Err(RaiseError::TimedOut(level))
        }
    }

    /// Checks that every node supports `level`. Each peer must send a new heartbeat first, because a node
    /// that stopped a moment ago may be in the middle of a downgrade.
    async fn check_all_nodes_support(&self, level: Level, deadline_ms: u64) -> Result<(), RaiseError> {
        let report_count = |node| self.view.with(|view| view.level_report_count(node));
        let initial_counts: BTreeMap<NodeId, u64> =
            self.peers().map(|node| (node, report_count(node))).collect();
        let has_reported =
            |node| initial_counts.get(&node).is_none_or(|initial| report_count(node) > *initial);
        let until_ms = deadline_ms.min(self.runtime.now_ms() + self.config.peer_timeout_ms);
        self.poll_until(until_ms, || self.peers().all(has_reported)).await;
        let obstacle = |NodeLevel { node, report }| match report.filter(|_| has_reported(node)) {
            None => Some(format!("node {node} is not reachable")),
            Some(LevelReport { support, .. }) => {
                (!support.includes(level)).then(|| format!("node {node} runs {support}"))
            }
        };
        let obstacles: Vec<String> = self.node_levels().into_iter().filter_map(obstacle).collect();
        if obstacles.is_empty() { Ok(()) } else { Err(RaiseError::Unsupported { level, obstacles }) }
    }

    /// Waits until `condition` holds, and returns false if the deadline passes first. It polls because level
    /// changes are too rare to justify a notification on every heartbeat.
    async fn poll_until(&self, deadline_ms: u64, condition: impl Fn() -> bool) -> bool {
        while !condition() {
            let now_ms = self.runtime.now_ms();
            if now_ms >= deadline_ms {
                return false;
            }
            self.runtime.sleep_until(deadline_ms.min(now_ms + limits::LEVEL_POLL_MS)).await;
        }
        true
    }
}
