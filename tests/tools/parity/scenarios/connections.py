"""Frames that client libraries do not normally send: unknown APIs and versions, wrong lengths, and mixed pipelines."""

import struct
from typing import Any

from kafka.protocol.metadata import ApiVersionsRequest, MetadataRequest

from ..broker import Broker, build_message, error_name

METADATA, API_VERSIONS, UNKNOWN = 3, 18, 999
ALL_TOPICS = struct.pack(">i", -1)
REQUEST_BYTES_MAX = 100 << 20


def unknown_requests(broker: Broker) -> Any:
    frames = {
        "key": _encode_request(UNKNOWN, 0),
        "negative_key": _encode_request(-1, 0),
        "version": _encode_request(METADATA, 99, ALL_TOPICS),
        "negative_version": _encode_request(METADATA, -1, ALL_TOPICS),
        "version_of_long_ago": _encode_request(1, 0, b"\0" * 16),
        "of_brokers": _encode_request(4, 7, b"\0" * 40),
    }
    return {name: _exchange_outcome(broker, frame) for name, frame in frames.items()}


def unknown_versions_of_api_versions(broker: Broker) -> Any:
    """ApiVersions in an unsupported version gets a response with the supported range, not a closed connection."""
    response = broker.exchange(_encode_request(API_VERSIONS, 99, b"\0\0"))
    correlation, error, count = struct.unpack_from(">ihi", response)
    advertised = [struct.unpack_from(">hhh", response, 10 + 6 * number) for number in range(count)]
    return {"correlation": correlation, "error": error_name(error), "offered": advertised, "length": len(response)}


def wrong_lengths(broker: Broker) -> Any:
    good = _encode_request(METADATA, 1, ALL_TOPICS)
    frames = {
        "good": good,
        "nothing": struct.pack(">i", 0),
        "negative": struct.pack(">i", -5),
        "above_the_largest": struct.pack(">i", REQUEST_BYTES_MAX + 1),
        "half_a_header": struct.pack(">ih", 2, METADATA),
        "half_a_body": _encode_request(METADATA, 1, b"\0\0"),
        "more_than_a_body": _encode_request(METADATA, 1, ALL_TOPICS + b"more"),
        "array_too_long": _encode_request(METADATA, 1, struct.pack(">i", 1 << 30)),
        "negative_array": _encode_request(METADATA, 1, struct.pack(">i", -2)),
        "text_too_long": _encode_request(METADATA, 1, struct.pack(">ih", 1, 30_000)),
        "broken_utf8": _encode_request(METADATA, 1, struct.pack(">ih", 1, 2) + b"\xff\xfe"),
        "http": b"GET / HTTP/1.1\r\n\r\n",
    }
    return {name: _exchange_outcome(broker, frame) for name, frame in frames.items()}


def clients_without_names(broker: Broker) -> Any:
    """Client ids that are null, empty, very long or invalid UTF-8."""
    frames = {"none": None, "empty": b"", "long": b"x" * 5000, "broken_utf8": b"\xff\xfe"}
    return {
        name: _exchange_outcome(broker, _encode_request(METADATA, 1, ALL_TOPICS, client))
        for name, client in frames.items()
    }


def several_at_once(broker: Broker) -> Any:
    """Pipelined requests get their responses in request order, even if an earlier request takes longer."""
    topics = [{"name": broker.create_topic()}]
    requests = [build_message(MetadataRequest, 9, {"topics": topics}) for _ in range(5)]
    requests.append(build_message(ApiVersionsRequest, 0, {}))
    frames = b""
    for number, request in enumerate(requests):
        request.with_header(correlation_id=number, client_id="parity")
        frames += request.encode(header=True, framed=True)
    responses = [broker.exchange(frames), *(broker.exchange(b"") for _ in requests[1:])]
    return [struct.unpack_from(">i", response)[0] for response in responses]


def _encode_request(key: int, version: int, body: bytes = b"", client: bytes | None = b"parity") -> bytes:
    """Encodes a request frame with the non-flexible header (version 1) and correlation id 7."""
    name = struct.pack(">h", -1) if client is None else struct.pack(">h", len(client)) + client
    content = struct.pack(">hhi", key, version, 7) + name + body
    return struct.pack(">i", len(content)) + content


def _exchange_outcome(broker: Broker, frame: bytes) -> str:
    try:
        broker.exchange(frame)
    except ConnectionError:
        return "closed"
    return "answered"
