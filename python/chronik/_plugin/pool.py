"""The clusters of one pytest session, or of one worker under pytest-xdist, which are reused between tests if possible.

A client that outlives its test keeps requesting its topics and rejoining its group at the addresses that it knows. A
cluster that still has clients is therefore not reused. Unless it has fixed ports or a data directory, it is not stopped
either, because clients without a cluster log errors and retry forever, which slows down the following tests and the
exit of the process.
"""

import contextlib
import os
from collections import OrderedDict, deque
from collections.abc import Mapping
from typing import Any, Final
from weakref import WeakKeyDictionary

from .._cluster import initial_topics, launch
from .._cluster.base import runtime_of
from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._cluster.listeners import LISTENER_SETTINGS
from .._cluster.records import Records, connect_function
from ..cluster import Cluster
from ..errors import AddressError, ChronikError, ClusterTimeoutError
lazy from .._cluster.members import describe_members, groups_with_members
lazy from .._kafka.connection.groups import Group
lazy from .external import ExternalCluster

# pytest shows the arguments of frames that are not hidden, and these may contain passwords.
__tracebackhide__ = True

IDLE_MAX: Final = 4
QUARANTINED_MAX: Final = 16
LEAKED_MEMBERS_MAX: Final = 20
# How long the broker may take to notice that a client has closed its connections.
CLOSING_SECONDS: Final = 0.005
LEFT_RUNNING_MAX: Final = 2 * QUARANTINED_MAX

# Clusters that run until the process exits, so that clients can be flushed and closed in `atexit` handlers.
_left_running: deque[Cluster] = deque()


class Pool:
    """Holds one idle cluster per set of options, and quarantines clusters that still have clients.

    The number of both is bounded; the oldest cluster is stopped first.
    """

    def __init__(self) -> None:
        self._idle: OrderedDict[str, Cluster] = OrderedDict()
        self._quarantined: deque[Cluster] = deque()
        # The test that last used each idle or quarantined cluster, and the groups that it left running.
        self._left_by: WeakKeyDictionary[Cluster, tuple[str, list[Group]]] = WeakKeyDictionary()
        self.leaked_members: deque[str] = deque(maxlen=LEAKED_MEMBERS_MAX)
        """One line per consumer group member that outlived its test, with the ID of that test."""

    def acquire(self, options: Mapping[str, Any]) -> Cluster:
        """Returns a running cluster in its initial state."""
        idle = self._idle.pop(_pool_key(options), None)
        # In the child of a fork, the idle clusters belong to the parent.
        if idle is None or not runtime_of(idle).is_in_own_process:
            return start(**options)
        # A client that has cached the address may have written to the cluster since its reset.
        if runtime_of(idle).running_engine().client_ids() and idle.stats()["records_appended"]:
            self._quarantine(idle)
            return start(**options)
        runtime_of(idle).begin_timeline()
        return idle

    def left_behind(self) -> list[tuple[Cluster, str, list[Group]]]:
        """Returns the clusters of earlier tests, each with its last test and the groups that this test left running."""
        return [(cluster, *self._left_by[cluster]) for cluster in (*self._idle.values(), *self._quarantined)]

    def is_quarantined(self, cluster: Cluster) -> bool:
        """Whether a cluster is kept only for the clients that its test has left running."""
        return cluster in self._quarantined

    def release(self, cluster: Cluster, options: Mapping[str, Any], test: str) -> None:
        """Takes a cluster back after a test.

        The cluster is reset and reused, unless clients or faults from this test could affect the next one.
        """
        if not cluster.is_running:
            return
        has_clients = _has_clients(cluster)
        groups = groups_with_members(cluster) if has_clients else []
        # On a busy machine, the broker may have noticed the closed connections only when it served those requests.
        if has_clients and not _has_clients(cluster):
            has_clients, groups = False, []
        self.leaked_members += [f"{test}: {member}" for member in describe_members(groups)]
        self._left_by[cluster] = test, groups
        if options.get("data_dir") is not None:
            _delete_topics(cluster)
        if _has_fixed_resources(cluster):
            # Stop the cluster, because the next test may need the same files or ports with other options.
            cluster.stop()
        elif has_clients:
            self._quarantine(cluster)
        elif runtime_of(cluster).had_faults or _pool_key(options) in self._idle:
            # Starting a new cluster is as cheap as repairing this one.
            cluster.stop()
        else:
            self._reset_for_reuse(cluster, _pool_key(options))

    def close(self) -> None:
        """Stops all clusters that have no clients."""
        while self._idle:
            self._idle.popitem()[1].stop()
        while self._quarantined:
            stop_unless_in_use(self._quarantined.pop())

    def _reset_for_reuse(self, cluster: Cluster, key: str) -> None:
        runtime_of(cluster).hide_earlier_activity()
        try:
            cluster.reset()
        except ChronikError:
            # A reset restarts the nodes, and another process may have taken one of their ports.
            cluster.stop()
            return
        runtime_of(cluster).had_faults = False
        self._idle[key] = cluster
        while len(self._idle) > IDLE_MAX:
            self._idle.popitem(last=False)[1].stop()

    def _quarantine(self, cluster: Cluster) -> None:
        self._quarantined.append(cluster)
        while len(self._quarantined) > QUARANTINED_MAX:
            self._quarantined.popleft().stop()


