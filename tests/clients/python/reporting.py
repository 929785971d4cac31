"""Helpers shared by the Python client programs: arguments, event output, and the signal to stop."""

import json
import sys
import threading
from typing import Any

MEMBER_POLL_MS = 50
# Members learn of a rebalance from a heartbeat response, and the default interval is three seconds.
HEARTBEAT_MS = 200


def report(event: str, **fields: Any) -> None:
    """Prints an event as one line of JSON."""
    print(json.dumps({"event": event, **fields}), flush=True)


def report_record(record: Any) -> None:
    """Reports a consumer record of kafka-python or aiokafka."""
    report("record", partition=record.partition, offset=record.offset, value=record.value.decode())


def parse_arguments() -> tuple[str, dict[str, str]]:
    """Returns the job name and its `name=value` arguments from the command line."""
    return sys.argv[1], dict(argument.split("=", 1) for argument in sys.argv[2:])


def watch_stdin() -> threading.Event:
    """Returns an event that is set when standard input is closed, which is the signal to leave the group."""
    stdin_closed = threading.Event()

    def wait() -> None:
        sys.stdin.read()
        stdin_closed.set()

    threading.Thread(target=wait, daemon=True).start()
    return stdin_closed


# The transactions of the `transact` job: the prefix of the record values, and whether to commit.
TRANSACTIONS = [("kept", True), ("dropped", False), ("last", True)]
