"""Records what a producer was acknowledged, and compares it with what a consumer reads."""

import json
import shlex
import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

from tests.tools.deploy import kubernetes_client
from tests.tools.deploy.chart_release import Release
from tests.tools.deploy.kubernetes_cluster import WAIT_SECONDS, poll

CLIENT = shlex.join([sys.executable, "-P", kubernetes_client.__file__])


class Ledger:
    """A new topic, whose clients bootstrap through the chart's Service."""

    def __init__(self, release: Release, topic: str = "orders", replicas: int = 3) -> None:
        self._release = release
        self._arguments = f"chronik.{release.namespace}:9092 {topic}"
        self.file = Path(release.folder, f"{topic}.ledger")
        self.file.touch()
        release.run(f"{CLIENT} create {self._arguments} {replicas}")

    def acknowledged(self) -> list[list[int]]:
        """Returns the partition, offset and value of each record. The last line of the file may be incomplete."""
        return [json.loads(line) for line in self.file.read_text().split("\n")[:-1]]

    def read(self) -> list[list[int]]:
        return sorted(map(json.loads, self._release.run(f"{CLIENT} read {self._arguments}").splitlines()))

    @contextmanager
    def writing(self) -> Generator[None]:
        """Runs one producer from before the block until after it. Every record that it sends must be acknowledged."""
        node = self._release.node
        command = node.command(f"{CLIENT} write {self._arguments} {len(self.acknowledged())}")
        with (
            self.file.open("a") as file,
            subprocess.Popen(command, env=node.environment, stdin=subprocess.PIPE, stdout=file) as producer,
        ):
            self.wait_for_writes()
            yield
            self.wait_for_writes()
            producer.communicate(timeout=WAIT_SECONDS)
        assert producer.returncode == 0, "the producer failed; the cause is in the output"

    def write(self) -> None:
        """Writes a few records to every partition."""
        with self.writing():
            pass

    def wait_for_writes(self) -> None:
        before = len(self.acknowledged())
        poll(
            lambda: len({record[0] for record in self.acknowledged()[before:]}) == kubernetes_client.PARTITIONS,
            "a write to every partition",
        )

    def check(self) -> None:
        """Checks that each acknowledged record is read once, at its offset and in the order in which it was sent."""
        records = self.read()
        assert records == sorted(self.acknowledged()), "the topic differs from the acknowledged records"
        assert records == sorted(records, key=lambda record: (record[0], record[2])), "records were reordered"
