"""A recording on an in-process cluster, which heals the cluster before the final reads."""

from .._cluster.base import runtime_of
from .._waiting.blocking import wait_for
from .connection import Connection
from .recording import Recording
from .responses import TopicInfo
lazy from .._cluster.mixin import ClusterBase

UNKNOWN_TOPIC = 3


class ClusterRecording(Recording):
    """The result of ``Cluster.history``: a :class:`Recording` that heals the cluster when its block ends."""

    def __init__(self, cluster: ClusterBase, topic: str, *, partitions: int, writers: int, seed: int) -> None:
        """For internal use; call ``Cluster.history``. Creates the topic if it does not exist."""
        self._cluster = cluster
        super().__init__(
            {node.id: node.bootstrap_servers for node in cluster.nodes},
            topic,
            pinned={node.id: node.pinned_bootstrap_servers for node in cluster.nodes},
            partitions=self._ensure_topic(cluster, topic, partitions),
            writers=writers,
            seed=seed,
        )

    def __enter__(self) -> ClusterRecording:
        self.start()
        return self

    def start(self) -> None:
        """Starts all clients. From now on, faults that are injected into the cluster are recorded too."""
        runtime_of(self._cluster).fault_listeners.add(self._record_fault)
        super().start()

    def finish(self) -> None:
        """Heals the cluster, waits for requests in flight, and reads every replica to its end."""
        try:
            self.heal()
            super().finish()
        finally:
            runtime_of(self._cluster).fault_listeners.discard(self._record_fault)

    def abandon(self) -> None:
        """Stops the clients without waiting for requests in flight."""
        runtime_of(self._cluster).fault_listeners.discard(self._record_fault)
        super().abandon()

    def heal(self) -> None:
        """Calls ``Cluster.heal``: thaws frozen nodes, restores the links and restarts stopped nodes."""
        with self.fault("every fault ends"):
            self._cluster.heal()

    def _record_fault(self, description: str) -> None:
        with self.fault(description):
            pass

    @staticmethod
    def _ensure_topic(cluster: ClusterBase, topic: str, partitions: int) -> int:
        running = next(node for node in cluster.nodes if node.is_running)
        topics: list[TopicInfo] = []

        def has_metadata() -> bool:
            with Connection(running.bootstrap_servers) as connection:
                topics[:] = connection.metadata([topic]).topics
            return topics[0].error_code in (0, UNKNOWN_TOPIC)

        wait_for(has_metadata)
        if topics[0].error_code == 0:
            return len(topics[0].partitions)
        runtime_of(cluster).running_engine().create_topic(topic, partitions, None, {})
        return partitions
