"""Frames as no library sends them: unknown requests and versions, wrong lengths, and several at once."""

from __future__ import annotations

import struct
from typing import Any

from kafka.protocol.metadata import ApiVersionsRequest, MetadataRequest

from ..broker import Broker, build, code

METADATA, API_VERSIONS, UNKNOWN = 3, 18, 999
ALL_TOPICS = struct.pack(">i", -1)
LARGEST = 100 << 20


def unknown_requests(broker: Broker) -> Any:
    frames = {
        "key": _request(UNKNOWN, 0),
        "negative_key": _request(-1, 0),
        "version": _request(METADATA, 99, ALL_TOPICS),
        "negative_version": _request(METADATA, -1, ALL_TOPICS),
        "version_of_long_ago": _request(1, 0, b"\0" * 16),
        "of_brokers": _request(4, 7, b"\0" * 40),
    }
    return {name: _exchange_outcome(broker, frame) for name, frame in frames.items()}


def unknown_versions_of_api_versions(broker: Broker) -> Any:
    """Whoever asks what there is may do so in a version that is not."""
    response = broker.exchange(_request(API_VERSIONS, 99, b"\0\0"))
    correlation, error, count = struct.unpack_from(">ihi", response)
    offered = [struct.unpack_from(">hhh", response, 10 + 6 * number) for number in range(count)]
    return {"correlation": correlation, "error": code(error), "offered": offered, "length": len(response)}


def wrong_lengths(broker: Broker) -> Any:
    good = _request(METADATA, 1, ALL_TOPICS)
    frames = {
        "good": good,
        "nothing": struct.pack(">i", 0),
        "negative": struct.pack(">i", -5),
        "above_the_largest": struct.pack(">i", LARGEST + 1),
        "half_a_header": struct.pack(">ih", 2, METADATA),
        "half_a_body": _request(METADATA, 1, b"\0\0"),
        "more_than_a_body": _request(METADATA, 1, ALL_TOPICS + b"more"),
        "array_too_long": _request(METADATA, 1, struct.pack(">i", 1 << 30)),
        "negative_array": _request(METADATA, 1, struct.pack(">i", -2)),
        "text_too_long": _request(METADATA, 1, struct.pack(">ih", 1, 30_000)),
        "broken_utf8": _request(METADATA, 1, struct.pack(">ih", 1, 2) + b"\xff\xfe"),
        "http": b"GET / HTTP/1.1\r\n\r\n",
    }
    return {name: _exchange_outcome(broker, frame) for name, frame in frames.items()}


def clients_without_names(broker: Broker) -> Any:
    frames = {"none": None, "empty": b"", "long": b"x" * 5000, "broken_utf8": b"\xff\xfe"}
    return {
        name: _exchange_outcome(broker, _request(METADATA, 1, ALL_TOPICS, client)) for name, client in frames.items()
    }


def several_at_once(broker: Broker) -> Any:
    """Answers come in the order of the requests, though the first takes longer."""
    topics = [{"name": broker.topic()}]
    requests = [build(MetadataRequest, 9, {"topics": topics}) for _ in range(5)]
    requests.append(build(ApiVersionsRequest, 0, {}))
    frames = b""
    for number, request in enumerate(requests):
        request.with_header(correlation_id=number, client_id="parity")
        frames += request.encode(header=True, framed=True)
    responses = [broker.exchange(frames), *(broker.exchange(b"") for _ in requests[1:])]
    return [struct.unpack_from(">i", response)[0] for response in responses]


def _request(key: int, version: int, body: bytes = b"", client: bytes | None = b"parity") -> bytes:
    """A frame with the older header, which needs no library."""
    name = struct.pack(">h", -1) if client is None else struct.pack(">h", len(client)) + client
    content = struct.pack(">hhi", key, version, 7) + name + body
    return struct.pack(">i", len(content)) + content


def _exchange_outcome(broker: Broker, frame: bytes) -> str:
    try:
        broker.exchange(frame)
    except ConnectionError:
        return "closed"
    return "answered"
