"""Runs `shim.Runner` in a JVM that has its own network, with only loopback, and its own process tree."""

import json
import queue
import shutil
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from tests.support import jdk

from .build import FRUGAL_JVM

# When the first process of a PID namespace ends, the kernel kills the others, so no server outlives its JVM.
ISOLATED = (
    *("unshare", "--user", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"),
    *("sh", "-c", 'ip link set lo up && exec "$@"', "sh"),
)
OPTIONS = (
    *FRUGAL_JVM,
    "-Xms96m",
    "-Xmx1g",
    "-XX:+ExitOnOutOfMemoryError",
    # Verifying the thousands of classes of Kafka and Scala would slow down every start.
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
    "-Djava.net.preferIPv4Stack=true",
    "-Dlog4j2.configurationFile=log4j2.properties",
)
PROCESS_TIMEOUT_SECONDS = 60.0


class JvmLostError(Exception):
    """The JVM has exited or has not reported in time, and cannot execute another command."""


def missing_requirement() -> str | None:
    """Returns why the tests cannot run on this machine, or None."""
    if shutil.which("unshare") is None:
        return "cannot create a network namespace: unshare is not installed"
    probe = subprocess.run(
        [*ISOLATED, "true"], capture_output=True, text=True, timeout=PROCESS_TIMEOUT_SECONDS, check=False
    )
    if probe.returncode:
        return f"cannot create a network namespace: {probe.stderr.strip()}"
    return f"{tool} is not installed" if (tool := jdk.missing_tool()) else None


class Jvm:
    def __init__(self, class_path: str, server: Path, logs: Path) -> None:
        self.class_path = class_path
        self._log = logs / "jvm.log"
        self._scratch = tempfile.mkdtemp(prefix="kafka-tests-")
        # With a hosts file, Java does not use the system's resolver.
        hosts = Path(self._scratch, "hosts")
        hosts.write_text(f"127.0.0.1 localhost {socket.gethostname()}\n")
        paths = (f"-Djava.io.tmpdir={self._scratch}", f"-Djdk.net.hosts.file={hosts}", f"-Dshim.server={server}")
        # Mockito would otherwise attach this agent by process id, which is 1 for all these JVMs.
        [agent] = [jar for jar in class_path.split(":") if "byte-buddy-agent" in jar]
        with self._log.open("a") as log:
            self._process = subprocess.Popen(
                [*ISOLATED, "java", *OPTIONS, *paths, f"-javaagent:{agent}", "-cp", class_path, "shim.Runner"],
                cwd=self._scratch,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
            )
        self._lines: queue.Queue[bytes | None] = queue.Queue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def execute(self, command: Mapping[str, object], timeout: float) -> Iterator[dict[str, Any]]:
        """Sends a command and yields its events, each of which must arrive within `timeout` seconds."""
        assert self._process.stdin is not None
        try:
            self._process.stdin.write(json.dumps(command).encode() + b"\n")
            self._process.stdin.flush()
            while line := self._lines.get(timeout=timeout):
                if not (event := json.loads(line)):
                    return
                yield event
        except queue.Empty:
            raise JvmLostError(f"timed out after {timeout:g} s") from None
        except BrokenPipeError:
            pass
        raise JvmLostError(f"the JVM exited; see {self._log}")

    def kill(self) -> None:
        self._process.kill()

    def close(self) -> None:
        self.kill()
        self._process.wait(PROCESS_TIMEOUT_SECONDS)
        # The process is `unshare`. The JVM has ended when its output closes.
        self._reader.join(PROCESS_TIMEOUT_SECONDS)
        assert self._process.stdin is not None
        with suppress(BrokenPipeError):
            self._process.stdin.close()
        shutil.rmtree(self._scratch, ignore_errors=True)

    def _read(self) -> None:
        assert self._process.stdout is not None
        with self._process.stdout as output:
            for line in output:
                # The JVM prints its own warnings to the same stream.
                if line.startswith(b"{"):
                    self._lines.put(line)
        self._lines.put(None)
