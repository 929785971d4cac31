"""The encoding of uncompressed record batches, and the decoding of fetched batches."""

import time
from collections.abc import Sequence

from ... import _chronik
from ...record import Record


def encode_batch(
    values: Sequence[bytes],
    *,
    key: bytes | None = None,
    producer_id: int = -1,
    producer_epoch: int = -1,
    base_sequence: int = -1,
    timestamp_ms: int | None = None,
) -> bytes:
    """Encodes values as one uncompressed record batch.

    Args:
        values: The record values.
        key: The key of every record.
        producer_id: The ID of an idempotent producer, or -1.
        producer_epoch: The epoch of that producer, or -1.
        base_sequence: The sequence number of the first record, or -1.
        timestamp_ms: The timestamp in milliseconds since the Unix epoch. The default is the current time.

    Returns:
        The batch in Kafka's wire format.

    Example:
        connection.produce("orders", batch=encode_batch([b"paid"], key=b"alice"))
    """
    now_ms = int(time.time() * 1000) if timestamp_ms is None else timestamp_ms
    return _chronik.encode_batch(list(values), key, (producer_id, producer_epoch, base_sequence), now_ms)


def decode_records(data: bytes, topic: str = "", partition: int = -1) -> list[Record]:
    """Decodes record batches. Like Kafka's clients, it ignores an incomplete batch at the end.

    Args:
        data: Batches in Kafka's wire format.
        topic: The topic to name in the records. A batch does not contain it.
        partition: The partition to name in the records.

    Returns:
        The records, including transaction markers.

    Raises:
        DecodeError: A batch is corrupt.

    Example:
        records = decode_records(fetch_at(node, "orders").data)
    """
    return _chronik.decode_records(data, topic, partition)
