"""What the applications' tests share: their two versions, and running an application next to the test."""

import contextlib
import threading
from collections.abc import Callable, Iterator

import pytest

TIMEOUT = 15

both_versions = pytest.mark.parametrize("fixed", [False, True], ids=["buggy", "fixed"])


@contextlib.contextmanager
def running(application: Callable[..., None], *arguments: object) -> Iterator[None]:
    """Runs `application(stop, *arguments)` on a thread, and sets the event `stop` at the end of the block."""
    stop = threading.Event()
    thread = threading.Thread(target=application, args=(stop, *arguments), daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join(TIMEOUT)
