"""The contents of a log after compaction and retention, which both brokers check every second in this area."""

from typing import Any

from kafka.record import MemoryRecords

from chronik.testing import wait_for

from ..batches import GZIP, batch
from ..broker import Broker
from ..normalize import normalize
from ..partition import DAY_MS, fetch, list_offsets, now_ms, produce, valid_batch

SETTINGS = {"log.cleaner.backoff.ms": "1000", "log.retention.check.interval.ms": "1000"}
# Kafka cleans whole segments and never compacts the active one, so these settings roll segments quickly.
# `file.delete.delay.ms` keeps its default, so that Kafka does not delete a segment while it sends from it.
FAST_CLEANUP = {"segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"}
CLEANUP_TIMEOUT_SECONDS = 40.0


def compaction(broker: Broker) -> Any:
    """The latest record of each key keeps its offset, also in compressed batches and multi-record batches."""
    topic = broker.create_topic({"cleanup.policy": "compact", **FAST_CLEANUP})
    base_ms = now_ms()
    for codec in (0, GZIP):
        produce(
            broker, topic, batch([(b"a", b"1", base_ms), (b"b", b"1", base_ms), (b"c", b"1", base_ms)], codec=codec)
        )
    produce(broker, topic, batch([(b"a", b"2", base_ms), (b"b", None, base_ms)]))
    _produce_until(broker, topic, lambda: _records(broker, topic)[0][0] > 0)
    return {
        "left": [record for record in _records(broker, topic) if record[1] != "filler"],
        "start": _log_start_offset(broker, topic),
    }


def tombstones(broker: Broker) -> Any:
    """Tombstones are removed after `delete.retention.ms`."""
    topic = broker.create_topic({"cleanup.policy": "compact", "delete.retention.ms": "100", **FAST_CLEANUP})
    produce(broker, topic, batch([(b"a", b"1", now_ms()), (b"b", b"1", now_ms())]))
    produce(broker, topic, batch([(b"a", None, now_ms())]))
    _produce_until(broker, topic, lambda: all(key != "a" for _, key, _ in _records(broker, topic)))
    return {"left": [record for record in _records(broker, topic) if record[1] != "filler"]}


def retention_by_time(broker: Broker) -> Any:
    """Expired records are deleted. A batch with one recent record is kept, even if its `max_timestamp` is old."""
    old, recent = now_ms() - 10 * DAY_MS, now_ms()
    configs = {"retention.ms": str(DAY_MS), **FAST_CLEANUP}
    all_old, mixed = broker.create_topic(configs), broker.create_topic(configs)
    produce(broker, mixed, batch([(b"k", b"old", old), (b"k", b"young", recent)], max_timestamp=old))
    produce(broker, all_old, valid_batch(3, old))
    wait_for(
        lambda: _log_start_offset(broker, all_old) == 3, CLEANUP_TIMEOUT_SECONDS, "the deletion of expired records"
    )
    return {"old": normalize(fetch(broker, all_old, 3)), "mixed": _log_start_offset(broker, mixed)}


def retention_by_size(broker: Broker) -> Any:
    topic = broker.create_topic({"retention.bytes": "1500000", "segment.bytes": "1048576"})
    for _ in range(8):
        produce(broker, topic, batch([(b"k", b"x" * 500_000, now_ms())]))
    wait_for(lambda: _log_start_offset(broker, topic) > 0, CLEANUP_TIMEOUT_SECONDS, "size-based retention")
    return {
        "keeps_what_it_should": _log_start_offset(broker, topic) <= 5,
        "end": list_offsets(broker, topic, -1).offset,
    }


def _produce_until(broker: Broker, topic: str, is_clean: Any) -> None:
    """Produces filler records until `is_clean` returns true, because only an append rolls the active segment."""

    def produce_and_check() -> bool:
        produce(broker, topic, batch([(b"filler", b"", now_ms())]))
        return bool(is_clean())

    wait_for(produce_and_check, CLEANUP_TIMEOUT_SECONDS, f"the compaction of {topic}")


def _records(broker: Broker, topic: str) -> list[list[Any]]:
    """Returns the offset, key and value of every record."""
    batches, found = MemoryRecords(bytes(fetch(broker, topic, _log_start_offset(broker, topic)).records or b"")), []
    while (record_batch := batches.next_batch()) is not None:
        found += [
            [record.offset, record.key.decode(), record.value and record.value.decode()] for record in record_batch
        ]
    return found


def _log_start_offset(broker: Broker, topic: str) -> int:
    return list_offsets(broker, topic, -2).offset
