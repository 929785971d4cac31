"""Produce with valid record batches, and with the malformed ones that faulty clients write."""

import gzip
import time
from typing import Any

from ..batches import CONTROL, GZIP, LOG_APPEND_TIME, LZ4, SNAPPY, TRANSACTIONAL, ZSTD, batch
from ..broker import Broker, error_name
from ..partition import (
    DAY_MS,
    fetch,
    init_producer_id,
    list_offsets,
    now_ms,
    produce,
    produce_outcome,
    stored_headers,
    valid_batch,
)

HOUR_MS = 3_600_000
# Enough repetitions to detect a bug that affects one write in twenty.
REPETITIONS = 200
# chronik gives a request at least 100 ms, by a clock that counts whole milliseconds.
PAUSE_SECONDS = 0.095
PAUSES_MAX = 5
TIMEOUT_ERRORS = ("NOT_LEADER_FOR_PARTITION", "REQUEST_TIMED_OUT")
CODECS = {"none": 0, "gzip": GZIP, "snappy": SNAPPY, "lz4": LZ4, "zstd": ZSTD}


def max_timestamp_left_out(broker: Broker) -> Any:
    """A batch with a `max_timestamp` of -1, as Sarama up to 1.45.0 writes it."""
    topic, base_ms = broker.create_topic(), now_ms() - HOUR_MS
    sent = produce_outcome(
        broker, topic, batch([(b"k", b"a", base_ms), (b"k", b"b", base_ms + 1000)], max_timestamp=-1)
    )
    found = list_offsets(broker, topic, base_ms + 500)
    return sent | {"stored": stored_headers(broker, topic)[0]["max_timestamp"] - base_ms, "by_time": found.offset}


def max_timestamp_of_the_first_record(broker: Broker) -> Any:
    """`max_timestamp` is the first record's, as kafkajs writes it when only some messages have a timestamp."""
    topic, base_ms = broker.create_topic(), now_ms()
    old = base_ms - 10 * DAY_MS
    sent = produce_outcome(broker, topic, batch([(b"k", b"old", old), (b"k", b"new", base_ms)], max_timestamp=old))
    found = list_offsets(broker, topic, base_ms - 1000)
    return sent | {"stored": stored_headers(broker, topic)[0]["max_timestamp"] - base_ms, "by_time": found.offset}


def timestamps_out_of_bounds(broker: Broker) -> Any:
    topic, base_ms = broker.create_topic({"message.timestamp.before.max.ms": str(HOUR_MS)}), now_ms()
    old = base_ms - 2 * HOUR_MS
    return {
        "none": produce_outcome(broker, topic, batch([(b"k", b"a", base_ms)], first_timestamp=-1, max_timestamp=-1)),
        "no_maximum": produce_outcome(broker, topic, batch([(b"k", b"a", base_ms)], max_timestamp=-1)),
        "old": produce_outcome(broker, topic, valid_batch(1, old)),
        "old_in_the_middle": produce_outcome(
            broker, topic, batch([(b"k", b"a", base_ms), (b"k", b"b", old), (b"k", b"c", base_ms)])
        ),
        "in_two_hours": produce_outcome(
            broker, topic, batch([(b"k", b"a", base_ms), (b"k", b"b", base_ms + 2 * HOUR_MS)])
        ),
    }


def records_that_are_none(broker: Broker) -> Any:
    """Batches whose payload cannot be decoded or does not match the header."""
    topic, base_ms = broker.create_topic(), now_ms()
    valid = batch([(b"k", b"v", base_ms)])
    return {
        "noise": produce_outcome(broker, topic, batch([], payload=b"\xff" * 30, count=3, last_offset_delta=2)),
        "fewer_than_counted": produce_outcome(
            broker, topic, batch([(b"k", b"v", base_ms)], count=3, last_offset_delta=2)
        ),
        "more_than_counted": produce_outcome(
            broker, topic, batch([(b"k", b"v", base_ms)] * 3, count=1, last_offset_delta=0)
        ),
        "plain_marked_as_gzip": produce_outcome(broker, topic, batch([(b"k", b"v", base_ms)], attributes=GZIP)),
        "gzip_of_noise": produce_outcome(
            broker, topic, batch([(b"k", b"v", base_ms)], payload=gzip.compress(b"\xff" * 30), attributes=GZIP)
        ),
        "no_records": produce_outcome(broker, topic, batch([], count=0)),
        "good_at_last": produce_outcome(broker, topic, valid),
    }


