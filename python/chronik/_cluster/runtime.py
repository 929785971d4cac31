"""The state of a ``chronik.Cluster``, and the interface through which the rest of the package uses it."""

import contextlib
import functools
import os
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .. import _chronik
from .._common import clock
from .._kafka.client.brokers import Brokers
from .._kafka.connection import credential_registry, limited_nodes
from .._kafka.connection.credential_registry import Credentials
from ..errors import ChronikError, ClusterStateError, InvalidValueError
from . import auth, internal_client, lifetime, logs, settings
from .fault_table import FaultTable
from .kafka_version import SETTING as KAFKA_VERSION
from .options import Options
from .steps import StepLog
lazy from .._kafka.client.reader import TopicReader
lazy from .._schemas.registry import Registry
lazy from .client_files import ClientFiles
lazy from .event_log import EventLog
lazy from .supervisor import Supervisor

FAULT_CHECKS_MAX = 1024
SEEDS_MAX = 20
TIMELINE_HISTORIES_MAX = 4


def require_schema_registry(url: str | None) -> str:
    """Returns a URL of the Schema Registry, or raises ``ClusterStateError`` if the registry is off."""
    if url is None:
        raise ClusterStateError("the cluster has no Schema Registry; create it with schema_registry=True")
    return url


class Runtime:
    """Owns a cluster's engine, its nodes and the record of its faults.

    Every member of ``Cluster`` without an underscore is public API. Members that only other modules of this package
    need are therefore defined here. Those modules get the runtime of a cluster or a node from ``base.runtime_of``.

    Attributes:
        options: The validated options. :meth:`start` replaces them with the result of ``settings.translate``.
        lock: Held while the cluster starts or stops.
        engine: The Rust cluster, or None while the cluster is not running.
        owner: The ``Cluster`` while it is running. A stopped cluster has no reference cycle, so it is freed promptly.
        nodes: The racks and addresses of the nodes by ID. They remain after the cluster has stopped.
        internal_password: The password with which this process authenticates to the cluster.
        had_faults: Whether a fault was announced, as one also is for ``advance``, ``compact`` and similar
            calls, or an interception with ``drop_response`` was created. The pytest plugin does not reuse such a
            cluster: ``reset()`` restores neither the clock nor the links, and disconnected clients can return.
        first_fault: The first fault of the current timeline that the test has injected, other than to arrange it.
        applications: The applications that are running, or have run during the current timeline.
        before_stop: Called once each, just before the cluster stops.
        pid: The process that owns the cluster.
        advanced_ms: How far ``advance`` has moved the broker clock.
        fault_checks: For each recent interception of the current timeline, a function that returns the problem if it
            never fired.
        topics_read: The topics that were read during the current timeline, and whether any read had no ``where``.
        steps: The marks and faults of the current timeline.
        faults: The faults that are in effect.
        interception_seeds: One line for the failure report per interception with a probability.
        fault_listeners: Called with the description of each fault, to add it to the histories that are being recorded.
        history_logs: The events of the most recent histories, which the timeline shows.
    """

    is_shared = False
    """Whether tests in other processes use the cluster at the same time."""

    def __init__(self, options: Options) -> None:
        """Creates the state of a cluster that has not been started."""
        self.options = options
        self.earlier_warnings: list[str] = []
        """Warnings about settings that were removed before the cluster was created. They join those of the start."""
        # Reentrant, because a signal handler may stop the cluster that its thread is starting or stopping.
        self.lock = threading.RLock()
        self.engine: _chronik.Cluster | None = None
        self.owner: Any = None
        self.nodes: dict[int, _chronik.NodeInfo] = {}
        self.internal_password = ""
        # A listener that a container's variables secure has only the users that those define.
        self._needs_internal_user = options.security not in (None, "PLAINTEXT")
        self.had_faults = False
        self.first_fault: str | None = None
        self.applications: list[Supervisor] = []
        self.before_stop: list[Callable[[], None]] = []
        self.advanced_ms = 0
        self.fault_checks: deque[Callable[[], str | None]] = deque(maxlen=FAULT_CHECKS_MAX)
        self.topics_read: dict[str, bool] = {}
        self._earlier_stats: dict[int, dict[str, int]] = {}
        self.steps = StepLog()
        self.faults = FaultTable()
        self.interception_seeds: deque[str] = deque(maxlen=SEEDS_MAX)
        self.fault_listeners: set[Callable[[str], None]] = set()
        self.history_logs: deque[EventLog] = deque(maxlen=TIMELINE_HISTORIES_MAX)
        self._schema_registry_url: str | None = None
        self.pid = os.getpid()
        self._stopped_engine: _chronik.Cluster | None = None
        self._is_node_list_current = True
        self._kept_reader: dict[object, TopicReader] = {}
        self._client_files: ClientFiles | None = None

    # Lifecycle.

    @property
    def is_in_own_process(self) -> bool:
        """Whether this process owns the cluster. False in the child of a fork."""
        return os.getpid() == self.pid

    def adopt_after_fork(self) -> None:
        """In the child of a fork, takes ownership of a stopped cluster, or raises ForkError for a running one."""
        if self.is_in_own_process:
            return
        if self.engine is not None:
            lifetime.check_process(self.pid)
        # The lock is replaced because it may be held by a thread that does not exist in the child.
        self.pid, self.lock = os.getpid(), threading.RLock()

    def start(self, snapshot: _chronik.Snapshot | None, owner: Any) -> list[str]:
        """Starts the engine, and returns the warnings about ignored settings.

        The caller holds :attr:`lock`, and calls :meth:`release_engine` after a failure.
        """
        self.options, ignored = settings.translate(self.options, has_snapshot=snapshot is not None)
        ignored.without_effect[:0] = self.earlier_warnings
        lifetime.install_hooks()
        logs.acquire(self)
        self.owner = owner
        lifetime.running.add(self)
        self.engine = engine = _chronik.Cluster.start(**self._options_with_internal_user()._asdict(), snapshot=snapshot)
        self._schema_registry_url = engine.schema_registry_url()
        self.had_faults = False
        self.advanced_ms = 0
        self._earlier_stats = {}
        self.nodes = {}
        self.refresh_nodes(engine)
        self._is_node_list_current = True
        self.steps, self.faults = StepLog(), FaultTable()
        return ignored.warnings(engine.warnings())

    def stop(self) -> None:
        """Stops the engine and waits for its threads. Does nothing if it is not running."""
        self.adopt_after_fork()
        with self.lock:
            if self.engine is None:
                return
            try:
                self.stop_applications()
                while self.before_stop:
                    self.before_stop.pop()()
                self.engine.stop()
            finally:
                self.release_engine()

    def stop_applications(self) -> None:
        """Stops the applications that are still running."""
        # An application that survives must not keep the others running.
        with contextlib.ExitStack() as stack:
            for application in reversed(self.applications):
                stack.callback(application.stop)

    def release_engine(self) -> None:
        """Releases everything that belongs to the engine. Threads that still run stop in the background."""
        engine, self._kept_reader = self.engine, {}
        if engine is not None:
            self.engine, self._stopped_engine = None, engine
            engine.stop_in_background()
        for address in self._addresses():
            credential_registry.unregister(address)
            limited_nodes.addresses.discard(address)
        if self._client_files is not None:
            self._client_files.remove()
            self._client_files = None
        logs.release(self)
        lifetime.running.discard(self)
        self.owner = None

    # Access to the brokers.

    def running_engine(self) -> _chronik.Cluster:
        """Returns the engine, or raises ``ClusterStateError`` if the cluster is not running."""
        engine = self.engine
        if engine is None:
            raise ClusterStateError("the cluster is not running; call start() or use it in a with block")
        if not self._is_node_list_current and self.is_in_own_process:
            self.refresh_nodes(engine)
        return engine

    def latest_engine(self) -> _chronik.Cluster:
        """Returns the running engine or else the last stopped one, which still has its logs and its timeline."""
        engine = self.engine or self._stopped_engine
        if engine is None:
            raise ClusterStateError("the cluster was never started; call start() or use it in a with block")
        return engine

    def bootstrap_servers(self) -> str:
        """Returns the addresses of all nodes of the running cluster, separated by commas."""
        self.running_engine()
        return ",".join(f"{node.host}:{node.port}" for node in self.nodes.values())

    @property
    def has_schema_registry(self) -> bool:
        """Whether the cluster serves the Schema Registry."""
        return self._schema_registry_url is not None

    def schema_registry_url(self) -> str:
        """Returns the URL of the running cluster's Schema Registry. Also works in the child of a fork."""
        self.running_engine()
        return require_schema_registry(self._schema_registry_url)

    def connect(self, timeout: float) -> Brokers:
        """Returns the internal Kafka client. In the child of a fork, it connects to the nodes over sockets."""
        engine = self.running_engine()
        if not self.is_in_own_process:
            return internal_client.connect_over_sockets(self.bootstrap_servers(), timeout, {})
        return internal_client.connect_in_process(engine, timeout)

    def kept_reader(self) -> dict[object, TopicReader] | None:
        """Returns where a wait keeps its reader. Any fault discards it, because a fault may replace records."""
        return self._kept_reader if self.is_in_own_process and not self.is_shared else None

    def registry(self) -> Registry | None:
        """Returns the internal client of the Schema Registry, or None if the registry is off. It opens no socket."""
        if self._schema_registry_url is None:
            return None
        return Registry(lambda *request: self.running_engine().registry_request(*request), internal_client.CALL_SECONDS)

    def broker_time_ms(self) -> int:
        """Returns the broker clock, or the system clock in the child of a fork."""
        engine = self.running_engine()
        return engine.broker_time_ms() if self.is_in_own_process else int(clock.unix_time() * 1000)

    # Nodes.

    @contextmanager
    def changing_nodes(self) -> Iterator[None]:
        """Marks the node list as stale after Ctrl-C, because the membership change continues in the background."""
        try:
            yield
        except ChronikError:
            raise
        except BaseException:
            self._is_node_list_current = False
            raise

    def refresh_nodes(self, engine: _chronik.Cluster) -> None:
        """Updates :attr:`nodes` from the engine, and registers their addresses with the built-in client."""
        self.nodes = {id: self.nodes.get(id) or engine.node(id) for id in engine.node_ids()}
        if KAFKA_VERSION in self.options.config:
            limited_nodes.addresses.update(self._addresses())
        if self.options.security is not None and self.internal_password:
            credentials_of = functools.partial(self._credentials, self._credentials_of(engine, auth.INTERNAL_USER))
            for address in self._addresses():
                credential_registry.register(address, credentials_of)

    def _addresses(self) -> list[str]:
        return [f"{node.host}:{port}" for node in self.nodes.values() for port in (node.port, node.pinned_port)]

    # Faults and the timeline.

    @contextmanager
    def inject_fault(self, description: str, *nodes: int, prepares: bool = False) -> Iterator[_chronik.Cluster]:
        """Yields the engine for a disruptive call, and records the call in the timeline and in the active histories."""
        engine = self.running_engine()
        self.announce_fault(description, prepares=prepares)
        with self.steps.fault(description, nodes):
            yield engine

    def announce_fault(self, description: str, *, prepares: bool = False) -> None:
        """Notifies the active histories. ``prepares`` marks a call that only arranges data, leaders or lag."""
        self.had_faults, self._kept_reader = True, {}
        if not prepares:
            self.first_fault = self.first_fault or description
        for listener in list(self.fault_listeners):
            listener(description)

    def begin_timeline(self) -> None:
        """Starts a new timeline, keeping only the current node states, leaders and faults."""
        self.running_engine().begin_timeline()
        self.steps = StepLog(self.steps)
        self.interception_seeds = deque(self.steps.seed_lines(), maxlen=SEEDS_MAX)
        if release := self.options.config.get(KAFKA_VERSION):
            self.steps.add("mark", f"clients see Kafka {release}")
        self.history_logs.clear()
        self.fault_checks.clear()
        self.topics_read = {}
        self.first_fault = None
        self.applications = [application for application in self.applications if application.status is None]

    # Counters and logs.

    def hide_earlier_activity(self) -> None:
        """Makes the counters and logs start again, so that a cluster's next test cannot pass on those of the last."""
        engine = self.running_engine()
        for id in self.nodes:
            # `connections_open` is a gauge.
            self._earlier_stats[id] = engine.node_stats(id) | {"connections_open": 0}
        engine.clear_logs()

    def node_stats(self, id: int) -> dict[str, int]:
        """Returns the counters of a node of the running cluster."""
        earlier = self._earlier_stats.get(id, {})
        return {name: count - earlier.get(name, 0) for name, count in self.running_engine().node_stats(id).items()}

    # Credentials.

    def client_file(self, text: str) -> Path:
        """Returns a temporary file that contains ``text``. It is deleted when the cluster stops."""
        with self.lock:
            self._client_files = self._client_files or ClientFiles()
            return self._client_files.write_file(text)

    def _options_with_internal_user(self) -> Options:
        """Returns the options, with a superuser for chronik's internal requests if clients must authenticate."""
        protocol = self.options.security
        if protocol is None or not self._needs_internal_user:
            return self.options
        self.internal_password = os.urandom(32).hex()
        config = auth.with_internal_user(self.options.config, protocol, self.internal_password)
        return self.options._replace(config=config)

    def _credentials(self, internal: Credentials, user: str | None) -> Credentials:
        return internal if user is None else self._credentials_of(self.running_engine(), user)

    def _credentials_of(self, engine: _chronik.Cluster, user: str) -> Credentials:
        protocol = self.options.security or ""
        by_password = protocol.startswith("SASL_")
        context = None
        if protocol.endswith("SSL"):
            try:
                certified_key = None if by_password else engine.client_certificate(user, "valid")
                context = auth.ssl_context(engine.trusted_certificate(), certified_key)
            except InvalidValueError:
                # The test has configured its own certificates, so their CA is not known here.
                context = auth.unverified_ssl_context()
        if not by_password:
            return Credentials(user, None, context)
        is_internal = user == auth.INTERNAL_USER
        return Credentials(user, self.internal_password if is_internal else self.owner._password(user), context)  # noqa: SLF001
