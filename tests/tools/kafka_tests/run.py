"""Lists the test methods, and distributes them over long-lived JVMs."""

import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass, replace
from pathlib import Path

from .build import class_path
from .catalogue import EXCLUDED, KafkaClass
from .jvm import Jvm, JvmLostError
from .results import FAILED, NOT_RUN, Result

LISTING_TIMEOUT_SECONDS = 300.0


@dataclass(frozen=True)
class Batch:
    """Methods that run together: a single one, or those of a class whose static cluster starts only once per JVM."""

    test_class: KafkaClass
    methods: list[str]

    def name(self, method: str) -> str:
        return f"{self.test_class.name}.{method}"

    def names(self) -> list[str]:
        return [self.name(method) for method in self.methods]


class Pool:
    """Has one JVM per thread, and replaces it only after a timeout or for another release of Kafka."""

    def __init__(self, classes: Sequence[KafkaClass], server: Path, logs: Path, jobs: int) -> None:
        logs.mkdir(parents=True, exist_ok=True)
        self._classes = sorted(classes, key=lambda each: each.version)
        self._class_paths = {version: class_path(version) for version in {each.version for each in classes}}
        self._server = server
        self._logs = logs
        self._threads = ThreadPoolExecutor(jobs)
        self._jvms: dict[int, Jvm] = {}
        self._lock = threading.Lock()
        self._closed = False

    def discover(self) -> list[Batch]:
        """Returns all tests of the classes that are not excluded, ordered by release."""
        batches = []
        for each in self._classes:
            [listing] = self._jvm(each).execute({"testClass": f"{each.package}.{each.name}"}, LISTING_TIMEOUT_SECONDS)
            methods = [name for name in listing["methods"] if not any(each.matches(rule, name) for rule in EXCLUDED)]
            batches += [Batch(each, methods)] if listing["sharesCluster"] else [Batch(each, [name]) for name in methods]
        self._discard_jvm()
        # A long batch that started last would leave the other JVMs idle.
        return sorted(batches, key=lambda batch: (batch.test_class.version, -len(batch.methods)))

    def run(self, batches: Sequence[Batch], timeout: float) -> Iterator[list[Result]]:
        """Yields the results of each batch when it ends."""
        for future in as_completed([self._threads.submit(self._run, batch, timeout) for batch in batches]):
            yield future.result()

    def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)
        with self._lock:
            self._closed = True
            for jvm in self._jvms.values():
                jvm.kill()
        self._threads.shutdown()
        for jvm in self._jvms.values():
            jvm.close()

    def _run(self, batch: Batch, timeout: float) -> list[Result]:
        each = batch.test_class
        prefix = self._logs / each.name / (batch.methods[0] if len(batch.methods) == 1 else "all")
        prefix.parent.mkdir(exist_ok=True)
        for old_log in prefix.parent.glob(f"{prefix.name}.*"):
            old_log.unlink()
        command = {"testClass": f"{each.package}.{each.name}", "methods": batch.methods, "logPrefix": str(prefix)}
        # Every method has a result even if JUnit reports nothing about it.
        results = {(name, 1): Result(name, 1, NOT_RUN) for name in batch.names()}
        current, since = next(iter(results)), time.monotonic()
        try:
            for event in self._jvm(each).execute(command, timeout):
                seconds, since = round(time.monotonic() - since, 1), time.monotonic()
                # A failure in the setup or teardown of the class applies to all its methods.
                for name in [batch.name(event["method"])] if event["method"] else batch.names():
                    current = (name, event["variant"])
                    results[current] = Result(*current, event["status"], event["message"], seconds)
        except JvmLostError as error:
            results[current] = replace(results[current], status=FAILED, message=str(error))
            self._discard_jvm()
        return list(results.values())

    def _jvm(self, test_class: KafkaClass) -> Jvm:
        path = self._class_paths[test_class.version]
        jvm = self._jvms.get(threading.get_ident())
        if jvm is None or jvm.class_path != path:
            self._discard_jvm()
            with self._lock:
                if self._closed:
                    raise JvmLostError("the run was interrupted")
                jvm = self._jvms[threading.get_ident()] = Jvm(path, self._server, self._logs)
        return jvm

    def _discard_jvm(self) -> None:
        with self._lock:
            jvm = self._jvms.pop(threading.get_ident(), None)
        if jvm is not None:
            jvm.close()
