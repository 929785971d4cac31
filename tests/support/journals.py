"""Creates data directories whose newest records are only in the journal."""

from pathlib import Path

from chronik.testing import Connection, wait_for
from tests.support.backups import TIMEOUT, serve

TOPIC = "orders"
# The tests write less than this to a journal.
USED_BYTES_MAX = 4 << 20


def produce(connection: Connection, written: list[str], count: int, padding: int = 0) -> None:
    """Produces records one at a time, and adds their values to `written`."""
    for _ in range(count):
        written.append(f"order-{len(written):06}" + "x" * padding)
        assert connection.produce(TOPIC, [written[-1].encode()]).error_code == 0


def produce_until_journaled(connection: Connection, data: Path) -> list[str]:
    """Creates a topic, and writes to it until the node uses its journal. Returns the values."""
    connection.create_topic(TOPIC, config={"retention.ms": "-1"})
    journal, written = data / "node" / "journal", []

    def is_journaled() -> bool:
        produce(connection, written, 100)
        if not journal.exists():
            return False
        with journal.open("rb") as file:
            return written[-1].encode() in file.read(USED_BYTES_MAX)

    wait_for(is_journaled, TIMEOUT, "a record in the journal")
    return written


def wait_for_segment(data: Path, value: str) -> Path:
    """Waits until the node has written a value to its segment, and returns that file."""

    def find() -> list[Path]:
        return [path for path in data.glob("*/*.log") if value.encode() in path.read_bytes()]

    wait_for(find, TIMEOUT, "a record in its segment")
    (segment,) = find()
    return segment


def write_and_cut_power(data: Path, unsynced_records: int = 20, large_records: int = 0) -> list[str]:
    """Kills a busy server, and removes its last writes from their segment as a power failure would.

    The large records come last, and have 200 kB each.
    """
    with serve(data) as server, Connection(server.address, timeout=TIMEOUT) as connection:
        written = produce_until_journaled(connection, data)
        segment = wait_for_segment(data, written[-1])
        length = segment.stat().st_size
        produce(connection, written, unsynced_records)
        produce(connection, written, large_records, padding=200_000)
    with segment.open("r+b") as file:
        file.truncate(length)
    return written
