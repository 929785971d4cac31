"""A lock that is shared between processes."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.paths import ROOT

FOLDER = ROOT / "target" / "locks"


@contextmanager
def locked(name: str) -> Iterator[None]:
    """Prevents the workers of a parallel run from building the same program or environment concurrently."""
    import fcntl  # Imported here, so that pytest can collect the tests on Windows, which has no fcntl.

    FOLDER.mkdir(parents=True, exist_ok=True)
    with (FOLDER / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