def offsets_inside_a_batch(broker: Broker) -> Any:
    topic = broker.create_topic()
    records = [(b"k", b"v%d" % number, now_ms()) for number in range(3)]
    return {
        "all_0": produce_outcome(broker, topic, batch(records, deltas=[0, 0, 0], last_offset_delta=2)),
        "all_0_in_gzip": produce_outcome(
            broker, topic, batch(records, deltas=[0, 0, 0], last_offset_delta=2, codec=GZIP)
        ),
        "gap": produce_outcome(broker, topic, batch(records, deltas=[0, 2, 4], last_offset_delta=4)),
        "gap_in_gzip": produce_outcome(
            broker, topic, batch(records, deltas=[0, 2, 4], last_offset_delta=4, codec=GZIP)
        ),
        "last_delta_too_small": produce_outcome(broker, topic, batch(records, last_offset_delta=0)),
        "base_offset_7": produce_outcome(broker, topic, batch(records, base_offset=7)),
    }


def records_without_a_key_in_a_compacted_topic(broker: Broker) -> Any:
    topic, base_ms = broker.create_topic({"cleanup.policy": "compact"}), now_ms()
    return {
        "all": produce_outcome(broker, topic, batch([(None, b"a", base_ms)])),
        "two_of_four": produce_outcome(
            broker,
            topic,
            batch([(b"k", b"a", base_ms), (None, b"b", base_ms), (b"k", b"c", base_ms), (None, b"d", base_ms)]),
        ),
        "none": produce_outcome(
            broker, topic, batch([(b"k", b"a", base_ms), (b"", b"b", base_ms), (b"k", None, base_ms)])
        ),
    }


def wrong_batches(broker: Broker) -> Any:
    topic, good = broker.create_topic(), valid_batch()
    wrong = {
        "checksum": batch([(b"k", b"v", now_ms())], crc=1),
        "two_batches": good + good,
        "magic_1": batch([(b"k", b"v", now_ms())], magic=1),
        "magic_3": batch([(b"k", b"v", now_ms())], magic=3),
        "cut": good[:-5],
        "length_too_small": batch([(b"k", b"v", now_ms())], length=20),
        "empty": b"",
        "control": batch([(b"\0\0\0\0", b"v", now_ms())], attributes=CONTROL),
        "codec_5": batch([(b"k", b"v", now_ms())], attributes=5),
        "codec_7": batch([(b"k", b"v", now_ms())], attributes=7),
        "transactional_without_id": batch(
            [(b"k", b"v", now_ms())], attributes=TRANSACTIONAL, producer_id=1, producer_epoch=0, base_sequence=0
        ),
    }
    return {name: _produce_error(broker, topic, records) for name, records in wrong.items()}


def wrong_requests(broker: Broker) -> Any:
    topic = broker.create_topic()
    return {
        "acks_2": _produce_error(broker, topic, valid_batch(), acks=2),
        "partition_9": _produce_error(broker, topic, valid_batch(), partition=9),
        "partition_negative": _produce_error(broker, topic, valid_batch(), partition=-1),
        "unknown_topic": _produce_error(broker, broker.unique_name(), valid_batch()),
        "empty_topic": _produce_error(broker, "", valid_batch()),
        "timeout_0": _errors_with_timeout_0(broker, topic),
        "zstd_in_version_6": _produce_error(broker, topic, batch([(b"k", b"v", now_ms())], codec=ZSTD), version=6),
        "zstd_in_version_7": _produce_error(broker, topic, batch([(b"k", b"v", now_ms())], codec=ZSTD), version=7),
        "version_3": _produce_error(broker, topic, valid_batch(), version=3),
    }


def too_large(broker: Broker) -> Any:
    topic = broker.create_topic({"max.message.bytes": "1000"})
    large = [(b"k", b"x" * 2000, now_ms())]
    return {
        "plain": produce_outcome(broker, topic, batch(large)),
        "compressed_small_enough": produce_outcome(broker, topic, batch(large, codec=GZIP)),
        "compresses_well": produce_outcome(
            broker, broker.create_topic(), batch([(b"k", b"x" * 5_000_000, now_ms())], codec=ZSTD)
        ),
        "compresses_well_and_compacted": produce_outcome(
            broker,
            broker.create_topic({"cleanup.policy": "compact"}),
            batch([(b"k", b"x" * 5_000_000, now_ms())], codec=GZIP),
        ),
    }


