"""The asynchronous API, for asyncio, anyio and trio. It has the methods of the blocking API as coroutines.

Each call that can block runs on its own thread, so the event loop is never blocked. Properties stay properties.
"""

import functools
import os
from collections.abc import Awaitable, Callable, Generator, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import timedelta
from types import TracebackType
from typing import Any, Concatenate, Self, Unpack

from ._cluster.async_records import AsyncRecords
from ._cluster.group_waits import GroupWait, create_commit_wait, create_members_wait
from ._cluster.records import connect_function
from ._common.durations import Duration
from ._waiting.asynchronous import (
    AsyncWrapper,
    Opening,
    as_coroutine,
    on_thread,
    opening,
    run_to_completion,
    sleep,
    wait_for,
)
from ._waiting.blocking import poll_intervals
from .application import Application
from .cluster import Cluster
from .cluster_options import ClusterOptions, OpenOptions
from .fault import Fault, note_faults
from .interception import InterceptedRequest, Interception, waiting_for
from .node import Node
from .record import Record
lazy from ._cluster.kafka_names import ApiName, ErrorName
lazy from .testing.cluster_recording import ClusterRecording
lazy from .testing.recording import conditions_of
lazy from .verdict import Verdict


class AsyncFault(AsyncWrapper[Fault]):
    """A :class:`chronik.Fault`: ``async with node.kill(): ...``, or ``fault = await node.kill()``."""

    def __init__(self, fault: Fault) -> None:
        """Created by the cluster."""
        self._blocking = fault

    @property
    def is_active(self) -> bool:
        """As :attr:`chronik.Fault.is_active`."""
        return self._blocking.is_active

    async def remove(self) -> None:
        """As :meth:`chronik.Fault.remove`. It runs to completion even if the caller is cancelled."""
        await run_to_completion(self._blocking.remove)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        note_faults(self._blocking, error)
        await self.remove()

    def __repr__(self) -> str:
        return repr(self._blocking)


async def _inject[Handle: Fault](inject: Callable[[], Handle]) -> Handle:
    """Injects a fault. It ends again if the caller is cancelled, because that caller never gets the handle."""
    handles: list[Handle] = []

    def undo() -> None:
        handles[0].remove()

    await run_to_completion(lambda: handles.append(inject()), undo=undo)
    return handles[0]


