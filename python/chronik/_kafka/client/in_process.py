"""``Brokers`` for a cluster in this process, over ``InProcessConnection``."""

from collections.abc import Mapping

from ... import _chronik
from ..connection.in_process import InProcessConnection, first_response
from ..connection.settings import Settings
from ..protocol.messages import FieldDict
from .brokers import Brokers
lazy from ..connection.groups import Group


class InProcessBrokers(Brokers):
    """Addresses nodes by their ids, so that listeners and advertised addresses do not matter."""

    is_linearizable = True

    def __init__(self, engine: _chronik.Cluster, settings: Settings) -> None:
        """Only the timeout and the hints of ``settings`` are used."""
        super().__init__(settings)
        self._engine = engine
        self._is_aborted = False

    def abort(self) -> None:
        """Makes the requests that other threads are waiting for fail."""
        self._is_aborted = True

    def address_of(self, broker: FieldDict) -> str:
        """Returns the node id as text."""
        return str(broker["node_id"])

    def request_any(self, api: str, /, **fields: object) -> FieldDict:
        """Sends a request to the controller, which has a quorum, or else to any running node that is not frozen."""
        return self._connect(str(self._engine.preferred_node())).request(api, **fields)

    def partitions_to_write(self, topic: str) -> dict[int, FieldDict]:
        """Takes the leaders from the nodes' state to save a Metadata request. A write to a stale leader is retried."""
        leaders = self._engine.known_leaders(topic)
        if leaders is None:
            return super().partitions_to_write(topic)
        return {partition_id: {"leader_id": leader} for partition_id, leader in enumerate(leaders)}

    def known_partition_count(self, topic: str) -> int:
        """Takes the number from the nodes' state."""
        return len(self._engine.known_leaders(topic) or ())

    def topics_spelt_like(self, topic: str) -> list[str]:
        """Takes the names from the nodes' state."""
        return self._engine.topics_spelt_like(topic)

    def hidden_subscription(self, group: Group) -> set[str]:
        """Returns the topics of the group's members, or else those that it had when it last had members."""
        return set(self._engine.group_topics(group.name))

    def topics_changed_since(self, position: int) -> tuple[int, list[str] | None]:
        """Asks the engine, which watches all partitions."""
        return self._engine.topics_changed_since(position)

    def address(self, node: int) -> str:
        """Returns the node ID as text, without consulting the metadata."""
        return super().address(node) if node < 0 else str(node)

    def wait_for_any(self, api: str, requests: Mapping[int, FieldDict], seconds: float) -> None:
        """Sends a request to each of several nodes, and waits until one responds. The responses are discarded."""
        pending = []
        for node, fields in requests.items():
            connection = self._connect(self.address(node))
            pending.append(connection.start(api, connection.version(api), **fields))
        self._first_response(pending, seconds)

    def wait_for_topic(self, topic: str, seconds: float) -> None:
        """Returns as soon as a node knows the topic, or after ``seconds``."""
        self._first_response([self._engine.watch_for_topic(topic, round(seconds * 1000))], seconds)

    def _connect(self, address: str) -> InProcessConnection:
        return InProcessConnection(self._engine, int(address), self.settings.response_timeout, self._first_response)

    def _first_response(self, requests: list[_chronik.PendingResponse], seconds: float) -> bytes | None:
        return first_response(requests, seconds, lambda: self._is_aborted)
