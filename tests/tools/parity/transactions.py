"""A transactional producer that sends exactly the requests that a scenario specifies, including invalid ones."""

from typing import Any

from kafka.protocol.producer import (
    AddOffsetsToTxnRequest,
    AddPartitionsToTxnRequest,
    EndTxnRequest,
    TxnOffsetCommitRequest,
)

from chronik.testing import wait_for

from .batches import TRANSACTIONAL, batch
from .broker import READY_SECONDS, Broker, error_name
from .partition import fetch, init_producer_id, now_ms, produce

CONCURRENT_TRANSACTIONS = "CONCURRENT_TRANSACTIONS"


class TransactionalProducer:
    """A producer that defaults to transaction version 1, where the client adds each partition before writing."""

    def __init__(self, broker: Broker, name: str | None = None, **fields: Any) -> None:
        self.broker = broker
        self.name = name or broker.unique_name()
        identity = init_producer_id(broker, self.name, **fields)
        self.id, self.epoch = identity.producer_id, identity.producer_epoch
        self._sequences: dict[str, int] = {}

    def add_partition(self, topic: str, partition: int = 0, **overrides: Any) -> str:
        """Sends AddPartitionsToTxn and returns the error name. Retries while the previous transaction completes."""
        fields = self._producer_fields(overrides) | {"topics": [{"name": topic, "partitions": [partition]}]}
        error = CONCURRENT_TRANSACTIONS

        def try_add() -> bool:
            nonlocal error
            request = {f"v3_and_below_{name}": value for name, value in fields.items()}
            response = self.broker.ask(AddPartitionsToTxnRequest, 3, **request)
            error = error_name(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
            return error != CONCURRENT_TRANSACTIONS

        wait_for(try_add, READY_SECONDS, f"the end of a transaction of {self.name}")
        return error

    def send(self, topic: str, timestamp: int | None = None, *, version: int = 11, **header: int) -> str:
        """Produces one record without adding the partition first, and returns the error name."""
        fields = {"producer_id": self.id, "producer_epoch": self.epoch, "base_sequence": self._sequences.get(topic, 0)}
        fields |= {"attributes": TRANSACTIONAL} | header
        records = batch([(b"k", b"v", timestamp or now_ms())], **fields)
        error = error_name(produce(self.broker, topic, records, transactional_id=self.name, version=version))
        if error == "NONE":
            self._sequences[topic] = self._sequences.get(topic, 0) + 1
        return error

    def write(self, topic: str, timestamp: int | None = None) -> None:
        """Adds partition 0 to the transaction and produces one record. Both steps must succeed."""
        assert self.add_partition(topic) == "NONE"
        assert self.send(topic, timestamp) == "NONE"

    def end(self, *, committed: bool = True, version: int = 4, **overrides: Any) -> str:
        return error_name(
            self.broker.ask(EndTxnRequest, version, committed=committed, **self._producer_fields(overrides))
        )

    def wait_for_marker(self, topic: str) -> None:
        """Waits until partition 0 has no open transaction. Kafka responds to EndTxn before the marker is in the log."""

        def has_marker() -> bool:
            partition = fetch(self.broker, topic)
            return partition.last_stable_offset == partition.high_watermark

        wait_for(has_marker, READY_SECONDS, f"the end of a transaction in {topic}")

    def add_offsets(self, group: str, **overrides: Any) -> str:
        return error_name(self.broker.ask(AddOffsetsToTxnRequest, group_id=group, **self._producer_fields(overrides)))

    def commit_offset(self, group: str, topic: str, *, partition: int = 0, version: int = 4, **overrides: Any) -> str:
        partition_entry = {"partition_index": partition, "committed_offset": 5, "committed_metadata": ""}
        fields = self._producer_fields(overrides) | {
            "group_id": group,
            "topics": [{"name": topic, "partitions": [partition_entry]}],
        }
        return error_name(self.broker.ask(TxnOffsetCommitRequest, version, **fields).topics[0].partitions[0])

    def _producer_fields(self, overrides: dict[str, Any]) -> dict[str, Any]:
        return {"transactional_id": self.name, "producer_id": self.id, "producer_epoch": self.epoch} | overrides