def _as_fault[Blocking, **Arguments](
    method: Callable[Concatenate[Blocking, Arguments], Fault],
) -> Callable[Concatenate[AsyncWrapper[Blocking], Arguments], Opening[AsyncFault]]:
    """Like ``as_coroutine``, for a method that injects a fault."""

    @functools.wraps(method)
    async def run(self: AsyncWrapper[Blocking], /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> AsyncFault:
        return AsyncFault(await _inject(lambda: getattr(self._blocking, method.__name__)(*args, **kwargs)))

    return opening(run)


class AsyncNode(AsyncWrapper[Node]):
    """A node of an :class:`AsyncCluster`. It has the methods of :class:`chronik.Node` as coroutines.

    Example:
        leader = await cluster.leader("orders")
        async with leader.kill():
            await cluster.produce("orders", "acknowledged by the next leader")
    """

    def __init__(self, node: Node) -> None:
        """For internal use; get nodes from the cluster."""
        self._blocking = node

    @property
    def id(self) -> int:
        """The node ID, as it appears in Metadata responses."""
        return self._blocking.id

    @property
    def rack(self) -> str:
        """The node's rack. Pass it as a consumer's ``client.rack`` to read from this node."""
        return self._blocking.rack

    @property
    def host(self) -> str:
        """The host that the node listens on and advertises."""
        return self._blocking.host

    @property
    def port(self) -> int:
        """The Kafka port, which stays the same across restarts."""
        return self._blocking.port

    @property
    def bootstrap_servers(self) -> str:
        """The node's address, ``host:port``."""
        return self._blocking.bootstrap_servers

    @property
    def pinned_bootstrap_servers(self) -> str:
        """A second address. This node serves all reads of a client that bootstraps from it, even as a follower."""
        return self._blocking.pinned_bootstrap_servers

    @property
    def schema_registry_url(self) -> str:
        """As :attr:`chronik.Node.schema_registry_url`."""
        return self._blocking.schema_registry_url

    @property
    def is_running(self) -> bool:
        """Whether the node is running. A frozen node counts as running."""
        return self._blocking.is_running

    @property
    def has_vote(self) -> bool:
        """As :attr:`chronik.Node.has_vote`."""
        return self._blocking.has_vote

    client_config = as_coroutine(Node.client_config)
    stop = _as_fault(Node.stop)
    kill = _as_fault(Node.kill)
    crash = _as_fault(Node.crash)
    wipe = _as_fault(Node.wipe)
    readmit = as_coroutine(Node.readmit)
    restart = as_coroutine(Node.restart)
    freeze = _as_fault(Node.freeze)
    thaw = as_coroutine(Node.thaw)
    stats = as_coroutine(Node.stats)
    logs = as_coroutine(Node.logs)
    slow_disk = _as_fault(Node.slow_disk)
    stall_disk = _as_fault(Node.stall_disk)

    def __eq__(self, other: object) -> bool:
        return self._blocking == other._blocking if isinstance(other, AsyncNode) else NotImplemented

    def __hash__(self) -> int:
        return hash(self._blocking)

    def __repr__(self) -> str:
        return repr(self._blocking).replace("<chronik.Node", "<chronik.AsyncNode")


def _unwrap_node(node: AsyncNode | int) -> Node | int:
    return node._blocking if isinstance(node, AsyncNode) else node  # noqa: SLF001


class AsyncRecording:
    """The result of :meth:`AsyncCluster.history`: an async context manager for a consistency check."""

    def __init__(self, recording: ClusterRecording) -> None:
        """For internal use; call :meth:`AsyncCluster.history`."""
        self.history = recording
        self._conditions = conditions_of(recording)

    async def __aenter__(self) -> AsyncRecording:
        await on_thread(self.history.start)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await on_thread(self.history.__exit__, kind, error, traceback)

    async def wait_for_writes(self, more: int, timeout: Duration = 30.0) -> None:
        """As :meth:`chronik.testing.Recording.wait_for_writes`."""
        await wait_for(*self._conditions.writes(more, timeout))

    async def wait_for_reads(
        self, more: int, nodes: Iterable[AsyncNode | int] | None = None, timeout: Duration = 30.0
    ) -> None:
        """As :meth:`chronik.testing.Recording.wait_for_reads`."""
        unwrapped = None if nodes is None else [_unwrap_node(node) for node in nodes]
        await wait_for(*self._conditions.reads(more, unwrapped, timeout))

    async def wait_for_refusals(self, more: int, node: AsyncNode | int, timeout: Duration = 30.0) -> None:
        """As :meth:`chronik.testing.Recording.wait_for_refusals`."""
        await wait_for(*self._conditions.refusals(more, _unwrap_node(node), timeout))

    async def heal(self) -> None:
        """As :meth:`chronik.Cluster.heal`."""
        await on_thread(self.history.heal)

    async def check(self, *, raise_on_anomaly: bool = True) -> Verdict:
        """As :meth:`chronik.testing.History.check`."""
        return await on_thread(self.history.check, raise_on_anomaly=raise_on_anomaly)


class AsyncInterception(AsyncFault):
    """An interception; see :class:`chronik.Interception`: ``async with cluster.intercept(...) as it: ...``."""

    _blocking: Interception

    @property
    def count(self) -> int:
        """As :attr:`chronik.Interception.count`."""
        return self._blocking.count

    @property
    def requests(self) -> list[InterceptedRequest]:
        """As :attr:`chronik.Interception.requests`."""
        return self._blocking.requests

    @property
    def seed(self) -> int | None:
        """As :attr:`chronik.Interception.seed`."""
        return self._blocking.seed

    async def wait(self, count: int = 1, timeout: Duration = 5.0) -> None:
        """As :meth:`chronik.Interception.wait`."""
        with waiting_for(self._blocking, count, timeout) as condition:
            await wait_for(*condition)

    async def remove(self) -> None:
        """As :meth:`chronik.Interception.remove`."""
        self._blocking.remove()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._blocking.__exit__(kind, error, traceback)


class AsyncApplication:
    """An application; see :class:`chronik.Application`: ``async with cluster.application(argv) as app: ...``."""

    def __init__(self, application: Application) -> None:
        """Created by the cluster."""
        self._application = application

    @property
    def pid(self) -> int:
        """As :attr:`chronik.Application.pid`."""
        return self._application.pid

    @property
    def is_running(self) -> bool:
        """As :attr:`chronik.Application.is_running`."""
        return self._application.is_running

    @property
    def restarts(self) -> int:
        """As :attr:`chronik.Application.restarts`."""
        return self._application.restarts

    @property
    def output(self) -> str:
        """As :attr:`chronik.Application.output`."""
        return self._application.output

    async def kill(self) -> None:
        """As :meth:`chronik.Application.kill`."""
        await on_thread(self._application.kill)

    async def wait(self, timeout: Duration = 30) -> int:
        """As :meth:`chronik.Application.wait`."""
        return await on_thread(self._application.wait, timeout)

    async def stop(self) -> None:
        """As :meth:`chronik.Application.stop`. It runs to completion even if the caller is cancelled."""
        await run_to_completion(self._application.stop)

    async def __aenter__(self) -> AsyncApplication:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.stop()

    def __repr__(self) -> str:
        return repr(self._application)


class AsyncScope:
    """The result of :meth:`AsyncCluster.scope`: an async context manager. Awaiting it first is optional."""

    def __init__(self, scope: AbstractContextManager[Cluster]) -> None:
        """For internal use; call :meth:`AsyncCluster.scope`."""
        self._scope = scope

    def __await__(self) -> Generator[None, None, AsyncScope]:
        yield from ()
        return self

    async def __aenter__(self) -> AsyncCluster:
        view = await run_to_completion(self._scope.__enter__, undo=lambda: self._scope.__exit__(None, None, None))
        return wrap_cluster(view)

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await run_to_completion(lambda: self._scope.__exit__(kind, error, traceback))


class AsyncCluster(AsyncRecords[Cluster]):
    """A cluster for async programs. It has the methods of :class:`chronik.Cluster` as coroutines.

    Args:
        nodes: The number of nodes.
        **options: The options of :class:`chronik.Cluster`.

    Raises:
        InvalidValueError: An option has an invalid value.
        InvalidTypeError: An option is unknown or has the wrong type.

    Example:
        async with chronik.AsyncCluster(3) as cluster:
            await cluster.create_topic("orders")
            producer = AIOKafkaProducer(bootstrap_servers=cluster.bootstrap_servers)
    """

    def __init__(self, nodes: int = 3, **options: Unpack[ClusterOptions]) -> None:
        """Validates the options without starting the cluster."""
        __tracebackhide__ = True  # pytest would show the passwords
        self._blocking = Cluster(nodes, **options)

    @classmethod
    def open(cls, path: str | os.PathLike[str], **options: Unpack[OpenOptions]) -> AsyncCluster:
        """As :meth:`chronik.Cluster.open`. Not a coroutine: use the result in ``async with``."""
        __tracebackhide__ = True  # pytest would show the passwords
        cluster = cls()
        cluster._blocking = Cluster.open(path, **options)
        return cluster

    async def start(self) -> AsyncCluster:
        """As :meth:`chronik.Cluster.start`. If the caller is cancelled, the cluster is stopped again."""
        await run_to_completion(self._blocking.start, undo=self._blocking.stop)
        return self

    async def stop(self) -> None:
        """As :meth:`chronik.Cluster.stop`. It runs to completion even if the caller is cancelled."""
        await run_to_completion(self._blocking.stop)

    async def __aenter__(self) -> AsyncCluster:
        await run_to_completion(self._blocking.__enter__, undo=self._blocking.stop)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.stop()

    def scope(self) -> AsyncScope:
        """As :meth:`chronik.Cluster.scope`. Not a coroutine: ``async with cluster.scope() as scoped: ...``."""
        return AsyncScope(self._blocking.scope())

    def as_async(self) -> AsyncCluster:
        """Returns this object, so that a helper can accept either kind of cluster. Not a coroutine."""
        return self

    @property
    def is_running(self) -> bool:
        """Whether the cluster has been started and not yet stopped."""
        return self._blocking.is_running

    @property
    def bootstrap_servers(self) -> str:
        """The addresses of all nodes, as ``host:port,host:port``."""
        return self._blocking.bootstrap_servers

    @property
    def http_url(self) -> str:
        """As :attr:`chronik.Cluster.http_url`."""
        return self._blocking.http_url

    @property
    def schema_registry_url(self) -> str:
        """As :attr:`chronik.Cluster.schema_registry_url`."""
        return self._blocking.schema_registry_url

    @property
    def nodes(self) -> list[AsyncNode]:
        """All nodes in the order of their IDs, including stopped nodes."""
        return [AsyncNode(node) for node in self._blocking.nodes]

    async def node(self, id: int) -> AsyncNode:
        """As :meth:`chronik.Cluster.node`."""
        return AsyncNode(self._blocking.node(id))

    async def add_node(self, *, rack: str | None = None, port: int | None = None) -> AsyncNode:
        """As :meth:`chronik.Cluster.add_node`."""
        return AsyncNode(await on_thread(self._blocking.add_node, rack=rack, port=port))

    async def remove_node(self, node: AsyncNode | int) -> None:
        """As :meth:`chronik.Cluster.remove_node`."""
        await on_thread(self._blocking.remove_node, _unwrap_node(node))

    async def cancel_removal(self, node: AsyncNode | int) -> None:
        """As :meth:`chronik.Cluster.cancel_removal`."""
        await on_thread(self._blocking.cancel_removal, _unwrap_node(node))

    async def leader(self, topic: str, partition: int = 0) -> AsyncNode:
        """As :meth:`chronik.Cluster.leader`."""
        return AsyncNode(await on_thread(self._blocking.leader, topic, partition))

    async def followers(self, topic: str, partition: int = 0) -> list[AsyncNode]:
        """As :meth:`chronik.Cluster.followers`."""
        return [AsyncNode(node) for node in await on_thread(self._blocking.followers, topic, partition)]

    async def lagging_follower(self, topic: str, ms: int | timedelta = 200) -> AsyncNode:
        """As :meth:`chronik.Cluster.lagging_follower`."""
        return AsyncNode(await on_thread(self._blocking.lagging_follower, topic, ms))

    async def controller(self) -> AsyncNode:
        """As :meth:`chronik.Cluster.controller`."""
        return AsyncNode(await on_thread(self._blocking.controller))

    async def coordinator(self, group: str) -> AsyncNode:
        """As :meth:`chronik.Cluster.coordinator`."""
        return AsyncNode(await on_thread(self._blocking.coordinator, group))

    create_topic = as_coroutine(Cluster.create_topic)
    add_partitions = as_coroutine(Cluster.add_partitions)
    delete_topic = as_coroutine(Cluster.delete_topic)

    async def transfer_leader(self, topic: str, partition: int, node: AsyncNode | int) -> None:
        """As :meth:`chronik.Cluster.transfer_leader`."""
        await on_thread(self._blocking.transfer_leader, topic, partition, _unwrap_node(node))

    @opening
    async def intercept(
        self,
        *,
        api: ApiName | int | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
        client_id: str | None = None,
        node: AsyncNode | int | None = None,
        where: Callable[[Record], object] | None = None,
        error: ErrorName | int | None = None,
        after: bool = False,
        drop_response: bool = False,
        delay: Duration = 0.0,
        skip: int = 0,
        probability: float | None = None,
        seed: int | None = None,
        times: int | None = None,
    ) -> AsyncInterception:
        """As :meth:`chronik.Cluster.intercept`."""
        # The parameters are repeated here only because `node` has another type.
        options: dict[str, Any] = locals() | {"node": None if node is None else _unwrap_node(node)}
        del options["self"]
        return AsyncInterception(self._blocking.intercept(**options))

    @opening
    async def unreachable(self, client_id: str | None = None) -> AsyncInterception:
        """As :meth:`chronik.Cluster.unreachable`: ``async with cluster.unreachable(): ...``."""
        return AsyncInterception(await _inject(lambda: self._blocking.unreachable(client_id)))

    disconnect = as_coroutine(Cluster.disconnect)

    @opening
    async def application(
        self,
        argv: Sequence[str | os.PathLike[str]],
        *,
        env: Mapping[str, str | os.PathLike[str]] | None = None,
        cwd: str | os.PathLike[str] | None = None,
        restart: bool = True,
    ) -> AsyncApplication:
        """As :meth:`chronik.Cluster.application`: ``async with cluster.application(argv) as app: ...``."""
        __tracebackhide__ = True  # pytest would show the variables, which may contain passwords
        return AsyncApplication(self._blocking.application(argv, env=env, cwd=cwd, restart=restart))

    client_config = as_coroutine(Cluster.client_config)
    schema_registry_config = as_coroutine(Cluster.schema_registry_config)
    set_password = as_coroutine(Cluster.set_password)
    add_acls = as_coroutine(Cluster.add_acls)
    remove_acls = as_coroutine(Cluster.remove_acls)
    token = as_coroutine(Cluster.token)
    use_certificate = _as_fault(Cluster.use_certificate)

    snapshot = as_coroutine(Cluster.snapshot)
    restore = as_coroutine(Cluster.restore)
    reset = as_coroutine(Cluster.reset)
    advance = as_coroutine(Cluster.advance)
    rebalance = as_coroutine(Cluster.rebalance)
    evict = as_coroutine(Cluster.evict)
    compact = as_coroutine(Cluster.compact)
    set_quota = _as_fault(Cluster.set_quota)
    mark = as_coroutine(Cluster.mark)
    timeline = as_coroutine(Cluster.timeline)

    @opening
    async def cut(self, a: AsyncNode | int, b: AsyncNode | int, one_way: bool = False) -> AsyncFault:
        """As :meth:`chronik.Cluster.cut`."""
        return AsyncFault(await _inject(lambda: self._blocking.cut(_unwrap_node(a), _unwrap_node(b), one_way)))

    @opening
    async def isolate(self, node: AsyncNode | int) -> AsyncFault:
        """As :meth:`chronik.Cluster.isolate`."""
        return AsyncFault(await _inject(lambda: self._blocking.isolate(_unwrap_node(node))))

    @opening
    async def delay(self, a: AsyncNode | int, b: AsyncNode | int, ms: int | timedelta) -> AsyncFault:
        """As :meth:`chronik.Cluster.delay`."""
        return AsyncFault(await _inject(lambda: self._blocking.delay(_unwrap_node(a), _unwrap_node(b), ms)))

    @opening
    async def drop(self, a: AsyncNode | int, b: AsyncNode | int, ratio: float) -> AsyncFault:
        """As :meth:`chronik.Cluster.drop`."""
        return AsyncFault(await _inject(lambda: self._blocking.drop(_unwrap_node(a), _unwrap_node(b), ratio)))

    @opening
    async def limit_bandwidth(self, a: AsyncNode | int, b: AsyncNode | int, bytes_per_second: int) -> AsyncFault:
        """As :meth:`chronik.Cluster.limit_bandwidth`."""
        first, second = _unwrap_node(a), _unwrap_node(b)
        return AsyncFault(await _inject(lambda: self._blocking.limit_bandwidth(first, second, bytes_per_second)))

    recover = as_coroutine(Cluster.recover)
    heal = as_coroutine(Cluster.heal)
    power_cut = as_coroutine(Cluster.power_cut)

    async def wait_for(self, predicate: Callable[[], object | Awaitable[object]], timeout: Duration = 5) -> None:
        """Polls a predicate until it returns a true value.

        Args:
            predicate: A function or async function without arguments. An awaitable result is awaited.
            timeout: How long to poll, in seconds or as a ``timedelta``.

        Raises:
            ClusterTimeoutError: The predicate is still false after the timeout.
            InvalidTypeError: The predicate calls an async function without awaiting it, as in ``lambda:
                cluster.leader("orders") != old``.

        Example:
            async def has_new_leader():
                return await cluster.leader("orders") != old

            await cluster.wait_for(has_new_leader)
        """
        await wait_for(predicate, timeout)

    async def wait_for_group(self, group: str, topic: str | None = None, timeout: Duration = 30) -> None:
        """As :meth:`chronik.Cluster.wait_for_group`."""
        await _wait_for_group(create_commit_wait(connect_function(self._blocking), group, topic, timeout))

    async def wait_for_members(
        self, group: str, count: int = 1, topic: str | None = None, timeout: Duration = 30
    ) -> None:
        """As :meth:`chronik.Cluster.wait_for_members`."""
        cluster = self._blocking
        await _wait_for_group(create_members_wait(connect_function(cluster), group, count, topic, timeout, cluster))

    @opening
    async def history(
        self, topic: str = "history", *, partitions: int = 1, writers: int = 1, seed: int = 0
    ) -> AsyncRecording:
        """As :meth:`chronik.Cluster.history`: ``async with cluster.history() as history: ...``."""
        return AsyncRecording(
            await on_thread(self._blocking.history, topic, partitions=partitions, writers=writers, seed=seed)
        )

    stats = as_coroutine(Cluster.stats)
    logs = as_coroutine(Cluster.logs)

    def __repr__(self) -> str:
        return repr(self._blocking).replace("chronik.Cluster", "chronik.AsyncCluster", 1)


def wrap_cluster(cluster: Any) -> AsyncCluster:
    """Returns an ``AsyncCluster`` that controls an existing cluster of any kind, or the view of a scope."""
    wrapper = object.__new__(AsyncCluster)
    wrapper._blocking = cluster
    return wrapper


async def _wait_for_group(wait: GroupWait) -> None:
    try:
        for pause in poll_intervals():
            if await on_thread(wait.is_satisfied):
                return
            await sleep(pause)
    finally:
        # Closes on another thread, because `close` blocks while a cancelled check is still using the connections.
        await on_thread(wait.close)
