//! Access to a replica that may be stopped, removed or replaced while it is scrubbed.

use chronik_replica::{Host, Replica};
use chronik_wire::types::PartitionKey;

use crate::state::hosts::Hosts;

/// Identifies a replica. Its directory distinguishes it from a later replica of the same partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ScrubbedReplica {
    pub(super) key: PartitionKey,
    pub(super) dir: String,
}

impl ScrubbedReplica {
    /// Returns the open replicas of all shards, with the sizes of their logs.
    pub(super) async fn list(hosts: &Hosts) -> Vec<(ScrubbedReplica, u64)> {
        let list_shard = |host: &mut Host| -> Vec<_> {
            let logs = host.partition_keys().filter_map(|key| Some((key, host.replica(key)?.log())));
            logs.map(|(key, log)| (ScrubbedReplica { key, dir: log.dir_name().to_owned() }, log.size_bytes()))
                .collect()
        };
        let mut replicas = Vec::new();
        for reply in hosts.query_all_shards(list_shard) {
            replicas.extend(reply.await.unwrap_or_default());
        }
        replicas
    }

    /// Returns the open replica of a partition.
    pub(super) async fn find(hosts: &Hosts, key: PartitionKey) -> Option<ScrubbedReplica> {
        let dir = hosts.run_on_host(key, move |host| Some(host.replica(key)?.log().dir_name().to_owned()));
        Some(ScrubbedReplica { key, dir: dir.await.ok()?? })
    }

    /// Runs `task` on the replica's host. Returns `None` if the replica is no longer running.
    pub(super) async fn on_host<R: Send + 'static>(
        &self,
        hosts: &Hosts,
        task: impl FnOnce(&mut Host, PartitionKey) -> R + Send + 'static,
    ) -> Option<R> {
        let ScrubbedReplica { key, dir } = self.clone();
        let reply = hosts.run_on_host(key, move |host| {
            let replica = host.replica(key)?;
            (replica.stop_reason().is_none() && replica.log().dir_name() == dir).then(|| task(host, key))
        });
        reply.await.ok()?
    }

    /// Like [`on_host`](Self::on_host), for a task that only reads the replica's state.
    pub(super) async fn query<R: Send + 'static>(
        &self,
        hosts: &Hosts,
        query: impl FnOnce(&Replica) -> R + Send + 'static,
    ) -> Option<R> {
        self.on_host(hosts, |host, key| host.replica(key).map(query)).await?
    }
}
