"""A cluster of brokers that runs inside the current process."""

import contextlib
import os
import warnings
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Literal, Unpack
lazy import copy

from . import _chronik
from ._chronik import Snapshot
from ._cluster import faults, initial_schemas, initial_topics, options
from ._cluster.applications import Applications
from ._cluster.base import runtime_of
from ._cluster.client_faults import ClientFaults
from ._cluster.control import Control
from ._cluster.fault_table import Entry, Part
from ._cluster.faults import Kind
from ._cluster.initial_topics import PARTITIONS_MAX
from ._cluster.internal_client import WAIT_RESPONSE_SECONDS
from ._cluster.links import LinkFaults
from ._cluster.option_types import Durability, KafkaVersion, SecurityProtocol, Transport
from ._cluster.records import Records
from ._cluster.runtime import Runtime
from ._cluster.scope import Scopes
from ._cluster.security import Security
from ._cluster.topic_admin import TopicAdmin
from ._cluster.unknown_names import suggests_options
from ._common import hooks
from ._common.counts import format_count
from ._common.durations import Duration
from ._common.false_passes import warn_of_false_pass
from ._kafka.client.brokers import Brokers
from ._kafka.client.checkpoint import Checkpoint
from ._kafka.protocol.security import PROTOCOLS
from ._waiting.blocking import wait_for
from .acl import Acl, validate_acls
from .errors import ChronikError, ChronikWarning, ClusterStateError, InvalidTypeError, InvalidValueError
from .node import LogLine, Node
lazy from ._cluster import timeline
lazy from ._cluster.group_waits import create_commit_wait, create_members_wait
lazy from ._cluster.members import describe_running_consumers
lazy from ._schemas.registry import Registry

# Lazy, because that module imports this one, and asyncio.
lazy from .aio import AsyncCluster, wrap_cluster
lazy from .cluster_options import OpenOptions
lazy from .testing.cluster_recording import ClusterRecording
lazy from .testing.history import log_of

HISTORY_WRITERS_MAX = 64
_REPR_LEADERS_MAX = 8


