"""Detects that a blocking wait runs on the thread of an event loop."""

import sys

from . import trio_calls


def describe_blocked_loop() -> str:
    """Returns a line to append to the message of a timeout, or ``""`` if no event loop is running on this thread."""
    # Importing asyncio is slow, and it cannot be running unless it has been imported.
    asyncio = sys.modules.get("asyncio")
    if not trio_calls.is_running() and (asyncio is None or asyncio._get_running_loop() is None):  # noqa: SLF001
        return ""
    return (
        "\nthis call blocked the running event loop, so no task on that loop could make progress; "
        "await it on cluster.as_async() or on the fixture chronik_async_cluster"
    )
