"""Writes and reads without a client library, which would take much of a small machine from the brokers.

Responses are parsed in place, and any error code fails the load.
"""

import math
import selectors
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from chronik import _chronik
from chronik.testing import Connection
from tests.support.servers import Servers

from .clients import TIMEOUT_SECONDS
from .machine import Work, start_stopwatch

# The defaults of the Java client.
IN_FLIGHT, PARTITION_BYTES_MAX = 5, 1 << 20
PRODUCE_VERSION, FETCH_VERSION = 7, 11
# The bytes of a response before its first partition, without the length prefix and the topic's name.
PRODUCE_HEADER_BYTES, FETCH_HEADER_BYTES = 14, 24
THROTTLE_TIME_BYTES = 4
# The index and the error code of a partition. A fetch also has the high watermark and the size of the records.
PRODUCED, FETCHED = struct.Struct(">ih24x"), struct.Struct(">ihq24xi")
# The base offset, the length and the last offset delta. The length does not count the first two fields.
BATCH, LOG_OVERHEAD = struct.Struct(">qi11xi"), 12
OVERHEAD_BYTES_MAX = 1 << 16


def produce(
    servers: Servers,
    topic: str,
    batch: bytes,
    *,
    seconds: float = math.inf,
    count: float = math.inf,
    acks: int = -1,
    per_leader: bool = False,
    in_flight: int = IN_FLIGHT,
) -> Work:
    """Writes a batch repeatedly, on one connection per partition, and counts the batches.

    With `per_leader`, each leader has one connection instead, and a request has a batch for each of its partitions.
    The load ends after `seconds`, or when each partition has `count` batches, but not before it has `in_flight`.
    """
    buffer = memoryview(bytearray(OVERHEAD_BYTES_MAX))
    led = _partitions_by_leader(servers, topic).items()
    targets = list(led) if per_leader else [(address, [index]) for address, partitions in led for index in partitions]
    with ExitStack() as stack, selectors.DefaultSelector() as selector:
        writers, acknowledged = {}, 0
        for address, partitions in targets:
            connection = stack.enter_context(Connection(address, timeout=TIMEOUT_SECONDS))
            fields = produce_fields(topic, partitions, batch) | {"acks": acks}
            key, body = _chronik.encode_request("Produce", PRODUCE_VERSION, fields)
            selector.register(connection.socket, selectors.EVENT_READ, connection)
            writers[connection] = key, PRODUCE_VERSION, body
        stop, began = start_stopwatch(servers), time.monotonic()
        for connection, request in list(writers.items()) * in_flight:
            connection.send(*request)
        sent, pending = dict.fromkeys(writers, in_flight), in_flight * len(writers)
        while pending:
            if not (ready := selector.select(TIMEOUT_SECONDS)):
                raise TimeoutError(f"no write to {topic} was acknowledged within {TIMEOUT_SECONDS} s")
            for connection in (key.data for key, _ in ready):
                acknowledged += _receive_acknowledgements(connection, topic, buffer)
                if sent[connection] < count and time.monotonic() - began < seconds:
                    connection.send(*writers[connection])
                    sent[connection] += 1
                else:
                    pending -= 1
        return stop(acknowledged)


def serial_rate(connection: Connection, topic: str, batch: bytes, count: int) -> float:
    """Writes a batch `count` times to partition 0, with one request in flight, and returns the batches per second."""
    buffer = memoryview(bytearray(OVERHEAD_BYTES_MAX))
    key, body = _chronik.encode_request("Produce", PRODUCE_VERSION, produce_fields(topic, [0], batch))
    began = time.perf_counter()
    for _ in range(count):
        connection.send(key, PRODUCE_VERSION, body)
        _receive_acknowledgements(connection, topic, buffer)
    return count / (time.perf_counter() - began)


def produce_fields(topic: str, partitions: list[int], batch: bytes) -> dict[str, object]:
    data = [{"index": partition, "records": batch} for partition in partitions]
    return {"acks": -1, "timeout_ms": TIMEOUT_SECONDS * 1_000, "topic_data": [{"name": topic, "partition_data": data}]}