def start(*, snapshot: str | os.PathLike[str] | None = None, **options: Any) -> Cluster:
    """Starts a cluster, either empty or from a snapshot file."""
    cluster = Cluster(**options) if snapshot is None else Cluster.open(snapshot, **options)
    return cluster.start()


def start_session_cluster(options: Mapping[str, Any]) -> Cluster:
    """Starts the cluster of ``chronik_session_cluster``."""
    free_ports_and_data_dirs()
    try:
        return start(**options)
    except AddressError as error:
        if "PYTEST_XDIST_WORKER" not in os.environ:
            raise
        raise AddressError(
            f"{launch.without_remedy(error)}; each pytest-xdist worker starts its own session cluster, "
            "so set chronik_listen to share one cluster on fixed ports"
        ) from None


def stop_unless_in_use(cluster: Cluster) -> None:
    """Stops a cluster at the end of the session, unless a client is still connected to it."""
    if cluster.is_running and _has_clients(cluster):
        leave_running(cluster)
    else:
        cluster.stop()


def leave_running(cluster: Cluster) -> None:
    """Keeps a cluster running until the process exits, unless its ports or files are needed or too many remain."""
    _left_running.append(cluster)
    while len(_left_running) > LEFT_RUNNING_MAX:
        _stop_if_owned(_left_running.popleft())


def free_ports_and_data_dirs() -> None:
    """Frees the fixed ports and data directories of earlier session clusters, before a new one starts."""
    for cluster in list(filter(_has_fixed_resources, _left_running)):
        _left_running.remove(cluster)
        _stop_if_owned(cluster)


def _stop_if_owned(cluster: Cluster) -> None:
    # In the child of a fork, the cluster belongs to the parent.
    if runtime_of(cluster).is_in_own_process:
        cluster.stop()


def _has_fixed_resources(cluster: Cluster) -> bool:
    options = runtime_of(cluster).options
    has_listeners = any(name in options.config for name in LISTENER_SETTINGS)
    has_ports = options.ports is not None or bool(options.http or options.schema_registry)
    return options.data_dir is not None or has_ports or has_listeners


def create_missing_topics(cluster: Cluster | ExternalCluster, topics: object) -> None:
    """Applies ``topics=`` to a cluster that is already running."""
    requested = initial_topics.validate(topics)
    if requested:
        # An external cluster may have the topics from an earlier run. Only the missing ones are created.
        existing = cluster.topics() if not isinstance(cluster, Cluster) else []
        initial_topics.create([topic for topic in requested if topic.name not in existing], cluster.create_topic)


def describe_differing_topics(cluster: Records, topics: object) -> list[str]:
    """Describes each of ``topics=`` that already existed with other partitions or settings."""
    texts = []
    with (
        contextlib.suppress(ChronikError),
        contextlib.closing(connect_function(cluster)(WAIT_RESPONSE_SECONDS)) as brokers,
    ):
        for topic in initial_topics.validate(topics):
            config = brokers.topic_config(topic.name) if topic.config else {}
            lacking = [f"{name}={value}" for name, value in topic.config.items() if config.get(name) != value]
            # One partition is also the default of a topic that is only named.
            if topic.partitions > 1 and len(brokers.partitions(topic.name)) != topic.partitions:
                lacking.append(f"{topic.partitions} partitions")
            if lacking:
                texts.append(
                    f"topic {topic.name!r} already exists in the session cluster, without the marker's "
                    f"{', '.join(lacking)}; use another name, or the same options in all tests"
                )
    return texts


def _pool_key(options: Mapping[str, Any]) -> str:
    return repr(sorted(options.items()))


def _has_clients(cluster: Cluster) -> bool:
    """Whether a client is still connected."""
    try:
        cluster.wait_for(lambda: cluster.stats()["connections_open"] == 0, CLOSING_SECONDS)
    except ClusterTimeoutError:
        return True
    return False


def _delete_topics(cluster: Cluster) -> None:
    """Restores a cluster's links and nodes, then deletes all its topics. Gives up silently on a ``ChronikError``."""
    try:
        cluster.recover()
        for node in cluster.nodes:
            if node.is_running:
                node.thaw()
            else:
                node.restart()
        for topic in cluster.topics():
            cluster.delete_topic(topic)
    except ChronikError:
        return
