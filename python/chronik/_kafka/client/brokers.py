"""Tracks the brokers and partition leaders of a cluster, and retries requests when either changes."""

import contextlib
import math
import selectors
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from ... import _chronik
from ..._common import clock
from ..._common.suggestions import did_you_mean
from ...errors import AddressError, ChronikError, ClusterTimeoutError, KafkaError, NotFoundError
from .. import limits
from ..connection.in_process import InProcessConnection
from ..connection.settings import Settings
from ..exceptions import raise_for_error
from ..protocol.messages import FieldDict
from .retry import Backoff
lazy from ..connection.groups import Group

# Lazy, because a cluster in this process needs no socket.
lazy from ..connection.negotiated import NegotiatedConnection

type BrokerConnection = NegotiatedConnection | InProcessConnection

# A Metadata response has an error code but no error message.
_TOPIC_NAME_RULE = "expected 1 to 249 ASCII letters, digits, '.', '_' or '-', and not '.' or '..' alone"
_TOPIC_RESOURCE = 2


class Brokers:
    """The metadata of a cluster and one connection per broker, which is opened on first use."""

    # Whether every response reflects all writes that were acknowledged before its request was sent. Apache Kafka does
    # not guarantee that.
    is_linearizable = False

    def __init__(self, settings: Settings, failed_addresses: dict[str, float] | None = None) -> None:
        """Does not connect yet. Clients that share ``failed_addresses`` do not each wait for the same cut-off node."""
        self.settings = settings
        # The brokers by node ID, and the controller's ID, from the latest Metadata response.
        self.nodes: dict[int, FieldDict] = {}
        self.controller = -1
        self._connections: dict[str, BrokerConnection] = {}
        # The addresses whose last request has failed, with the monotonic time of the failure.
        self._failed_addresses = {} if failed_addresses is None else failed_addresses
        self._last_asked: str | None = None

    def close(self) -> None:
        """Closes the connections."""
        while self._connections:
            self._connections.popitem()[1].close()

    def abort(self) -> None:
        """Makes the requests that other threads are waiting for fail."""
        for connection in list(self._connections.values()):
            if not isinstance(connection, InProcessConnection):
                connection.abort()

    def address(self, node: int) -> str:
        """Returns the address of a node. Raises AddressError if the metadata does not list the node."""
        if node not in self.nodes:
            raise AddressError("a partition has no leader" if node < 0 else f"node {node} is down")
        return self.address_of(self.nodes[node])

    def address_of(self, broker: FieldDict) -> str:
        """Returns the address of a broker that a Metadata or FindCoordinator response names."""
        return f"{broker['host']}:{broker['port']}"

    @contextlib.contextmanager
    def connection_to(self, address: str) -> Iterator[BrokerConnection]:
        """Yields the connection to an address, and opens it if necessary.

        If the block raises anything but ``KafkaError``, the connection is closed, because a response may still arrive.
        """
        try:
            if address not in self._connections:
                self._connections[address] = self._connect(address)
            yield self._connections[address]
            self._failed_addresses.pop(address, None)
        except KafkaError:
            raise
        except BaseException:
            self._failed_addresses[address] = clock.monotonic()
            if address in self._connections:
                self._connections.pop(address).close()
            raise

    def request(self, node: int, api: str, /, **fields: object) -> FieldDict:
        """Sends one request to a node and returns its response."""
        with self.connection_to(self.address(node)) as connection:
            return connection.request(api, **fields)

    def request_while(self, work: Callable[[], None], node: int, api: str, /, **fields: object) -> FieldDict:
        """Like ``request``, but calls ``work`` while the broker processes the request."""
        with self.connection_to(self.address(node)) as connection:
            version = connection.version(api)
            # A correlation ID or a `PendingResponse`, depending on the kind of connection.
            pending: Any = connection.start(api, version, **fields)
            work()
            return connection.finish(api, version, pending)

    def request_all(self, api: str, requests: Iterable[tuple[int, FieldDict]]) -> list[FieldDict]:
        """Sends each request to its node before waiting for any response, and returns the responses in order."""
        with contextlib.ExitStack() as stack:
            started: list[tuple[BrokerConnection, Any]] = []
            for node, fields in requests:
                connection = stack.enter_context(self.connection_to(self.address(node)))
                started.append((connection, connection.start(api, connection.version(api), **fields)))
            return [connection.finish(api, connection.version(api), pending) for connection, pending in started]

    def request_any(self, api: str, /, **fields: object) -> FieldDict:
        """Sends a request to the known brokers in turn until one responds."""
        return self.call_any(lambda connection: connection.request(api, **fields))

    def call_any[T](self, exchange: Callable[[BrokerConnection], T]) -> T:
        """Calls ``exchange`` for the known brokers in turn until one responds. The one that failed last comes last."""
        failures = []
        known = dict.fromkeys([*self._connections, *self.settings.servers, *map(self.address, self.nodes)])
        for address in sorted(known, key=lambda address: self._failed_addresses.get(address, -math.inf)):
            self._last_asked = address
            try:
                with self.connection_to(address) as connection:
                    return exchange(connection)
            except (AddressError, ClusterTimeoutError) as error:
                failures.append(error)
        if self.nodes:
            raise failures[0]
        # No broker has ever responded. A wrong address or protocol is more likely than an outage, so this error is not
        # retriable.
        raise ChronikError(
            f"{failures[0]}; check that the broker is running, {self.settings.hints.servers_option}, "
            f"and security.protocol (now {self.settings.protocol}) with its credentials"
        )

    def request_controller(self, api: str, /, **fields: object) -> FieldDict:
        """Sends one request to the controller, which may use the full operation timeout to complete it.

        Waits for a controller first, because a broker knows none during an election and just after its start.
        """
        backoff = self.backoff()
        while self.metadata([])["controller_id"] not in self.nodes:
            backoff.wait(AddressError("the cluster has no controller"))
        with self.connection_to(self.address(self.controller)) as connection:
            connection.timeout = self.settings.timeout + limits.BEST_EFFORT_SECONDS
            response = connection.request(api, timeout_ms=int(self.settings.timeout * 1000), **fields)
            connection.timeout = self.settings.response_timeout
            return response

    def backoff(self, seconds: float | None = None) -> Backoff:
        """Returns a backoff that expires after ``seconds``, or by default after the timeout of the settings."""
        return Backoff(seconds or self.settings.timeout, self.settings.hints.timed_out)

    def retry[T](self, attempt: Callable[[], T], seconds: float | None = None) -> T:
        """Calls ``attempt`` until it succeeds, and returns its result.

        Retriable errors are retried with backoff for ``seconds``, or by default for the timeout of the settings.
        """
        backoff = self.backoff(seconds)
        while True:
            try:
                return attempt()
            except ChronikError as error:
                backoff.wait(error)

    def metadata(self, topics: Iterable[str] | None = None, *, create: bool = False) -> FieldDict:
        """Requests the metadata of the given topics, or of all topics, and updates ``nodes`` and ``controller``."""
        requested = None if topics is None else [{"name": topic} for topic in topics]
        response = self.request_any("Metadata", topics=requested, allow_auto_topic_creation=create)
        self.nodes = {broker["node_id"]: broker for broker in response["brokers"]} or self.nodes
        self.controller = response["controller_id"]
        if self.controller < 0:
            # The broker may be cut off from the others, so the next attempt asks another one.
            if self._last_asked:
                self._failed_addresses[self._last_asked] = clock.monotonic()
            for topic in response["topics"]:
                if topic["partitions"] and all(partition["leader_id"] < 0 for partition in topic["partitions"]):
                    raise_for_error(topic["partitions"][0]["error_code"], f"looking up topic {topic['name']!r}")
        return response

    def partitions(self, topic: str, *, create: bool = False) -> dict[int, FieldDict]:
        """Returns the partitions of a topic by partition index. Raises NotFoundError if the topic does not exist."""

        found = self.retry(lambda: self.find_topic(topic, create=create))
        if found is None:
            raise self.unknown_topic_error(topic)
        return dict(sorted((partition["partition_index"], partition) for partition in found["partitions"]))

    def find_topic(self, topic: str, *, create: bool = False) -> FieldDict | None:
        """Returns the metadata of a topic, or None if it does not exist. Makes a single attempt."""
        (found,) = self.metadata([topic], create=create)["topics"]
        return found if _topic_exists(found) else None

    def known_partition_count(self, topic: str) -> int:
        """Returns the number of partitions if it is known without a request, and otherwise 0. It may be stale."""
        return 0

    def leaders(self, topics: Iterable[str] | None = None) -> dict[tuple[str, int], int]:
        """Returns the leader of each partition, or -1, for those of the topics that exist. Makes a single attempt.

        The default is all topics except the internal ones.
        """
        return {
            (topic["name"], partition["partition_index"]): partition["leader_id"]
            for topic in self.metadata(topics)["topics"]
            if _topic_exists(topic) and (topics is not None or not topic["is_internal"])
            for partition in topic["partitions"]
        }

    def topic_names(self) -> list[str]:
        """Returns the sorted names of all topics except the internal ones."""
        return sorted(topic["name"] for topic in self.retry(self.metadata)["topics"] if not topic["is_internal"])

    def topics_spelt_like(self, topic: str) -> list[str]:
        """Returns the other topics whose names differ only in case and separators, if that takes no request."""
        return []

    def hidden_subscription(self, group: Group) -> set[str]:
        """Returns the topics that the description of a group omits because the group is not stable.

        Raises a retriable error if they cannot be known before the end of a rebalance.
        """
        if group.members and group.type == "classic":
            raise ClusterTimeoutError(f"group {group.name!r} is rebalancing, so its topics are unknown; pass topic=")
        return set()

    def topics_changed_since(self, position: int) -> tuple[int, list[str] | None]:
        """Returns a position for the next call, and the topics that have changed, or None if any may have."""
        return 0, None

    def topic_config(self, topic: str) -> dict[str, str | None]:
        """Returns the effective settings of a topic. Makes a single attempt."""
        resource = {"resource_type": _TOPIC_RESOURCE, "resource_name": topic, "configuration_keys": None}
        (result,) = self.request_any("DescribeConfigs", resources=[resource])["results"]
        raise_for_error(result["error_code"], f"reading the settings of topic {topic!r}")
        return {config["name"]: config["value"] for config in result["configs"]}

    def unknown_topic_error(self, topic: str, remedy: str | None = None) -> NotFoundError:
        """Returns the error for a topic that does not exist. It suggests a similar name, or else a remedy."""
        advice = did_you_mean(topic, self.topic_names()) or f"; {remedy or self.settings.hints.unknown_topic}"
        return NotFoundError(f"topic {topic!r} does not exist{advice}")

    def wait_for_any(self, api: str, requests: Mapping[int, FieldDict], seconds: float) -> None:
        """Sends a request to each of several nodes, and waits until one responds. The responses are discarded."""
        # Each request uses a new connection, because closing the connection is the only way to cancel a request.
        with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
            for node, fields in requests.items():
                connection = self._open_socket(self.address(node))
                stack.callback(connection.close)
                connection.start(api, connection.version(api), **fields)
                selector.register(connection.socket, selectors.EVENT_READ)
            selector.select(seconds)

    def wait_for_topic(self, topic: str, seconds: float) -> None:
        """Pauses before the next lookup of a missing topic. The Kafka protocol has no request that waits for one."""
        clock.sleep(min(seconds, limits.BACKOFF_SECONDS_MIN))

    def wait_for_partitions(self, topic: str, *, create: bool = False) -> dict[int, FieldDict]:
        """Like ``partitions``, but waits briefly for a topic that is missing.

        The brokers of Apache Kafka report a new topic as unknown until its metadata has reached them.
        """
        backoff = self.backoff(limits.TOPIC_CREATION_SECONDS)
        while True:
            try:
                return self.partitions(topic, create=create)
            except NotFoundError as error:
                if self.is_linearizable or backoff.is_expired():
                    raise
                backoff.wait(ClusterTimeoutError(str(error)))

    def partitions_to_write(self, topic: str) -> dict[int, FieldDict]:
        """Returns at least the ``leader_id`` of each partition. Creates the topic if the cluster auto-creates it."""
        return self.wait_for_partitions(topic, create=True)

    def _connect(self, address: str) -> BrokerConnection:
        return self._open_socket(address)

    def _open_socket(self, address: str) -> NegotiatedConnection:
        return NegotiatedConnection(address, self.settings)


