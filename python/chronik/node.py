"""A node of a cluster: its addresses, faults and counters."""

from typing import Any, NamedTuple, get_args

from ._cluster import faults, options
from ._cluster.base import RuntimeHandle
from ._cluster.fault_table import Entry, Part
from ._cluster.faults import Kind
from ._cluster.option_types import ClientCertificate, ClientLibrary, SaslMechanism, Unsynced
from ._cluster.runtime import Runtime, require_schema_registry
from ._common.durations import Duration, duration
from .fault import Fault
lazy from ._chronik import NodeInfo

UNSYNCED = get_args(Unsynced)
SYNC_DELAY_SECONDS_MIN = 0.001
SYNC_DELAY_SECONDS_MAX = 600.0


class LogLine(NamedTuple):
    """A line of a node's log, as returned by :meth:`Node.logs`.

    Attributes:
        at_ms: When the line was logged, in milliseconds since the Unix epoch.
        level: ``"ERROR"``, ``"WARN"``, ``"INFO"``, ``"DEBUG"`` or ``"TRACE"``.
        target: The module that logged the line.
        text: The message.
    """

    at_ms: int
    level: str
    target: str
    text: str

    def __str__(self) -> str:
        return f"{self.level} {self.target}: {self.text}"


class Node(RuntimeHandle):
    """A broker of a cluster, as returned by ``cluster.node(id)``, ``cluster.leader(topic)`` or ``cluster.nodes``.

    Two objects are equal if they refer to the same node of the same cluster.

    Example:
        with cluster.leader("orders").kill():
            cluster.produce("orders", "acknowledged by the next leader")
    """

    def __init__(self, runtime: Runtime, info: NodeInfo) -> None:
        """For internal use; get nodes from the cluster."""
        self._runtime = runtime
        self._id = info.id
        self._rack = info.rack
        self._host = info.host
        self._port = info.port
        self._pinned_port = info.pinned_port
        self._schema_registry_url = info.schema_registry_url

    @property
    def id(self) -> int:
        """The node ID, as it appears in Metadata responses."""
        return self._id

    @property
    def rack(self) -> str:
        """The node's rack. The leader redirects a consumer with this ``client.rack`` to the node while it keeps up.

        Alternative:
            To read at this node, prefer :attr:`pinned_bootstrap_servers`. Use the rack to test the redirection.
        """
        return self._rack

    @property
    def host(self) -> str:
        """The host that the node listens on and advertises."""
        return self._host

    @property
    def port(self) -> int:
        """The Kafka port, which stays the same across restarts."""
        return self._port

    @property
    def bootstrap_servers(self) -> str:
        """The node's address, ``host:port``. A consumer that bootstraps from it still reads from the leader."""
        return f"{self._host}:{self._port}"

    @property
    def pinned_bootstrap_servers(self) -> str:
        """A second address. Its clients read from this node, which forwards reads of the partitions that it lacks."""
        return f"{self._host}:{self._pinned_port}"

    @property
    def schema_registry_url(self) -> str:
        """The URL at which only this node serves the Schema Registry. It stays the same across restarts.

        Raises:
            ClusterStateError: The cluster was created without ``schema_registry=``.
        """
        return require_schema_registry(self._schema_registry_url)

    @property
    def is_running(self) -> bool:
        """Whether the node is running. A frozen node counts as running."""
        engine = self._runtime.engine
        return engine is not None and engine.node(self._id).is_running

    @property
    def has_vote(self) -> bool:
        """Whether the node is running and counts toward quorums. False from :meth:`wipe` until :meth:`readmit`."""
        engine = self._runtime.engine
        return engine is not None and engine.node(self._id).has_vote

    def client_config(
        self,
        user: str | None = None,
        client: ClientLibrary | None = None,
        *,
        mechanism: SaslMechanism = "SCRAM-SHA-256",
        certificate: ClientCertificate = "valid",
        token: str | None = None,
        check_revocation: bool = False,
    ) -> dict[str, Any]:
        """Builds the settings with which a client connects to :attr:`pinned_bootstrap_servers`.

        Alternative:
            Prefer :attr:`pinned_bootstrap_servers`. Use this method if the cluster requires TLS or authentication.

        Args:
            user: The user to authenticate as. All arguments are those of :meth:`Cluster.client_config`.
            client: The library whose setting names to use. The default is ``"confluent-kafka"``.
            mechanism: The SASL mechanism.
            certificate: The kind of client certificate.
            token: A fixed token for ``mechanism="OAUTHBEARER"``.
            check_revocation: Whether the client rejects a revoked certificate.

        Returns:
            The result of :meth:`Cluster.client_config`, with the pinned address as the only bootstrap server.

        Example:
            consumer = KafkaConsumer("orders", **cluster.followers("orders")[0].client_config(client="kafka-python"))
        """
        self._runtime.running_engine()
        settings: dict[str, Any] = self._runtime.owner.client_config(
            user, client, mechanism=mechanism, certificate=certificate, token=token, check_revocation=check_revocation
        )
        name = "bootstrap.servers" if "bootstrap.servers" in settings else "bootstrap_servers"
        return settings | {name: self.pinned_bootstrap_servers}

    def stop(self) -> Fault:
        """Shuts the node down in an orderly way, as ``chronik-server`` does on SIGTERM.

        The node first transfers its leaderships to other replicas, so that clients do not wait for an election, and
        then closes its connections.

        Returns:
            The fault. When it ends, the node runs again.

        Raises:
            ClusterStateError: The node is not running, or is frozen.

        Example:
            for node in cluster.nodes:  # a rolling restart
                with node.stop():
                    cluster.produce("orders", "written without this node")
        """
        with self._runtime.inject_fault(f"orderly stop of node {self._id}", self._id) as engine:
            engine.stop_node(self._id)
        return self._record("orderly stop", Kind.STOP)

    def kill(self) -> Fault:
        """Stops the node immediately, like ``kill -9``. Writes that are already in the OS page cache survive.

        Returns:
            The fault. When it ends, the node runs again.

        Raises:
            ClusterStateError: The node is not running.

        Example:
            cluster.leader("orders").kill()
        """
        with self._runtime.inject_fault(f"kill of node {self._id}", self._id) as engine:
            engine.kill(self._id)
        return self._record("kill", Kind.STOP)

    def crash(self, unsynced: Unsynced = "drop") -> Fault:
        """Stops the node as a power failure would.

        In a cluster with ``data_dir``, this is the same as :meth:`kill`: the files keep all writes.

        Args:
            unsynced: What happens to writes that were not synced to disk: ``"drop"`` loses them, ``"torn"`` leaves them
                partly written, and ``"keep"`` keeps them.

        Returns:
            The fault. When it ends, the node runs again.

        Raises:
            ClusterStateError: The node is not running.

        Example:
            cluster.leader("orders").crash(unsynced="torn")
        """
        options.choice("unsynced", unsynced, UNSYNCED)
        with self._runtime.inject_fault(f"crash of node {self._id}, unsynced={unsynced}", self._id) as engine:
            engine.crash(self._id, unsynced)
        return self._record("crash", Kind.STOP)

    def wipe(self) -> Fault:
        """Simulates the loss of the node's disk, and stops the node if it is running.

        After :meth:`restart`, the node replicates and serves reads but does not vote until :meth:`readmit`. A
        three-node cluster therefore needs both other nodes for every acknowledgement and election. A node that was
        added with ``add_node`` or readmitted before receives no data until :meth:`readmit`, and its clients wait.

        Returns:
            The fault. Its end restarts and readmits the node.

        Example:
            node.wipe()
            node.restart()
            node.readmit()
        """
        with self._runtime.inject_fault(f"wipe of node {self._id}", self._id) as engine:
            engine.wipe(self._id)
        return self._record("wipe", Kind.STOP, Kind.VOTE)

    def readmit(self) -> None:
        """Makes a wiped and restarted node a voter again, as a new member of each of its Raft groups.

        Returns when the node has caught up, so that the cluster tolerates the next failure. A partition with fewer
        than three replicas has no majority without the lost disk. A :class:`ChronikWarning` names it, and it stays
        offline until an unclean election (``chronik cluster elect --unclean``) recovers it, with the records of its
        other replica if it has one.

        Alternative:
            Prefer the ``with`` block of the :class:`Fault`. Use this method to test the time between the restart and
            the readmission.

        Raises:
            ClusterStateError: The node is not running.
            ClusterTimeoutError: The node could not catch up, for example because a partition has no majority.

        Example:
            node.readmit()
            assert node.has_vote
        """
        faults.readmit(self._runtime, self._id)
        faults.forget(self._runtime, [Kind.VOTE], self._id)

    def restart(self) -> None:
        """Starts the node with the same addresses and the data on its disk, after a :meth:`stop` if it is running.

        Alternative:
            Prefer the ``with`` block of the :class:`Fault`. Use this method for a node that was stopped in a snapshot,
            or to run a wiped node before :meth:`readmit`.

        Raises:
            ClusterStateError: The node is frozen.

        Example:
            node.kill()
            node.restart()
        """
        if self.is_running:
            self.stop()
        faults.restart(self._runtime, self._id)
        faults.forget(self._runtime, [Kind.STOP, Kind.FREEZE], self._id)

    def freeze(self) -> Fault:
        """Pauses the node, like SIGSTOP. Its connections stay open, but it sends no responses.

        Returns:
            The fault.

        Raises:
            ClusterStateError: The node is not running.

        Example:
            cluster.leader("orders").freeze()
        """
        faults.set_frozen(self._runtime, self._id, True)
        return self._record("freeze", Kind.FREEZE)

    def thaw(self) -> None:
        """Resumes a frozen node. Does nothing if the node is running and not frozen.

        Alternative:
            Prefer the ``with`` block of the :class:`Fault`.

        Raises:
            ClusterStateError: The node is not running.

        Example:
            node.freeze()
            node.thaw()
        """
        faults.set_frozen(self._runtime, self._id, False)
        faults.forget(self._runtime, [Kind.FREEZE], self._id)

    def slow_disk(self, seconds: Duration) -> Fault:
        """Makes every sync of the node's disk take longer. The fault outlasts a restart of the node.

        A write with ``acks=all`` waits until a majority has synced it, so slow down two of three nodes to delay it.

        Args:
            seconds: The additional time, from 1 ms to 10 minutes, in seconds or as a ``timedelta``.

        Returns:
            The fault.

        Raises:
            InvalidValueError: The time is out of range, or writes do not wait for syncs (``durability="os"``).

        Example:
            with cluster.node(1).slow_disk(0.3), cluster.node(2).slow_disk(0.3):
                cluster.produce("orders", "takes 300 ms")
        """
        checked = duration("seconds", seconds, SYNC_DELAY_SECONDS_MIN, SYNC_DELAY_SECONDS_MAX)
        description = f"slow disk of node {self._id}, {checked:.10g} s per sync"
        return self._inject(description, Kind.DISK, round(checked * 1e6))

    def stall_disk(self) -> Fault:
        """Keeps all syncs of the node's disk from returning. The fault outlasts a restart of the node.

        After ``chronik.disk.stall.timeout.ms``, 3 seconds by default, the node hands over its leaderships.

        Returns:
            The fault. When it ends, the pending syncs complete.

        Raises:
            InvalidValueError: Writes do not wait for syncs (``durability="os"``).

        Example:
            with cluster.leader("orders").stall_disk():
                cluster.produce("orders", "acknowledged by the next leader")
        """
        return self._inject(f"stalled disk of node {self._id}", Kind.DISK, "stalled")

    def stats(self) -> dict[str, int]:
        """Reads the node's counters, which a restart does not reset. These are the most useful in tests:

        - ``requests``: Kafka requests handled;
        - ``bytes_in``, ``bytes_out``: traffic from and to clients;
        - ``connections_accepted``, ``connections_open``: client connections in total and at present;
        - ``batches_appended``, ``records_appended``: data appended by Produce requests;
        - ``batches_deduplicated``: retried batches of idempotent producers that were not appended again;
        - ``fetches_served_as_leader``, ``fetches_served_as_follower``: partition reads served in each role;
        - ``fetches_forwarded``: partition reads on the pinned address that another node served;
        - ``read_gate_rounds``: exchanges with other nodes that confirm the end of the log for reads;
        - ``read_gate_waits``, ``read_gate_timeouts``: reads that waited for such a round, and that timed out;
        - ``elections_won``, ``leaderships_lost``, ``leader_transfers``: changes of leadership;
        - ``transaction_markers_written``: commit and abort markers.

        Returns:
            All counters by name, including others for replication, storage and coordinators.

        Example:
            assert cluster.followers("orders")[0].stats()["fetches_served_as_follower"] > 0
        """
        return self._runtime.node_stats(self._id)

    def logs(self) -> list[LogLine]:
        """Reads the node's most recent log lines. Also works after the cluster has stopped.

        Returns:
            The lines, oldest first.

        Example:
            assert not [line for line in node.logs() if line.level == "ERROR"]
        """
        lines = self._runtime.latest_engine().node_logs(self._id)
        return [LogLine(line.at_ms, line.level, line.target, line.text) for line in lines]

    def _inject(self, description: str, kind: Kind, setting: object) -> Fault:
        return Fault(self._runtime, faults.inject(self._runtime, description, kind, {(self._id,): setting}))

    def _record(self, name: str, *kinds: Kind) -> Fault:
        """Returns the handle of a fault that has just been injected into this node."""
        entry = Entry(f"{name} of node {self._id}", {Part(kind, (self._id,)): True for kind in kinds}, has_span=False)
        self._runtime.faults.add(entry)
        return Fault(self._runtime, entry)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Node):
            return NotImplemented
        return self._runtime is other._runtime and self._id == other._id

    def __hash__(self) -> int:
        return hash((id(self._runtime), self._id))

    def __repr__(self) -> str:
        pinned = f"pinned {self.pinned_bootstrap_servers}"
        return f"<chronik.Node {self._id} at {self.bootstrap_servers}, {pinned}, {self._rack}>"