def read(servers: Servers, topic: str, seconds: float) -> Work:
    """Reads a whole topic repeatedly for at least `seconds`, and counts the bytes of complete batches.

    Like a consumer, it keeps one fetch in flight to each leader.
    """
    led = _partitions_by_leader(servers, topic)
    stop, began = start_stopwatch(servers), time.monotonic()

    def read_at(address: str, partitions: list[int]) -> int:
        buffer = memoryview(bytearray(len(partitions) * PARTITION_BYTES_MAX + OVERHEAD_BYTES_MAX))
        with Connection(address, timeout=TIMEOUT_SECONDS) as connection:
            size = _read_to_end(connection, topic, partitions, buffer)
            while time.monotonic() - began < seconds:
                size += _read_to_end(connection, topic, partitions, buffer)
        return size

    with ThreadPoolExecutor(len(servers)) as readers:
        size = sum(readers.map(read_at, led, led.values()))
    return stop(size)


def _read_to_end(connection: Connection, topic: str, partitions: list[int], buffer: memoryview) -> int:
    offsets, size, deadline = dict.fromkeys(partitions, 0), 0, time.monotonic() + TIMEOUT_SECONDS
    limits = {"max_wait_ms": TIMEOUT_SECONDS * 1_000, "min_bytes": 1, "max_bytes": len(buffer)}
    while offsets:
        if time.monotonic() > deadline:
            raise TimeoutError(f"{topic} was not read within {TIMEOUT_SECONDS} s")
        requested = [
            {"partition": partition, "fetch_offset": offset, "partition_max_bytes": PARTITION_BYTES_MAX}
            for partition, offset in offsets.items()
        ]
        connection.start("Fetch", FETCH_VERSION, topics=[{"topic": topic, "partitions": requested}], **limits)
        rest = _receive(connection, buffer)[FETCH_HEADER_BYTES + len(topic) :]
        for _ in requested:
            partition, error, high_watermark, length = FETCHED.unpack_from(rest)
            if error:
                raise RuntimeError(f"a fetch of {topic}/{partition} failed with the error code {error}")
            position, end = FETCHED.size, FETCHED.size + max(length, 0)
            while position + BATCH.size <= end:
                base_offset, length, last_delta = BATCH.unpack_from(rest, position)
                position += LOG_OVERHEAD + length
                # Kafka ends a response with a partial batch.
                if position <= end:
                    offsets[partition] = base_offset + last_delta + 1
                    size += LOG_OVERHEAD + length
            if offsets[partition] >= high_watermark:
                del offsets[partition]
            rest = rest[end:]
    return size


def _receive_acknowledgements(connection: Connection, topic: str, buffer: memoryview) -> int:
    """Receives one Produce response, and returns the number of its partitions."""
    results = _receive(connection, buffer)[PRODUCE_HEADER_BYTES + len(topic) : -THROTTLE_TIME_BYTES]
    for partition, error in PRODUCED.iter_unpack(results):
        if error:
            raise RuntimeError(f"a write to {topic}/{partition} failed with the error code {error}")
    return len(results) // PRODUCED.size


def _receive(connection: Connection, buffer: memoryview) -> memoryview:
    def fill(target: memoryview) -> memoryview:
        rest = target
        while rest:
            if not (count := connection.socket.recv_into(rest)):
                raise ConnectionError(f"{connection.address} closed the connection")
            rest = rest[count:]
        return target

    if (length := int.from_bytes(fill(buffer[:4]), "big")) > len(buffer):
        raise RuntimeError(f"{connection.address} sent a response of {length} bytes; expected at most {len(buffer)}")
    return fill(buffer[:length])


def _partitions_by_leader(servers: Servers, topic: str) -> dict[str, list[int]]:
    with Connection(servers[1].address, timeout=TIMEOUT_SECONDS) as connection:
        (found,) = connection.metadata([topic]).topics
    led: dict[str, list[int]] = {}
    for partition in found.partitions:
        led.setdefault(servers[partition.leader].address, []).append(partition.index)
    return led
