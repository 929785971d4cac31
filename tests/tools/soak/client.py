"""A client that pipelines raw requests to the three nodes and never retries, so that its user sees every error."""

import itertools
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from typing import Any

from chronik.testing import Connection, wait_for
from tests.support.servers import NODES, Servers

TIMEOUT_SECONDS = 90
TIMEOUT_MS = TIMEOUT_SECONDS * 1000
PIPELINE_DEPTH = 100
# Most requests of one connection to a coordinator run in sequence, so they would not share their syncs.
WIDTH = 20
# A node closes a connection on which 10,000 failed batches await their retry, and this client never retries.
FAILURES_PER_CONNECTION = 5_000
GROUP, TRANSACTION = 0, 1
BROKER_RESOURCE = 4
SET, DELETE = 0, 1

Fields = dict[str, Any]


class Client(ExitStack):
    def __init__(self, nodes: Servers) -> None:
        super().__init__()
        self.nodes = nodes
        self.connections = {id: self.connect(id) for id in NODES}
        self._pools = {id: [connection] for id, connection in self.connections.items()}
        self.admin = self.connections[NODES[0]]

    def connect(self, id: int) -> Connection:
        return self.enter_context(Connection(self.nodes[id].address, timeout=TIMEOUT_SECONDS))

    def reconnect(self, id: int) -> None:
        """Replaces the connections to a node."""
        for connection in self._pools[id]:
            connection.close()
        self.connections[id] = self.connect(id)
        self._pools[id] = [self.connections[id]]
        self.admin = self.connections[NODES[0]]

    def send(self, api: str, version: int, requests: Iterable[tuple[int, Fields]], width: int = 1) -> Iterator[Fields]:
        """Sends each request to its node, over `width` connections in turn, and yields the responses in order."""
        for id, pool in self._pools.items():
            pool.extend(self.connect(id) for _ in range(width - len(pool)))
        routed = ((self._pools[id][number % width], fields) for number, (id, fields) in enumerate(requests))
        started = ((connection, connection.start(api, version, **fields)) for connection, fields in routed)
        while pending := list(itertools.islice(started, PIPELINE_DEPTH)):
            yield from [connection.finish(api, version, correlation) for connection, correlation in pending]

    def create_topic(self, topic: str, partitions: int = 1, config: Mapping[str, str] | None = None) -> None:
        self.admin.create_topic(topic, partitions, len(NODES), config, timeout_ms=TIMEOUT_MS)
        self.nodes.wait_until_healthy([topic])

    def delete_topic(self, topic: str) -> None:
        # After a failure, the other connections may have unread responses.
        with self.connect(NODES[0]) as connection:
            connection.delete_topic(topic, timeout_ms=TIMEOUT_MS)

    def configure_cluster(self, name: str, value: str | None) -> None:
        """Overrides a setting on all nodes, or removes the override if `value` is None."""
        config = {"name": name, "value": value, "config_operation": DELETE if value is None else SET}
        resource = {"resource_type": BROKER_RESOURCE, "resource_name": "", "configs": [config]}
        with self.connect(NODES[0]) as connection:
            (result,) = connection.ask("IncrementalAlterConfigs", 0, resources=[resource])["responses"]
        assert result["error_code"] == 0, result

    def leaders(self, topic: str) -> dict[int, int]:
        """Returns the leader of each partition."""
        return {partition.index: partition.leader for partition in self.admin.metadata([topic]).topics[0].partitions}

    def produce(self, topic: str, batches: Iterable[bytes]) -> list[int]:
        """Writes each batch to every partition, and returns the error codes."""
        led = defaultdict(list)
        for index, leader in self.leaders(topic).items():
            led[leader].append(index)
        codes: list[int] = []
        batches_per_round = max(1, FAILURES_PER_CONNECTION // max(map(len, led.values())))
        for some in itertools.batched(batches, batches_per_round, strict=False):
            requests = ((id, produce_request(topic, batch, led[id])) for batch in some for id in led)
            new_codes = produce_errors(self.send("Produce", 7, requests))
            codes += new_codes
            if any(new_codes):
                for id in led:
                    self.reconnect(id)
        return codes

    def coordinators(self, key_type: int, keys: Sequence[str]) -> dict[str, int]:
        """Returns the node of each group or transactional id. The first call creates the internal topic."""
        found: dict[str, int] = {}

        def find() -> bool:
            for first in range(0, len(keys), 500):
                response = self.admin.ask("FindCoordinator", 4, key_type=key_type, coordinator_keys=keys[first:][:500])
                found.update({entry["key"]: entry["node_id"] for entry in response["coordinators"]})
            return -1 not in found.values()

        wait_for(find, TIMEOUT_SECONDS, "the coordinators")
        return found

    def commit(self, groups: Mapping[str, int], topic: str, partitions: int = 1, retention_ms: int = -1) -> list[int]:
        """Commits an offset of each partition for each group, and returns one error code per group."""
        offsets = [{"partition_index": index, "committed_offset": 0} for index in range(partitions)]
        fields = {"retention_time_ms": retention_ms, "topics": [{"name": topic, "partitions": offsets}]}
        requests = ((id, {"group_id": group, **fields}) for group, id in groups.items())
        responses = self.send("OffsetCommit", 4, requests, min(WIDTH, len(groups)))
        return [response["topics"][0]["partitions"][0]["error_code"] for response in responses]


def produce_request(topic: str, batch: bytes, partitions: Iterable[int] = (0,)) -> Fields:
    data = [{"index": index, "records": batch} for index in partitions]
    return {"acks": -1, "timeout_ms": TIMEOUT_MS, "topic_data": [{"name": topic, "partition_data": data}]}


def produce_errors(responses: Iterable[Fields]) -> list[int]:
    return [
        result["error_code"] for response in responses for result in response["responses"][0]["partition_responses"]
    ]