class Cluster(Control, Records, Security, ClientFaults, LinkFaults, TopicAdmin, Applications):
    """A Kafka-compatible cluster that runs in the current process and listens on real TCP ports.

    Use it as a context manager, or call :meth:`start` and :meth:`stop`, and pass :attr:`bootstrap_servers` to any Kafka
    client. Except where noted, methods raise ``ClusterStateError`` if the cluster is not running, and
    ``InvalidValueError`` or ``InvalidTypeError`` for an invalid argument.

    Args:
        nodes: The number of nodes, from 1 to 64.
        topics: Topics to create at the start and after every :meth:`reset`: ``{"orders": 3}`` with partition counts, a
            list of names, or ``{"orders": {"partitions": 3, "config": {"cleanup.policy": "compact"}}}``.
        racks: One rack name per node. The default is ``rack-1``, ``rack-2`` and so on.
        ports: One port per node. By default, and for a port of 0, the operating system chooses.
        host: The address that the nodes listen on and advertise.
        data_dir: A directory for the data. By default the data is kept in memory. A simulated crash loses unsynced
            writes only in memory, not in a directory.
        durability: With ``"fsync"``, a replica acknowledges a record after it has synced it to disk.
            With ``"os"``, writing it to the OS page cache is enough.
        transport: How the nodes communicate with each other: ``"inproc"`` or ``"tcp"``.
        shards: The number of threads over which the partitions are distributed.
        config: Broker settings by their Kafka names, and chronik's own, such as ``{"num.partitions": 3,
            "chronik.read.consistency": "local"}``.
        kafka_version: An Apache Kafka release from ``"2.1"`` to ``"4.4"``. Clients are offered only the API versions
            and feature levels of that release. The default is the latest.
        clock: Always ``"real"``: the brokers use the system clock. To move their time forward, call :meth:`advance`.
        first_node_id: The ID of the first node. The other nodes get consecutive IDs.
        name: A name for the cluster in log lines.
        security: The security protocol of the listeners. Certificates are generated in memory, and
            :meth:`client_config` returns the matching client settings.
        users: SASL passwords by user name, such as ``{"alice": "secret"}``.
        acls: A list of :class:`chronik.Acl`, which enables authorization. By default everything is allowed; an empty
            list allows nothing.
        timeline: Whether to record events for :meth:`timeline`.
        http: ``True`` or a port number to serve the web UI, metrics and health checks at :attr:`http_url`.
        schema_registry: ``True`` or a port number to serve the Schema Registry at :attr:`schema_registry_url`.
        schemas: A file of ``chronik schemas export``, which is imported with its ids at the start and after every
            :meth:`reset`. It turns the Schema Registry on.

    Raises:
        InvalidValueError: An option has an invalid value.
        InvalidTypeError: An option is unknown or has the wrong type.

    Example:
        with chronik.Cluster(3, topics={"orders": 3}) as cluster:
            producer = KafkaProducer(bootstrap_servers=cluster.bootstrap_servers)
            cluster.leader("orders").kill()
            producer.send("orders", b"survives a failover").get(timeout=30)
            producer.close()
    """

    # The snapshot to start from, if the cluster was created by `open`.
    _initial_snapshot: Snapshot | None = None
    # Whether a `with` block has been entered since the last start. Only that block may stop the cluster.
    _is_entered = False

    @suggests_options
    def __init__(
        self,
        nodes: int = 3,
        *,
        topics: initial_topics.Topics | None = None,
        racks: Sequence[str] | None = None,
        ports: Sequence[int] | None = None,
        host: str = "127.0.0.1",
        data_dir: str | os.PathLike[str] | None = None,
        durability: Durability = "fsync",
        transport: Transport = "inproc",
        shards: int = 1,
        config: Mapping[str, options.ConfigValue] | None = None,
        kafka_version: KafkaVersion | None = None,
        clock: Literal["real"] = "real",
        first_node_id: int = 1,
        name: str | None = None,
        security: SecurityProtocol | None = None,
        users: Mapping[str, str] | None = None,
        acls: Sequence[Acl] | None = None,
        timeline: bool = True,
        http: bool | int = False,
        schema_registry: bool | int = False,
        schemas: str | os.PathLike[str] | None = None,
    ) -> None:
        """Validates the options without starting the cluster."""
        __tracebackhide__ = True  # pytest would show the passwords
        if security is not None:
            options.choice("security", security, PROTOCOLS)
        self._users = options.validate_users({} if users is None else users)
        if self._users and security in (None, "PLAINTEXT"):
            raise InvalidValueError("users requires a SASL listener; pass security='SASL_PLAINTEXT' or 'SASL_SSL'")
        checked = options.cluster_options(
            nodes=nodes,
            racks=racks,
            ports=ports,
            host=host,
            data_dir=data_dir,
            durability=durability,
            transport=transport,
            shards=shards,
            config_=config,
            kafka_version=kafka_version,
            clock=clock,
            first_node_id=first_node_id,
            name=name,
            security=security,
            users=self._users,
            acls=None if acls is None else validate_acls("acls", acls),
            timeline=timeline,
            http=http,
            schema_registry=True if schemas is not None and schema_registry is False else schema_registry,
        )
        topics_of_variables = initial_topics.take_from_variables(checked.config, checked.nodes)
        self._runtime = Runtime(checked)
        self._initial_topics = initial_topics.validate(topics) + topics_of_variables
        self._initial_schemas = initial_schemas.read(schemas)

    @classmethod
    def open(cls, path: str | os.PathLike[str], **options: Unpack[OpenOptions]) -> Cluster:
        """Creates a cluster from a snapshot file, without starting it. The file is never modified.

        The cluster has the nodes, racks and settings of the saved cluster. Security options and ``kafka_version`` are
        not saved. If it has ACLs, pass ``acls=[]`` to enforce them. The default retention is disabled, and nothing ages
        while the file is stored.

        Args:
            path: A file that ``Snapshot.save`` wrote.
            **options: The options of :class:`Cluster`, except ``nodes``, ``racks``, ``first_node_id`` and ``data_dir``.

        Returns:
            The cluster.

        Raises:
            InvalidValueError: The file is not a valid snapshot, or an option conflicts with it.
            SystemRefusedError: The file cannot be read.

        Example:
            with chronik.Cluster.open("orders.chronik") as cluster:
                print(cluster.leader("orders"))
        """
        __tracebackhide__ = True  # pytest would show the passwords
        for name in ("nodes", "racks", "first_node_id", "data_dir"):
            if name in options:
                raise InvalidValueError(f"{name}= cannot be used with a snapshot, which defines the nodes; omit it")
        file = _chronik.read_snapshot(path)
        cluster = cls(file.node_count, **options)
        cluster._initial_snapshot = file.snapshot
        return cluster

    # Lifecycle.

    def start(self) -> Cluster:
        """Starts all nodes, and waits until the metadata of every node lists all of them.

        The cluster runs until :meth:`stop` or the end of the process, even if nothing refers to it.

        Returns:
            The cluster itself. A ``with`` block on it stops the cluster at its end.

        Raises:
            ClusterStateError: The cluster is already running.
            InvalidValueError: A setting in ``config`` is unknown or invalid.
            AddressError: A port is in use.
            SystemRefusedError: The data directory cannot be used.

        Example:
            cluster = chronik.Cluster(1).start()
        """
        runtime = self._runtime
        runtime.adopt_after_fork()
        with runtime.lock:
            if runtime.engine is not None:
                raise ClusterStateError("the cluster is already running; call stop() first, or create another cluster")
            try:
                self._start()
            except BaseException:
                # Also covers Ctrl-C, which can arrive at any point, and warnings that a filter turns into errors.
                runtime.release_engine()
                raise
        return self

    def _start(self) -> None:
        self._nodes: dict[_chronik.NodeInfo, Node] = {}
        self._writers, self._is_entered, self._scopes.latest = {}, False, Checkpoint()
        self._open_transactions = {}
        setting_warnings = self._runtime.start(self._initial_snapshot, owner=self)
        initial_topics.create(self._initial_topics, self.create_topic)
        schema_warnings = initial_schemas.seed(self._initial_schemas, self._registry())
        self._runtime.begin_timeline()
        hooks.started.add(self)
        for callback in hooks.on_start:
            callback(self)
        for text in (*setting_warnings, *schema_warnings):
            warnings.warn(text, ChronikWarning, stacklevel=3)
        if not self._runtime.options.read_gate:
            text = f"{options.READ_GATE_SETTING}=off: reads may be stale or falsely empty; use it only to verify a test"
            warnings.warn(text, ChronikWarning, stacklevel=3)

    def stop(self) -> None:
        """Stops all nodes and releases their threads, ports and temporary files. Does nothing if already stopped.

        Raises:
            ForkError: The cluster is running and was started by the parent of this process.

        Example:
            cluster.stop()
        """
        self._runtime.stop()

    def as_async(self) -> AsyncCluster:
        """Returns the same cluster or scope with coroutines as methods, which do not block an event loop.

        The result belongs to no event loop, and works with asyncio, anyio and trio.

        Returns:
            The asynchronous view.

        Example:
            [bill] = await cluster.as_async().wait_for_records("bills")
        """
        return wrap_cluster(self)

    def __enter__(self) -> Cluster:
        try:
            if self._is_entered or not (self.is_running and self._runtime.is_in_own_process):
                self.start()
            self._is_entered = True
            return self
        except ClusterStateError:
            # An outer block is still using the cluster.
            raise
        except BaseException:
            # If Ctrl-C arrives after the start but before the block is entered, `__exit__` does not run.
            self.stop()
            raise

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        # A forked child that leaves the block must not stop the cluster, which belongs to its parent.
        if self._runtime.is_in_own_process:
            self.stop()

    def __copy__(self) -> Cluster:
        # A copy gets its own runtime, so that starting it does not start the original.
        clone = object.__new__(type(self))
        vars(clone).update(vars(self), _runtime=copy.copy(self._runtime), _scopes=Scopes())
        return clone

    # Addresses and nodes.

    @property
    def is_running(self) -> bool:
        """Whether the cluster has been started and not yet stopped."""
        return self._runtime.engine is not None

    @property
    def bootstrap_servers(self) -> str:
        """The addresses of all nodes, as ``host:port,host:port``. Also available in the child of a fork."""
        return self._runtime.bootstrap_servers()

    @property
    def http_url(self) -> str:
        """The URL of the web UI, ``http://host:port``, which also serves ``/metrics``, ``/healthz`` and ``/readyz``.

        Raises:
            ClusterStateError: The cluster was created without ``http=``.
        """
        url = self._runtime.running_engine().http_url()
        if url is None:
            raise ClusterStateError(
                "the cluster has no HTTP listener; create it with http=True, or with --http on the command line"
            )
        return url

    @property
    def schema_registry_url(self) -> str:
        """The URL of the Schema Registry. Any node that is ready serves it, so it survives the loss of a node.

        Raises:
            ClusterStateError: The cluster was created without ``schema_registry=``.
        """
        return self._runtime.schema_registry_url()

    @property
    def nodes(self) -> list[Node]:
        """All nodes in the order of their IDs, including stopped nodes."""
        self._runtime.running_engine()
        return self._all_nodes()

    def node(self, id: int) -> Node:
        """Looks up a node by its ID.

        Args:
            id: The node ID. IDs start at 1 unless ``first_node_id`` is set.

        Returns:
            The node, which may be stopped.

        Raises:
            InvalidValueError: The cluster has no such node.

        Example:
            cluster.node(2).kill()
        """
        id = self._node_id("id", id)
        return self._node(id)

    def add_node(self, *, rack: str | None = None, port: int | None = None) -> Node:
        """Adds a node with a new ID, and waits until it votes in the metadata quorum and accepts clients.

        The node receives replicas of new topics, and of partitions that have too few. Other replicas move to it
        automatically if continuous balancing (``chronik.auto.replica.rebalance.enable``) is on. Otherwise, move them
        with ``chronik cluster rebalance`` or an admin client's ``alter_partition_reassignments``.

        Args:
            rack: The node's rack. By default it gets a new one.
            port: The node's port. By default the operating system chooses.

        Returns:
            The new node.

        Raises:
            AddressError: The port is in use.
            ClusterTimeoutError: The node could not join, for example because no majority of the nodes is running.

        Example:
            node = cluster.add_node(rack="eu-west-1c")
        """
        if port is not None:
            options.integer("port", port, 0, options.PORT_MAX)
        with self._runtime.inject_fault("joining of a node") as engine, self._runtime.changing_nodes():
            id = engine.add_node(rack, port)
            self._runtime.refresh_nodes(engine)
        return self._node(id)

    def remove_node(self, node: Node | int) -> None:
        """Moves all replicas off a node and then removes it permanently. Clients keep working in the meantime.

        If no other node can take a replica, the partition is under-replicated until :meth:`add_node` refills it. That,
        and a loss of rack spread, is reported as a :class:`ChronikWarning`. Ctrl-C does not stop the removal.

        Args:
            node: The node or its ID.

        Raises:
            ClusterTimeoutError: The replicas could not be moved, for example because a node failed in the meantime.
            KafkaError: The removal would leave a partition or the metadata quorum without a live majority, would
                fill a disk, or was cancelled. Or all replicas have moved except those of offline partitions.

        Example:
            cluster.remove_node(3)
        """
        id = self._node_id("node", node)
        with self._runtime.inject_fault(f"removal of node {id}", id) as engine, self._runtime.changing_nodes():
            consequences = engine.remove_node(id)
            self._runtime.refresh_nodes(engine)
        for text in consequences:
            warnings.warn(text, ChronikWarning, stacklevel=2)

    def cancel_removal(self, node: Node | int) -> None:
        """Cancels a :meth:`remove_node` that timed out, was interrupted or is waiting in another thread.

        The node stays in the cluster, and its replicas move back to it in the background.

        Args:
            node: The node or its ID.

        Raises:
            KafkaError: The node is not being removed.

        Example:
            cluster.cancel_removal(3)
        """
        id = self._node_id("node", node)
        with self._runtime.inject_fault(f"cancelled removal of node {id}", id) as engine:
            engine.cancel_removal(id)

    # Snapshots and cluster-wide faults.

    def snapshot(self) -> Snapshot:
        """Captures the state of the cluster: topics, records, groups, transactions and settings.

        It first waits for the commit of writes with ``acks=1``. All nodes then pause while the snapshot is taken.

        Returns:
            A snapshot, for :meth:`restore` or for ``save(path)``.

        Raises:
            ClusterStateError: The cluster has a ``data_dir``. Only in-memory clusters support snapshots.

        Example:
            cluster.snapshot().save("orders.chronik")
        """
        # The leader that a restored cluster elects may lack an uncommitted write.
        self._await_acknowledged_writes("snapshot()")
        return self._runtime.running_engine().snapshot()

    def restore(self, snapshot: Snapshot) -> None:
        """Returns the cluster to the state in a snapshot, and starts the nodes that were running when it was taken.

        Connections are closed as in a restart, and clients reconnect. Link faults stay active, and the broker clock
        does not go back. A running consumer keeps its position and would skip records, which a :class:`ChronikWarning`
        reports; use :meth:`scope` for an application that keeps running.

        Alternative:
            Prefer a new cluster for each test, as the fixture ``chronik_cluster`` provides. Use this method if the data
            takes long to write.

        Args:
            snapshot: A result of :meth:`snapshot` on this cluster.

        Raises:
            ClusterStateError: The cluster has a ``data_dir``, or nodes were added or removed after the snapshot.

        Example:
            seeded = cluster.snapshot()
            cluster.delete_topic("orders")
            cluster.restore(seeded)
        """
        if not isinstance(snapshot, Snapshot):
            raise InvalidTypeError(f"snapshot={snapshot!r} is not a Snapshot; pass the result of snapshot()")
        self._warn_of_running_consumers("restore()")
        with self._runtime.inject_fault("restore of a snapshot", prepares=True) as engine:
            engine.restore(snapshot)
        faults.forget(self._runtime, [Kind.STOP, Kind.FREEZE, Kind.VOTE])
        self._rewind_scopes()

    def reset(self) -> None:
        """Returns the cluster to its state right after the start, and ends its faults.

        This includes the users, the ACLs and the certificate that the nodes present. Only cuts, delays and message
        loss stay active, the counters of :meth:`stats` keep their values, and the broker clock does not go back.
        As with :meth:`restore`, a :class:`ChronikWarning` reports running consumers.

        Alternative:
            Prefer a new cluster for each test, as the fixture ``chronik_cluster`` provides. Use this method to keep the
            addresses of a cluster.

        Raises:
            ClusterStateError: The cluster has a ``data_dir``, or nodes were added or removed after the start.

        Example:
            cluster.reset()
        """
        self._warn_of_running_consumers("reset()")
        with self._runtime.inject_fault("reset", prepares=True) as engine:
            faults.end(self._runtime, lambda _, part: part.kind.value.on_reset == "end")
            engine.reset()
        faults.forget(self._runtime, [kind for kind in Kind if kind.value.on_reset != "keep"])
        self._rewind_scopes()
        self._writers, self._open_transactions = {}, {}
        self._users = dict(self._runtime.options.users)
        initial_topics.create(self._initial_topics, self.create_topic)
        initial_schemas.seed(self._initial_schemas, self._registry())

    def recover(self) -> None:
        """Ends every :class:`Fault`. Stopped nodes run again, and interceptions that only count continue.

        Alternative:
            Prefer the ``with`` block of the :class:`Fault`. Use this method to end faults whose objects you do not
            have.

        Example:
            cluster.node(1).kill()
            cluster.isolate(2)
            cluster.recover()
        """
        runtime = self._runtime
        stopped = [node.id for node in self.nodes if not node.is_running]
        # A snapshot or another process may have stopped a node, which then has no fault in the table.
        runtime.faults.add(Entry("stop of nodes", {Part(Kind.STOP, (id,)): True for id in stopped}, has_span=False))
        # Not only the links in the table, because a process that shares the cluster may have injected faults.
        runtime.running_engine().recover()
        faults.end(runtime, lambda *_: True)

    def heal(self) -> None:
        """Ends the faults of disks and links, thaws frozen nodes, and restarts stopped nodes.

        Unlike :meth:`recover`, it readmits no node, and interceptions, quotas and certificates stay in effect.

        Alternative:
            Prefer the ``with`` block of the :class:`Fault`. To end all faults, use :meth:`recover`.

        Example:
            cluster.node(1).kill()
            cluster.heal()
        """
        nodes, engine = self.nodes, self._runtime.running_engine()
        faults.end(self._runtime, lambda _, part: part.kind.value.affects in ("disk", "link"))
        # A process that shares the cluster, or a snapshot, may have caused what this process has no record of.
        engine.recover()
        for node in nodes:
            engine.delay_syncs(node.id, 0)
            if node.is_running:
                node.thaw()
        for node in nodes:
            if not node.is_running:
                node.restart()

    def power_cut(self) -> None:
        """Simulates a power failure: all nodes stop at the same moment and lose their unsynced writes.

        The nodes that were running then restart, and stopped nodes stay stopped.

        Raises:
            ClusterStateError: The cluster has a ``data_dir``, whose files would keep all writes.

        Example:
            producer.send("orders", b"acknowledged").get(timeout=30)
            cluster.power_cut()
        """
        if self._runtime.options.data_dir is not None:
            raise ClusterStateError(
                "power_cut() cannot make the files in data_dir lose their unsynced writes; omit data_dir, or kill() "
                "and restart() the nodes to test a crash of their processes"
            )
        with self._runtime.inject_fault("power cut of all nodes") as engine:
            engine.power_cut()
        faults.forget(self._runtime, [Kind.FREEZE])

    # Waiting and diagnostics.

    def wait_for(self, predicate: Callable[[], object], timeout: Duration = 5) -> None:
        """Polls a predicate until it returns a true value. The cluster does not have to be running.

        Args:
            predicate: A synchronous function without arguments. An exception that it raises ends the wait,
                except that a ``FalsePassError`` counts as a false result.
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Raises:
            ClusterTimeoutError: The predicate is still false after the timeout.
            InvalidTypeError: The predicate is an async function, or calls one without awaiting it. Use
                :meth:`AsyncCluster.wait_for` for async predicates.

        Example:
            old = cluster.leader("orders")
            with cluster.isolate(old):
                cluster.wait_for(lambda: cluster.leader("orders") != old)
        """
        wait_for(predicate, timeout)

    def wait_for_group(self, group: str, topic: str | None = None, timeout: Duration = 30) -> None:
        """Waits until a consumer group has committed the end offset of every partition.

        A partition also counts as read if it is empty, or if only transaction markers follow the committed offset.

        Args:
            group: The group id. The group need not exist yet.
            topic: The only topic to consider. The default is every topic that the group has committed offsets for or
                subscribes to. A group with committed offsets keeps its subscription after its members leave.
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Raises:
            ClusterTimeoutError: The group is still behind. The message gives the committed offset and the end offset
                of the partitions.

        Example:
            cluster.produce("orders", {"id": 1})
            cluster.wait_for_group("billing")
        """
        create_commit_wait(self._runtime.connect, group, topic, timeout).run()

    def wait_for_members(self, group: str, count: int = 1, topic: str | None = None, timeout: Duration = 30) -> None:
        """Waits until a consumer group is stable and has assigned every partition to a member.

        It then waits until the members have looked up where to start in partitions without a committed offset, so that
        a consumer with ``auto.offset.reset=latest`` receives the next record. A member that is paused or does not poll
        never does that, so this step ends after two seconds with a :class:`ChronikWarning`. With ``timeline=False`` the
        lookups are not visible: the step takes the full two seconds, checks nothing and does not warn.

        Args:
            group: The group id. The group need not exist yet.
            count: The minimum number of members.
            topic: The only topic to consider. The default is every topic that the members subscribe to.
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Raises:
            ClusterTimeoutError: The group is not ready. The message says what is missing.

        Example:
            cluster.wait_for_members("billing", count=2)
        """
        create_members_wait(self._runtime.connect, group, count, topic, timeout, self).run()

    def history(
        self, topic: str = "history", *, partitions: int = 1, writers: int = 1, seed: int = 0
    ) -> ClusterRecording:
        """Runs a background workload that writes to a topic and reads from every replica, for a consistency check.

        Inject faults inside the ``with`` block. Leaving the block heals the cluster, waits for requests in flight and
        reads every replica to its end. The workload writes unique values; no other client may write to the topic.

        Args:
            topic: The topic, which is created if it does not exist.
            partitions: The number of partitions if the topic is created.
            writers: The number of idempotent producers. The same number of non-idempotent producers runs too.
            seed: The seed for the clients' choice of operations.

        Returns:
            A context manager that records every request and response. Call its ``check()`` after the block.

        Example:
            with cluster.history() as history:
                cluster.leader("history").crash()
                history.wait_for_writes(100)
            history.check()
        """
        self._runtime.running_engine()
        options.integer("partitions", partitions, 1, PARTITIONS_MAX)
        options.integer("writers", writers, 1, HISTORY_WRITERS_MAX)
        name = options.text("topic", topic)
        recording = ClusterRecording(self, name, partitions=partitions, writers=writers, seed=seed)
        self._runtime.history_logs.append(log_of(recording))
        return recording

    def mark(self, text: str) -> None:
        """Adds a label to the timeline at the current time.

        Args:
            text: The label, such as a step of the test.

        Example:
            cluster.mark("order paid")
        """
        self._runtime.latest_engine()
        self._runtime.steps.add("mark", options.text("text", text))

    def timeline(self, path: str | os.PathLike[str]) -> Path:
        """Writes the cluster's timeline as a self-contained HTML file. Also works after :meth:`stop`.

        Args:
            path: The file to write. Missing directories are created.

        Returns:
            The absolute path of the file.

        Raises:
            ClusterStateError: The cluster was never started, or was created with ``timeline=False``.
            SystemRefusedError: The file cannot be written.

        Example:
            print(cluster.timeline("timeline.html").as_uri())
        """
        return timeline.write(self, path)

    def stats(self) -> dict[str, int]:
        """Adds up the counters of all nodes, including stopped nodes.

        Returns:
            The totals by counter name. :meth:`Node.stats` lists the counters.

        Example:
            assert cluster.stats()["fetches_served_as_follower"] > 0
        """
        self._runtime.running_engine()
        total: dict[str, int] = {}
        for id in self._runtime.nodes:
            for name, count in self._runtime.node_stats(id).items():
                total[name] = total.get(name, 0) + count
        return total

    def logs(self) -> dict[int, list[LogLine]]:
        """Collects the most recent log lines of every node. Also works after :meth:`stop`.

        Returns:
            The lines by node ID, oldest first.

        Example:
            warnings = [line for line in cluster.logs()[1] if line.level == "WARN"]
        """
        return {node.id: node.logs() for node in self._all_nodes()}

    def __repr__(self) -> str:
        name = f" {self._runtime.options.name!r}" if self._runtime.options.name else ""
        engine = self._runtime.engine
        if engine is None or not self._runtime.is_in_own_process:
            return f"<chronik.Cluster{name} of {format_count(self._runtime.options.nodes, 'node')}, not running>"
        # Internal topics are omitted, because they are not relevant to a test.
        leaders = [partition for partition in engine.leaders() if not partition.topic.startswith("__")]
        shown = [
            f"{partition.topic}/{partition.partition}->{'?' if partition.leader is None else partition.leader}"
            for partition in leaders[:_REPR_LEADERS_MAX]
        ]
        more = [f"and {len(leaders) - len(shown)} more"] if len(leaders) > len(shown) else []
        leading = f", leaders {', '.join(shown + more)}" if shown else ""
        nodes = ", ".join(f"{node.id}={node.bootstrap_servers}" for node in self._all_nodes())
        return f"<chronik.Cluster{name} of {format_count(len(self._runtime.nodes), 'node')} at {nodes}{leading}>"

    # Internals.

    def _connect(self, timeout: float) -> Brokers:
        return self._runtime.connect(timeout)

    def _advanced_ms(self) -> int:
        return self._runtime.advanced_ms

    def _faults_in_effect(self) -> list[str]:
        return self._runtime.faults.texts()

    def _warn_of_running_consumers(self, call: str) -> None:
        if consumers := describe_running_consumers(self):
            more = f" and {len(consumers) - 1} more" if len(consumers) > 1 else ""
            warn_of_false_pass(
                f"{call} moves the offsets back under the running consumers of {consumers[0]}{more}, which keep their "
                "positions and will skip records; close them first, or use scope(), which keeps the offsets"
            )

    def _rewind_scopes(self) -> None:
        """Keeps new records visible in the open scopes, after offsets have gone back."""
        self._scopes.failed = None
        if not self._scopes.open:
            return
        # If the ends are unknown, it stays empty. The scopes then show too many records instead of hiding new ones.
        current = Checkpoint()
        with contextlib.suppress(ChronikError), contextlib.closing(self._connect(WAIT_RESPONSE_SECONDS)) as brokers:
            current = brokers.retry(lambda: current.advance(brokers))
        for checkpoint in self._scopes.open:
            checkpoint.rewind(current)

    def _registry(self) -> Registry | None:
        return self._runtime.registry()

    def _broker_time_ms(self) -> int:
        return self._runtime.broker_time_ms()

    def _node(self, id: int) -> Node:
        return self._node_for(self._runtime.nodes[id])

    def _all_nodes(self) -> list[Node]:
        return [self._node_for(info) for info in self._runtime.nodes.values()]

    def _node_for(self, info: _chronik.NodeInfo) -> Node:
        """Returns the same object for a node until the cluster is started again."""
        return self._nodes.get(info) or self._nodes.setdefault(info, Node(self._runtime, info))

    def _replica_id(self, node: Node | int) -> int:
        """Returns the ID of the node that must serve a read. The child of a fork cannot check that it is running."""
        id = self._node_id("node", node)
        if self._runtime.is_in_own_process and not self._node(id).is_running:
            raise ClusterStateError(f"node {id} is not running, so it cannot serve the read; restart it, or omit node=")
        return id

    def _node_id(self, argument: str, value: Node | int) -> int:
        self._runtime.running_engine()
        ids = ", ".join(str(id) for id in self._runtime.nodes)
        if isinstance(value, Node):
            if runtime_of(value) is not self._runtime:
                raise InvalidValueError(f"{argument}={value!r} is a node of another cluster; expected one of {ids}")
            return value.id
        if isinstance(value, bool) or not isinstance(value, int):
            raise InvalidTypeError(f"{argument}={value!r} is not a Node or a node ID; expected one of {ids}")
        if value not in self._runtime.nodes:
            raise InvalidValueError(f"{argument}={value!r} is not a node of this cluster; expected one of {ids}")
        return value
