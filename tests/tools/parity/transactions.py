"""A transactional producer that says exactly what it is told to, mistakes included."""

from __future__ import annotations

from typing import Any

from kafka.protocol.producer import (
    AddOffsetsToTxnRequest,
    AddPartitionsToTxnRequest,
    EndTxnRequest,
    TxnOffsetCommitRequest,
)

from chronik.testing import wait_for

from .batches import TRANSACTIONAL, batch
from .broker import READY_SECONDS, Broker, code
from .partition import fetch, now, produce, producer_id

BUSY = "CONCURRENT_TRANSACTIONS"


class Transaction:
    """Of the first version, in which the client names every partition before it writes there."""

    def __init__(self, broker: Broker, name: str | None = None, **fields: Any) -> None:
        self.broker = broker
        self.name = name or broker.name()
        identity = producer_id(broker, self.name, **fields)
        self.id, self.epoch = identity.producer_id, identity.producer_epoch
        self._sequences: dict[str, int] = {}

    def add_partition(self, topic: str, partition: int = 0, **of: Any) -> str:
        """The first answer that is not about a transaction before, which may still be ending."""
        fields = self._identity(of) | {"topics": [{"name": topic, "partitions": [partition]}]}
        error = BUSY

        def is_clear() -> bool:
            nonlocal error
            request = {f"v3_and_below_{name}": value for name, value in fields.items()}
            response = self.broker.ask(AddPartitionsToTxnRequest, 3, **request)
            error = code(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
            return error != BUSY

        wait_for(is_clear, READY_SECONDS, f"the end of a transaction of {self.name}")
        return error

    def send(self, topic: str, timestamp: int | None = None, *, version: int = 11, **header: int) -> str:
        """Writes a record without naming the partition before."""
        fields = {"producer_id": self.id, "producer_epoch": self.epoch, "base_sequence": self._sequences.get(topic, 0)}
        fields |= {"attributes": TRANSACTIONAL} | header
        records = batch([(b"k", b"v", timestamp or now())], **fields)
        error = code(produce(self.broker, topic, records, transactional_id=self.name, version=version))
        if error == "NONE":
            self._sequences[topic] = self._sequences.get(topic, 0) + 1
        return error

    def write(self, topic: str, timestamp: int | None = None) -> None:
        assert self.add_partition(topic) == "NONE"
        assert self.send(topic, timestamp) == "NONE"

    def end(self, *, committed: bool = True, version: int = 4, **of: Any) -> str:
        return code(self.broker.ask(EndTxnRequest, version, committed=committed, **self._identity(of)))

    def wait_for_the_end(self, topic: str) -> None:
        """The answer to an end does not wait for the marker in the log."""

        def has_a_marker() -> bool:
            found = fetch(self.broker, topic)
            return found.last_stable_offset == found.high_watermark

        wait_for(has_a_marker, READY_SECONDS, f"the end of a transaction in {topic}")

    def add_offsets(self, group: str, **of: Any) -> str:
        return code(self.broker.ask(AddOffsetsToTxnRequest, group_id=group, **self._identity(of)))

    def commit_offset(self, group: str, topic: str, *, partition: int = 0, version: int = 4, **of: Any) -> str:
        partition_entry = {"partition_index": partition, "committed_offset": 5, "committed_metadata": ""}
        fields = self._identity(of) | {"group_id": group, "topics": [{"name": topic, "partitions": [partition_entry]}]}
        return code(self.broker.ask(TxnOffsetCommitRequest, version, **fields).topics[0].partitions[0])

    def _identity(self, other: dict[str, Any]) -> dict[str, Any]:
        return {"transactional_id": self.name, "producer_id": self.id, "producer_epoch": self.epoch} | other