def _topic_exists(topic: FieldDict) -> bool:
    """Whether a topic in a Metadata response exists. Raises KafkaError if the broker reports another error."""
    error = _chronik.error_name(topic["error_code"]) if topic["error_code"] else None
    if error == "UNKNOWN_TOPIC_OR_PARTITION":
        return False
    remedy = _TOPIC_NAME_RULE if error == "INVALID_TOPIC_EXCEPTION" else None
    raise_for_error(topic["error_code"], f"looking up topic {topic['name']!r}", remedy)
    return True


def select_partitions(
    topic: str, partitions: Mapping[int, FieldDict], partition: int | None, node: int | None
) -> list[int]:
    """Returns ``partition``, or else all partitions. Raises NotFoundError if one is missing, or is not on ``node``."""
    selected = sorted(partitions) if partition is None else [partition]
    require_partitions(topic, selected, len(partitions))
    hosted = [id for id in sorted(partitions) if node is None or node in partitions[id]["replica_nodes"]]
    if missing := sorted(set(selected).difference(hosted)):
        replicas = sorted(partitions[missing[0]]["replica_nodes"])
        alternative = f", or pass one of the partitions {hosted} as partition=" if hosted else ""
        raise NotFoundError(
            f"node {node} has no replica of {topic}/{missing[0]}; read it at one of the nodes {replicas}{alternative}"
        )
    return selected


def require_partitions(topic: str, requested: Iterable[int], count: int) -> None:
    """Raises NotFoundError if a requested partition does not exist in a topic with ``count`` partitions."""
    for partition in requested:
        if not 0 <= partition < count:
            raise NotFoundError(f"topic {topic!r} has no partition {partition}; expected 0 to {count - 1}")
