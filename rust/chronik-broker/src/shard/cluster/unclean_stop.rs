//! Suspends the votes of a node whose logs may have lost acknowledged entries when it stopped.
//!
//! That is so after an unclean stop with durability `os`, and after the replay of a corrupt journal. Together with a
//! lagging replica, such a replica could elect a leader that lacks those entries. `rollback_recovery` lets it vote
//! again. Kafka's KIP-966 distrusts a replica after an unclean shutdown for the same reason.

use std::sync::Arc;

use chronik_log::{LogError, unclean_stop};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{Host, SyncMode};

use crate::shard::data_directory::set_aside_unknown_topics;
use crate::state::hosts::Hosts;
use crate::state::node_state::NodeState;

/// Runs on shard 0 before the first replica is opened.
pub(crate) fn check_last_stop(node: &NodeState, hosts: &Hosts) -> Result<(), LogError> {
    let host = hosts.own_host().borrow();
    let (disk, sync) = (Arc::clone(host.disk()), host.config().sync);
    drop(host);
    if unclean_stop::detect(&*disk)? {
        set_aside_unknown_topics(&disk)?;
        if node.membership.knows_initial_members() && !is_injected(Mutant::UncleanStopIgnored) {
            tracing::warn!(
                node = node.config.node.0,
                "this node did not stop cleanly and may have lost its last writes; each replica votes again when it \
                 has caught up, or when all replicas of its partition are running"
            );
            node.membership.startup.set_stopped_uncleanly(true);
            hosts.run_on_all_shards(Host::suspend_votes);
        } else {
            unclean_stop::forget(&*disk)?;
        }
    }
    // A node must be able to start on a full disk.
    if sync == SyncMode::Never
        && let Err(error) = unclean_stop::begin_unsynced_writes(&*disk)
    {
        tracing::warn!(node = node.config.node.0, %error,
            "cannot create node/unsynced; the next start will not detect an unclean stop");
    }
    Ok(())
}
