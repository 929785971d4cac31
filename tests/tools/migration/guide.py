"""Runs the blocks of the migration guide in one shell, with the addresses of local clusters."""

import contextlib
import os
import shlex
import signal
import subprocess
from collections.abc import Mapping
from pathlib import Path

from chronik.testing import wait_for
from tests.support import apache_kafka
from tests.support.markdown import migration_blocks
from tests.support.servers import ENVIRONMENT, SERVER

# Each step may start MirrorMaker on a busy machine.
STEP_SECONDS = 600
# The main classes of Kafka's scripts, which are not on Maven Central.
SCRIPTS = {
    "kafka-configs.sh": "kafka.admin.ConfigCommand",
    "connect-mirror-maker.sh": "org.apache.kafka.connect.mirror.MirrorMaker",
}
# The JVMs are short-lived and share the machine.
JVM_OPTIONS = {"_JAVA_OPTIONS": "-Xmx512m -XX:TieredStopAtLevel=1"}


class Guide:
    """The blocks of the guide, and a shell that exits at the first failed command."""

    def __init__(self, folder: Path, variables: Mapping[str, str]) -> None:
        self.folder = folder
        # What to replace in every block.
        self.replacements: dict[str, str] = {}
        self.unused = set(migration_blocks())
        self._output, self._done = folder / "shell.log", folder / "done"
        scripts = folder / "bin"
        scripts.mkdir(parents=True)
        for name, main_class in SCRIPTS.items():
            command = apache_kafka.java(main_class, jars=apache_kafka.MIRROR_MAKER_JARS)
            (scripts / name).write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
            (scripts / name).chmod(0o755)
        path = os.pathsep.join((str(scripts), str(SERVER.parent), os.environ["PATH"]))
        with self._output.open("ab") as output:
            self._shell = subprocess.Popen(
                ["bash", "-eu"],
                cwd=folder,
                env={**ENVIRONMENT, **JVM_OPTIONS, **variables, "PATH": path},
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                bufsize=0,
                start_new_session=True,
            )

    def block(self, heading: str, language: str, index: int = 0) -> str:
        """Returns the text of a section's block."""
        block = [block for block in migration_blocks() if (block.heading, block.language) == (heading, language)][index]
        self.unused.discard(block)
        text = block.text
        for documented, local in self.replacements.items():
            text = text.replace(documented, local)
        return text

    def follow(self, heading: str, index: int = 0, *, status: int = 0, prints: int | None = None) -> str:
        """Runs a section's `sh` block and returns its output, which must equal the `text` block number `prints`."""
        print(f"{heading}, block {index + 1}", flush=True)
        script, start = self.block(heading, "sh", index), self._output.stat().st_size
        if status:
            script = f"status=0; {{ {script} }} || status=$?; test $status = {status}"
        self._shell.stdin.write(f"{script}\ntouch done\n".encode())
        wait_for(lambda: self._done.exists() or self._shell.poll() is not None, STEP_SECONDS, script)
        output = self._output.read_bytes()[start:].decode()
        assert self._done.exists(), f"a command failed in:\n{script}\n{output}"
        self._done.unlink()
        assert prints is None or output == self.block(heading, "text", prints), output
        return output

    def close(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._shell.pid, signal.SIGKILL)
        self._shell.communicate()