def log_append_time(broker: Broker) -> Any:
    topic, base_ms = broker.create_topic({"message.timestamp.type": "LogAppendTime"}), now_ms() - 10 * DAY_MS
    sent = produce_outcome(broker, topic, valid_batch(2, base_ms))
    header = stored_headers(broker, topic)[0]
    return {
        "sent": sent,
        "attributes": header["attributes"],
        "max_is_now": abs(header["max_timestamp"] - now_ms()) < HOUR_MS,
        "first_is_kept": header["first_timestamp"] == base_ms,
        "by_time": list_offsets(broker, topic, base_ms + 1).offset,
        "claimed_by_the_producer": produce_outcome(
            broker, topic, batch([(b"k", b"v", base_ms)], attributes=LOG_APPEND_TIME)
        ),
    }


def log_append_time_claimed_by_the_producer(broker: Broker) -> Any:
    topic = broker.create_topic()
    sent = produce_outcome(broker, topic, batch([(b"k", b"v", now_ms())], attributes=LOG_APPEND_TIME))
    return sent | {"attributes": [header["attributes"] for header in stored_headers(broker, topic)]}


def compression(broker: Broker) -> Any:
    """The codec that is stored for each combination of producer codec and `compression.type`."""
    stored_codecs = {}
    for compression_type in ("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"):
        topic = broker.create_topic({"compression.type": compression_type})
        for codec in CODECS.values():
            assert error_name(produce(broker, topic, batch([(b"k", b"v" * 100, now_ms())] * 2, codec=codec))) == "NONE"
        headers = stored_headers(broker, topic)
        assert all(header["checksum_fits"] for header in headers)
        stored_codecs[compression_type] = [
            next(name for name, bit in CODECS.items() if bit == header["attributes"]) for header in headers
        ]
    return stored_codecs


def sequence_numbers(broker: Broker) -> Any:
    topic, identity = broker.create_topic(), init_producer_id(broker)

    def send(sequence: int, epoch: int = 0, count: int = 1) -> Any:
        records = [(b"k", b"v", now_ms())] * count
        fields = {"producer_id": identity.producer_id, "producer_epoch": epoch, "base_sequence": sequence}
        response = produce(broker, topic, batch(records, **fields))
        return [error_name(response), response.base_offset]

    return {
        "in_order": [send(sequence) for sequence in range(7)],
        "last_again": send(6),
        "third_again": send(2),
        "first_again": send(0),
        "gap": send(9),
        "two_from_the_last": send(6, count=2),
        "new_epoch_not_from_0": send(7, epoch=1),
        "new_epoch": send(0, epoch=1),
        "old_epoch": send(7),
        "without": send(-1, epoch=1),
        "epoch_negative": send(1, epoch=-1),
    }


def producers_the_broker_does_not_know(broker: Broker) -> Any:
    topic = broker.create_topic()
    fields = {"producer_id": init_producer_id(broker).producer_id, "producer_epoch": 0}
    return {
        "begins_late": produce_outcome(broker, topic, batch([(b"k", b"v", now_ms())], base_sequence=7, **fields)),
        "goes_on": produce_outcome(broker, topic, batch([(b"k", b"v", now_ms())], base_sequence=8, **fields)),
        "id_never_given": produce_outcome(
            broker, topic, batch([(b"k", b"v", now_ms())], producer_id=1 << 40, producer_epoch=3, base_sequence=0)
        ),
    }


def batches_come_back_as_sent(broker: Broker) -> Any:
    topic, sent = broker.create_topic(), valid_batch(3)
    produce(broker, topic, sent)
    fetched = bytes(fetch(broker, topic).records)
    return {"length": len(fetched) == len(sent), "all_but_offset_and_epoch": fetched[16:] == sent[16:]}


def _errors_with_timeout_0(broker: Broker, topic: str) -> list[str]:
    """Returns the distinct results, except for a few timeouts that a pause of the machine explains."""
    errors, pauses = set(), 0
    for _ in range(REPETITIONS):
        began = time.monotonic()
        error = _produce_error(broker, topic, valid_batch(), timeout_ms=0)
        if error in TIMEOUT_ERRORS and time.monotonic() - began > PAUSE_SECONDS and pauses < PAUSES_MAX:
            pauses += 1
        else:
            errors.add(error)
    return sorted(errors)


def _produce_error(broker: Broker, topic: str, records: bytes, **options: Any) -> str:
    try:
        return error_name(produce(broker, topic, records, **options))
    except ConnectionError:
        return "closed"
