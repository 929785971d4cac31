"""Runs the requests of an export or an import concurrently, because a distant registry is bound by latency."""

import contextlib
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager

from . import limits

type Tracker = Callable[[str, str, int], AbstractContextManager[Callable[[int], None]]]
"""Takes the label of a phase, the noun for its items and their number. Yields a function that shows the count done."""


class _StoppedError(Exception):
    """Ends a task because another one has failed, or the caller was interrupted."""


class Workers:
    """Calls a function for many items, and reports the progress. A single worker is the calling thread."""

    def __init__(self, count: int = 1, tracker: Tracker | None = None) -> None:
        self._count = count
        self._tracker: Tracker = tracker or (lambda *_: contextlib.nullcontext(lambda _: None))
        self._lock = threading.Lock()
        self._is_stopping = False
        self._done = 0
        self._show: Callable[[int], None] = lambda _: None

    def map[Item, Result](
        self, label: str, noun: str, task: Callable[[Item], Result], items: Sequence[Item]
    ) -> list[Result]:
        """Runs a phase with one step per item, and returns the results in the order of the items."""
        results: dict[int, Result] = {}

        def run_one(index: int) -> None:
            results[index] = task(items[index])
            self.advance()

        with self.phase(label, noun, len(items)):
            self.run(run_one, range(len(items)))
        return [results[index] for index in range(len(items))]

    @contextlib.contextmanager
    def phase(self, label: str, noun: str, total: int) -> Iterator[None]:
        """Shows the progress of the calls of :meth:`run` in the block."""
        self._done = 0
        with self._tracker(label, noun, total) as self._show:
            yield

    def advance(self) -> None:
        """Counts one step of a task. Raises an exception if the task must stop."""
        with self._lock:
            self._done += 1
            self._show(self._done)
        if self._is_stopping:
            raise _StoppedError

    def run[Item](self, task: Callable[[Item], object], items: Sequence[Item]) -> None:
        """Calls ``task`` for each item. After an error or Ctrl-C, it waits until the running tasks have cleaned up."""
        if self._count == 1:
            for item in items:
                task(item)
            return
        pending = deque(items)
        errors: list[BaseException] = []

        def work(finished: threading.Event) -> None:
            try:
                while True:
                    with self._lock:
                        if self._is_stopping or not pending:
                            return
                        item = pending.popleft()
                    task(item)
            except _StoppedError:
                pass
            except BaseException as error:
                errors.append(error)
                self._is_stopping = True
            finally:
                finished.set()

        started: list[threading.Event] = []
        try:
            # The workers need the lock for their first item, so none begins if Ctrl-C interrupts the starts.
            with self._lock:
                self._is_stopping = True
                for _ in range(min(self._count, len(items))):
                    # Daemons, so that a second Ctrl-C ends the process.
                    threading.Thread(target=work, args=(finished := threading.Event(),), daemon=True).start()
                    started.append(finished)
                self._is_stopping = False
            _wait(started)
        except BaseException:
            self._is_stopping = True
            _wait(started)
            raise
        if errors:
            raise errors[0]


def _wait(events: list[threading.Event]) -> None:
    for event in events:
        # On Windows, Ctrl-C does not interrupt a wait.
        while not event.wait(limits.INTERRUPT_POLL_SECONDS):
            pass
