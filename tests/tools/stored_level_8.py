"""Writes a data directory with the confirmed compactions of cluster level 8; see `stored_data`."""

from pathlib import Path

from chronik.testing import Connection, wait_for
from tests.support.backups import TIMEOUT, values
from tests.support.servers import single_server
from tests.tools.parity.batches import batch
from tests.tools.parity.partition import now_ms
from tests.tools.stored_level_7 import FAST_CLEANUP, LARGE_BYTES, TOPIC, TOPIC_CONFIG, dump, set_config, snapshot_states

CONFIRMED_TOPICS = ("confirmed-in-log", "confirmed-in-snapshot")
COMPACTED = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": str(10**15)}


def count_confirmations(data: Path, topic: str) -> int:
    """Returns the number of control entries of kind 7."""
    return dump(data, topic).count("TombstoneMark")


def has_tombstone(address: str, topic: str) -> bool:
    return None in values(address, topic)


def write_confirmed_compactions(data: Path) -> None:
    """Writes two topics with a tombstone whose retention has begun."""
    with single_server(data, settings=FAST_CLEANUP) as server, Connection(server.address, timeout=TIMEOUT) as client:
        for topic in CONFIRMED_TOPICS:
            _compact_a_tombstone(client, data, topic)
        # This record closes the segment with the confirmation, at whose end the replica takes a snapshot.
        _produce(client, "confirmed-in-snapshot", b"third", bytes(LARGE_BYTES))
        wait_for(lambda: any(state[0] == 6 for state in snapshot_states(data, "*")), TIMEOUT, "snapshot version 6")
    server.log_file.unlink()


def _compact_a_tombstone(connection: Connection, data: Path, topic: str) -> None:
    connection.create_topic(topic, config=TOPIC_CONFIG | COMPACTED)
    large = bytes(LARGE_BYTES)
    for key, value in [(b"deleted", b"old"), (b"deleted", None), (b"first", large), (b"second", large)]:
        _produce(connection, topic, key, value)
    wait_for(lambda: count_confirmations(data, topic), TIMEOUT, "control entry 7")
    # A further compaction would remove the segment with that entry.
    set_config(connection, TOPIC, topic, {"min.cleanable.dirty.ratio": "1"})


def _produce(connection: Connection, topic: str, key: bytes, value: bytes | None) -> None:
    assert connection.produce(topic, batch=batch([(key, value, now_ms())])).error_code == 0
