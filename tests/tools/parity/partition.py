"""Helpers for requests to a single partition. Most return that partition's result instead of the whole response."""

import time
from typing import Any

from kafka.protocol.consumer import FetchRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest
from kafka.protocol.producer import InitProducerIdRequest, ProduceRequest

from .batches import batch, batch_headers
from .broker import Broker, error_name

# The last versions that identify topics by name; later versions use topic ids.
PRODUCE_VERSION, FETCH_VERSION = 12, 12
DAY_MS = 86_400_000


def now_ms() -> int:
    return int(time.time() * 1000)


def valid_batch(count: int = 1, timestamp: int | None = None) -> bytes:
    """Returns a valid, uncompressed batch of `count` records."""
    timestamp = now_ms() if timestamp is None else timestamp
    return batch((b"k", b"v%d" % number, timestamp) for number in range(count))


def produce(
    broker: Broker, topic: str, records: bytes, *, partition: int = 0, version: int = PRODUCE_VERSION, **fields: Any
) -> Any:
    data = {"name": topic, "partition_data": [{"index": partition, "records": records}]}
    fields = {"transactional_id": None, "acks": -1, "timeout_ms": 10_000} | fields
    return broker.ask(ProduceRequest, version, topic_data=[data], **fields).responses[0].partition_responses[0]


def produce_outcome(broker: Broker, topic: str, records: bytes, **options: Any) -> dict[str, Any]:
    """Produces a batch and returns the error name, the base offset, and any rejected records and log append time."""
    response = produce(broker, topic, records, **options)
    outcome = {"code": error_name(response), "offset": response.base_offset}
    if response.record_errors:
        outcome["refused"] = [error.batch_index for error in response.record_errors]
    if response.log_append_time_ms != -1:
        outcome["append_time"] = "now" if abs(response.log_append_time_ms - now_ms()) < DAY_MS else "another"
    return outcome


def fetch_topics(broker: Broker, topics: list[dict[str, Any]], **fields: Any) -> Any:
    fields = {"max_wait_ms": 0, "min_bytes": 1, "max_bytes": 50 << 20, "session_epoch": -1} | fields
    return broker.ask(FetchRequest, FETCH_VERSION, topics=topics, **fields)


def fetch_entry(topic: str, offset: int = 0, *, partition: int = 0, **fields: Any) -> dict[str, Any]:
    """Returns the topic entry of a Fetch request for one partition."""
    fields = {"partition": partition, "fetch_offset": offset, "partition_max_bytes": 1 << 20} | fields
    fields = {"current_leader_epoch": -1, "last_fetched_epoch": -1, "log_start_offset": -1} | fields
    return {"topic": topic, "partitions": [fields]}


def fetch(broker: Broker, topic: str, offset: int = 0, *, isolation_level: int = 0, **fields: Any) -> Any:
    response = fetch_topics(broker, [fetch_entry(topic, offset, **fields)], isolation_level=isolation_level)
    return response.responses[0].partitions[0]


def stored_headers(broker: Broker, topic: str) -> list[dict[str, Any]]:
    """Returns the headers of the batches in partition 0."""
    return batch_headers(fetch(broker, topic).records)


def list_offsets(
    broker: Broker, topic: str, timestamp: int, *, version: int = 11, isolation_level: int = 0, **fields: Any
) -> Any:
    partition_entry = {"partition_index": 0, "current_leader_epoch": -1, "timestamp": timestamp} | fields
    topics = [{"name": topic, "partitions": [partition_entry]}]
    request = {"replica_id": -1, "isolation_level": isolation_level, "topics": topics, "timeout_ms": 5000}
    return broker.ask(ListOffsetsRequest, version, **request).topics[0].partitions[0]


def offset_for_leader_epoch(broker: Broker, topic: str, epoch: int, *, partition: int = 0, current: int = -1) -> Any:
    partition_entry = {"partition": partition, "current_leader_epoch": current, "leader_epoch": epoch}
    response = broker.ask(
        OffsetForLeaderEpochRequest, replica_id=-1, topics=[{"topic": topic, "partitions": [partition_entry]}]
    )
    return response.topics[0].partitions[0]


def leader_epoch(broker: Broker, topic: str) -> int:
    return list_offsets(broker, topic, -1).leader_epoch


def init_producer_id(broker: Broker, transactional_id: str | None = None, **fields: Any) -> Any:
    fields = {"transaction_timeout_ms": 60_000, "producer_id": -1, "producer_epoch": -1} | fields
    return broker.ask(InitProducerIdRequest, transactional_id=transactional_id, **fields)
