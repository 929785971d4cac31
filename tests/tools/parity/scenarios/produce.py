"""What becomes of record batches, good ones and such as careless clients write."""

from __future__ import annotations

import gzip
from typing import Any

from ..batches import CONTROL, GZIP, LOG_APPEND_TIME, LZ4, SNAPPY, TRANSACTIONAL, ZSTD, batch
from ..broker import Broker, code
from ..partition import DAY_MS, fetch, list_offsets, now, outcome, plain, produce, producer_id, stored

HOUR_MS = 3_600_000
# As many times as it takes to see a fault that shows itself in one write of twenty.
OFTEN = 200
CODECS = {"none": 0, "gzip": GZIP, "snappy": SNAPPY, "lz4": LZ4, "zstd": ZSTD}


def max_timestamp_left_out(broker: Broker) -> Any:
    """Sarama up to 1.45.0 writes -1."""
    topic, then = broker.topic(), now() - HOUR_MS
    sent = outcome(broker, topic, batch([(b"k", b"a", then), (b"k", b"b", then + 1000)], max_timestamp=-1))
    found = list_offsets(broker, topic, then + 500)
    return sent | {"stored": stored(broker, topic)[0]["max_timestamp"] - then, "by_time": found.offset}


def max_timestamp_of_the_first_record(broker: Broker) -> Any:
    """What kafkajs writes when only some messages of a send have a timestamp."""
    topic, then = broker.topic(), now()
    old = then - 10 * DAY_MS
    sent = outcome(broker, topic, batch([(b"k", b"old", old), (b"k", b"new", then)], max_timestamp=old))
    found = list_offsets(broker, topic, then - 1000)
    return sent | {"stored": stored(broker, topic)[0]["max_timestamp"] - then, "by_time": found.offset}


def timestamps_out_of_bounds(broker: Broker) -> Any:
    topic, then = broker.topic({"message.timestamp.before.max.ms": str(HOUR_MS)}), now()
    old = then - 2 * HOUR_MS
    return {
        "none": outcome(broker, topic, batch([(b"k", b"a", then)], first_timestamp=-1, max_timestamp=-1)),
        "no_maximum": outcome(broker, topic, batch([(b"k", b"a", then)], max_timestamp=-1)),
        "old": outcome(broker, topic, plain(1, old)),
        "old_in_the_middle": outcome(broker, topic, batch([(b"k", b"a", then), (b"k", b"b", old), (b"k", b"c", then)])),
        "in_two_hours": outcome(broker, topic, batch([(b"k", b"a", then), (b"k", b"b", then + 2 * HOUR_MS)])),
    }


def records_that_are_none(broker: Broker) -> Any:
    topic, then = broker.topic(), now()
    one = batch([(b"k", b"v", then)])
    return {
        "noise": outcome(broker, topic, batch([], payload=b"\xff" * 30, count=3, last_offset_delta=2)),
        "fewer_than_counted": outcome(broker, topic, batch([(b"k", b"v", then)], count=3, last_offset_delta=2)),
        "more_than_counted": outcome(broker, topic, batch([(b"k", b"v", then)] * 3, count=1, last_offset_delta=0)),
        "plain_marked_as_gzip": outcome(broker, topic, batch([(b"k", b"v", then)], attributes=GZIP)),
        "gzip_of_noise": outcome(
            broker, topic, batch([(b"k", b"v", then)], payload=gzip.compress(b"\xff" * 30), attributes=GZIP)
        ),
        "no_records": outcome(broker, topic, batch([], count=0)),
        "good_at_last": outcome(broker, topic, one),
    }


def offsets_inside_a_batch(broker: Broker) -> Any:
    topic = broker.topic()
    three = [(b"k", b"v%d" % number, now()) for number in range(3)]
    return {
        "all_0": outcome(broker, topic, batch(three, deltas=[0, 0, 0], last_offset_delta=2)),
        "all_0_in_gzip": outcome(broker, topic, batch(three, deltas=[0, 0, 0], last_offset_delta=2, codec=GZIP)),
        "gap": outcome(broker, topic, batch(three, deltas=[0, 2, 4], last_offset_delta=4)),
        "gap_in_gzip": outcome(broker, topic, batch(three, deltas=[0, 2, 4], last_offset_delta=4, codec=GZIP)),
        "last_delta_too_small": outcome(broker, topic, batch(three, last_offset_delta=0)),
        "base_offset_7": outcome(broker, topic, batch(three, base_offset=7)),
    }


def records_without_a_key_in_a_compacted_topic(broker: Broker) -> Any:
    topic, then = broker.topic({"cleanup.policy": "compact"}), now()
    return {
        "all": outcome(broker, topic, batch([(None, b"a", then)])),
        "two_of_four": outcome(
            broker, topic, batch([(b"k", b"a", then), (None, b"b", then), (b"k", b"c", then), (None, b"d", then)])
        ),
        "none": outcome(broker, topic, batch([(b"k", b"a", then), (b"", b"b", then), (b"k", None, then)])),
    }


