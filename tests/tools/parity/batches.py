"""Builds valid and invalid record batches: kafka-python encodes the records, and header fields are then overridden."""

import struct
from collections.abc import Iterable, Sequence
from typing import Any

from crc32c import crc32c
from kafka.record.default_records import DefaultRecordBatchBuilder

HEADER = struct.Struct(">qiibIhiqqqhii")
FIELDS = (
    *("base_offset", "length", "leader_epoch", "magic", "crc", "attributes", "last_offset_delta"),
    *("first_timestamp", "max_timestamp", "producer_id", "producer_epoch", "base_sequence", "count"),
)
# The CRC covers the batch from this byte (`attributes`) to its end.
CRC_DATA_OFFSET = 21
# The size of `base_offset` and `length`, which `length` does not count.
LOG_OVERHEAD = 12

GZIP, SNAPPY, LZ4, ZSTD = 1, 2, 3, 4
LOG_APPEND_TIME, TRANSACTIONAL, CONTROL = 0x08, 0x10, 0x20

Record = tuple[bytes | None, bytes | None, int]


def batch(
    records: Iterable[Record],
    *,
    codec: int = 0,
    deltas: Sequence[int] | None = None,
    payload: bytes | None = None,
    **header: int,
) -> bytes:
    """Encodes (key, value, timestamp) records as one batch.

    ``deltas`` are the offset deltas of the records, ``payload`` replaces the encoded records, and ``header`` overrides
    header fields. The CRC is computed unless ``header`` sets it.
    """
    builder = DefaultRecordBatchBuilder(2, codec, False, -1, -1, -1, 1 << 30)
    for number, (key, value, timestamp) in enumerate(records):
        builder.append(deltas[number] if deltas else number, timestamp, key, value, [])
    data = bytes(builder.build())
    body = data[HEADER.size :] if payload is None else payload
    fields = dict(zip(FIELDS, HEADER.unpack_from(data), strict=True))
    fields |= {"length": HEADER.size - LOG_OVERHEAD + len(body)} | header
    if "crc" not in header:
        fields["crc"] = crc32c((HEADER.pack(*fields.values()) + body)[CRC_DATA_OFFSET:])
    return HEADER.pack(*fields.values()) + body


def batch_headers(data: bytes | None) -> list[dict[str, Any]]:
    """Parses the header of every batch in the records of a Fetch response, and checks each CRC."""
    headers, position = [], 0
    data = bytes(data or b"")
    while position + HEADER.size <= len(data):
        fields = dict(zip(FIELDS, HEADER.unpack_from(data, position), strict=True))
        end = position + LOG_OVERHEAD + fields["length"]
        fields["checksum_fits"] = crc32c(data[position + CRC_DATA_OFFSET : end]) == fields["crc"]
        headers.append(fields)
        position = end
    return headers