def wrong_batches(broker: Broker) -> Any:
    topic, good = broker.topic(), plain()
    wrong = {
        "checksum": batch([(b"k", b"v", now())], crc=1),
        "two_batches": good + good,
        "magic_1": batch([(b"k", b"v", now())], magic=1),
        "magic_3": batch([(b"k", b"v", now())], magic=3),
        "cut": good[:-5],
        "length_too_small": batch([(b"k", b"v", now())], length=20),
        "empty": b"",
        "control": batch([(b"\0\0\0\0", b"v", now())], attributes=CONTROL),
        "codec_5": batch([(b"k", b"v", now())], attributes=5),
        "codec_7": batch([(b"k", b"v", now())], attributes=7),
        "transactional_without_id": batch(
            [(b"k", b"v", now())], attributes=TRANSACTIONAL, producer_id=1, producer_epoch=0, base_sequence=0
        ),
    }
    return {name: _code(broker, topic, records) for name, records in wrong.items()}


def wrong_requests(broker: Broker) -> Any:
    topic = broker.topic()
    return {
        "acks_2": _code(broker, topic, plain(), acks=2),
        "partition_9": _code(broker, topic, plain(), partition=9),
        "partition_negative": _code(broker, topic, plain(), partition=-1),
        "unknown_topic": _code(broker, broker.name(), plain()),
        "empty_topic": _code(broker, "", plain()),
        "timeout_0": sorted({_code(broker, topic, plain(), timeout_ms=0) for _ in range(OFTEN)}),
        "zstd_in_version_6": _code(broker, topic, batch([(b"k", b"v", now())], codec=ZSTD), version=6),
        "zstd_in_version_7": _code(broker, topic, batch([(b"k", b"v", now())], codec=ZSTD), version=7),
        "version_3": _code(broker, topic, plain(), version=3),
    }


def too_large(broker: Broker) -> Any:
    topic = broker.topic({"max.message.bytes": "1000"})
    large = [(b"k", b"x" * 2000, now())]
    return {
        "plain": outcome(broker, topic, batch(large)),
        "compressed_small_enough": outcome(broker, topic, batch(large, codec=GZIP)),
        "compresses_well": outcome(broker, broker.topic(), batch([(b"k", b"x" * 5_000_000, now())], codec=ZSTD)),
        "compresses_well_and_compacted": outcome(
            broker,
            broker.topic({"cleanup.policy": "compact"}),
            batch([(b"k", b"x" * 5_000_000, now())], codec=GZIP),
        ),
    }


def log_append_time(broker: Broker) -> Any:
    topic, then = broker.topic({"message.timestamp.type": "LogAppendTime"}), now() - 10 * DAY_MS
    sent = outcome(broker, topic, plain(2, then))
    header = stored(broker, topic)[0]
    return {
        "sent": sent,
        "attributes": header["attributes"],
        "max_is_now": abs(header["max_timestamp"] - now()) < HOUR_MS,
        "first_is_kept": header["first_timestamp"] == then,
        "by_time": list_offsets(broker, topic, then + 1).offset,
        "claimed_by_the_producer": outcome(broker, topic, batch([(b"k", b"v", then)], attributes=LOG_APPEND_TIME)),
    }


def log_append_time_claimed_by_the_producer(broker: Broker) -> Any:
    topic = broker.topic()
    sent = outcome(broker, topic, batch([(b"k", b"v", now())], attributes=LOG_APPEND_TIME))
    return sent | {"attributes": [header["attributes"] for header in stored(broker, topic)]}


def compression(broker: Broker) -> Any:
    """Each codec into a topic of each `compression.type`: the codec that is kept."""
    kept = {}
    for compression_type in ("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"):
        topic = broker.topic({"compression.type": compression_type})
        for codec in CODECS.values():
            assert code(produce(broker, topic, batch([(b"k", b"v" * 100, now())] * 2, codec=codec))) == "NONE"
        headers = stored(broker, topic)
        assert all(header["checksum_fits"] for header in headers)
        kept[compression_type] = [
            next(name for name, bit in CODECS.items() if bit == one["attributes"]) for one in headers
        ]
    return kept


def sequence_numbers(broker: Broker) -> Any:
    topic, identity = broker.topic(), producer_id(broker)

    def send(sequence: int, epoch: int = 0, count: int = 1) -> Any:
        records = [(b"k", b"v", now())] * count
        fields = {"producer_id": identity.producer_id, "producer_epoch": epoch, "base_sequence": sequence}
        response = produce(broker, topic, batch(records, **fields))
        return [code(response), response.base_offset]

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
    topic = broker.topic()
    fields = {"producer_id": producer_id(broker).producer_id, "producer_epoch": 0}
    return {
        "begins_late": outcome(broker, topic, batch([(b"k", b"v", now())], base_sequence=7, **fields)),
        "goes_on": outcome(broker, topic, batch([(b"k", b"v", now())], base_sequence=8, **fields)),
        "id_never_given": outcome(
            broker, topic, batch([(b"k", b"v", now())], producer_id=1 << 40, producer_epoch=3, base_sequence=0)
        ),
    }


def batches_come_back_as_sent(broker: Broker) -> Any:
    topic, sent = broker.topic(), plain(3)
    produce(broker, topic, sent)
    got = bytes(fetch(broker, topic).records)
    return {"length": len(got) == len(sent), "all_but_offset_and_epoch": got[16:] == sent[16:]}


def _code(broker: Broker, topic: str, records: bytes, **options: Any) -> str:
    try:
        return code(produce(broker, topic, records, **options))
    except ConnectionError:
        return "closed"
