"""Runs a process, collects its output, and starts it again after a kill or an error."""

import os
import shlex
import subprocess
import threading
from collections.abc import Mapping, Sequence
from typing import IO, Final

from .. import _chronik
from .._common import clock
from .._platform import processes
from .._waiting.blocking import poll_intervals
from ..errors import ClusterStateError, ClusterTimeoutError, SystemRefusedError
from .process_members import ProcessMembers

OUTPUT_BYTES_MAX: Final = 1 << 20
ERROR_EXITS_MAX: Final = 20
STOP_SECONDS: Final = 5.0
# The pause before a restart after an error doubles from the first value to the second.
_BACKOFF_FIRST_SECONDS: Final = 0.05
_BACKOFF_MAX_SECONDS: Final = 1.0
_READ_BYTES: Final = 65_536
# A descendant that has left the process group can keep the output open.
_DRAIN_SECONDS: Final = 1.0
_EXIT_SECONDS_MAX: Final = 30.0
_SHOWN_CHARACTERS_MAX: Final = 160


class Supervisor:
    """Supervises one application on a thread of its own.

    Attributes:
        name: The command, shortened and quoted for messages.
        restart: Whether the process is restarted.
        pid: The process ID of the most recent start.
        restarts: The number of starts after the first.
        errors: A line for each exit with an error.
        status: The last exit status once the application has ended, and None until then.
    """

    def __init__(
        self,
        argv: Sequence[str],
        env: Mapping[str, str],
        cwd: str | None,
        *,
        restart: bool,
        engine: _chronik.Cluster | None,
    ) -> None:
        """With an ``engine``, the group members of each process are evicted when it ends."""
        self._argv, self._env, self._cwd = argv, env, cwd
        command = shlex.join([os.path.basename(argv[0]), *argv[1:]])
        self.name = repr(command.partition("\n")[0][:_SHOWN_CHARACTERS_MAX])
        self.restart = restart
        self.pid = self.restarts = 0
        self.errors: list[str] = []
        self.status: int | None = None
        self._owner = os.getpid()
        self._lock = threading.Lock()
        self._output = bytearray()
        self._is_killed = self._is_stopping = False
        self._group: processes.ProcessGroup | None = None
        self._thread: threading.Thread | None = None
        self._members = ProcessMembers(engine, self.owns_port)

    def start(self) -> None:
        """Starts the first process, and the thread that supervises it."""
        try:
            process = self._spawn()
        except BaseException:
            self._members.close()
            raise
        thread = threading.Thread(target=self._supervise, args=(process,), name="chronik-app", daemon=True)
        thread.start()
        self._thread = thread

    def output(self) -> str:
        """Returns the end of the output of all starts."""
        return bytes(self._output).decode(errors="replace")

    def members(self) -> list[tuple[str, str]]:
        """Returns the group and the member ID of each member that the running process has had."""
        return self._members.all()

    def owns_port(self, port: int) -> bool:
        """Whether the process or one of its descendants has a TCP connection from this port."""
        with self._lock:
            return self._group is not None and port in self._group.local_ports()

    def kill(self) -> None:
        """Kills the process, and waits until it has been restarted or the application has ended."""
        with self._lock:
            if self.status is not None or self._is_stopping:
                raise ClusterStateError(f"{self.name} has ended, so it cannot be killed; check is_running first")
            restarts, self._is_killed = self.restarts, True
            if self._group is not None:
                self._group.kill()
        deadline = clock.monotonic() + _EXIT_SECONDS_MAX
        for pause in poll_intervals():
            if self.restarts > restarts or self.status is not None:
                return
            if clock.monotonic() >= deadline:
                raise self._survival_error("kill")
            clock.sleep(pause)

    def terminate(self) -> None:
        """Sends SIGTERM without waiting. The process is restarted when it has exited, and killed if it does not."""
        with self._lock:
            if self._group is None or self._is_stopping:
                raise ClusterStateError(f"{self.name} is not running")
            group, self._is_killed = self._group, True
            group.terminate()
        self._write_line("sent SIGTERM")

        def kill() -> None:
            with self._lock:
                if self._group is group:
                    group.kill()

        timer = threading.Timer(STOP_SECONDS, kill)
        timer.name, timer.daemon = "chronik-app-timer", True
        timer.start()

    def stop(self) -> None:
        """Ends the application. Does nothing in the child of a fork, because the application belongs to its parent."""
        if os.getpid() != self._owner:
            return
        with self._lock:
            self._is_stopping = True
            if self._group is not None:
                self._group.terminate()
        if self._thread is None:
            # Another thread is still in `start`. Its process has received the signal, or will be killed by `_spawn`.
            return
        try:
            self._thread.join(STOP_SECONDS)
        finally:
            with self._lock:
                if self._group is not None:
                    self._group.kill()
        self._thread.join(_EXIT_SECONDS_MAX)
        if self._thread.is_alive():
            raise self._survival_error("stop")

    def _survival_error(self, call: str) -> ClusterTimeoutError:
        return ClusterTimeoutError(
            f"{call}() of {self.name} has not completed after {_EXIT_SECONDS_MAX:g} s; check whether process "
            f"{self.pid} is blocked in the kernel, and that the coordinators of its groups are running"
        )

    def _spawn(self) -> subprocess.Popen[bytes]:
        with self._lock:
            try:
                process, self._group = processes.spawn_group(self._argv, self._env, self._cwd, subprocess.PIPE)
            except OSError as error:
                raise SystemRefusedError(
                    f"cannot start {self.name}: {error.strerror}: {error.filename or self._argv[0]!r}; check the "
                    "program's name, PATH and cwd"
                ) from None
            self.pid = process.pid
            # `kill` or `stop` was called between two starts.
            if self._is_killed or self._is_stopping:
                self._group.kill()
        return process

    def _supervise(self, process: subprocess.Popen[bytes]) -> None:
        status = -1
        try:
            while True:
                status, was_killed = self._await_exit(process)
                if not self._prepare_restart(status, was_killed=was_killed):
                    return
                process = self._spawn()
                self.restarts += 1
        except SystemRefusedError as error:
            self.errors.append(str(error))
            self._write_line(str(error))
        finally:
            self._members.close()
            self.status = status

    def _await_exit(self, process: subprocess.Popen[bytes]) -> tuple[int, bool]:
        """Waits for the process, removes what it leaves behind, and returns its status and whether it was killed."""
        reader = threading.Thread(target=self._read, args=(process.stdout,), name="chronik-app-output", daemon=True)
        reader.start()
        status = process.wait()
        with self._lock:
            assert self._group is not None
            self._group.close()
            was_killed, self._is_killed, self._group = self._is_killed, False, None
        reader.join(_DRAIN_SECONDS)
        self._members.evict()
        return status, was_killed

    def _prepare_restart(self, status: int, *, was_killed: bool) -> bool:
        """Records how the process has ended, waits out the backoff, and returns whether to start it again."""
        if self._is_stopping or (status == 0 and not was_killed):
            return False
        if was_killed:
            self._write_line("killed" if status else "exited")
            return self.restart
        last_line = self.output().rstrip().rpartition("\n")[2][:_SHOWN_CHARACTERS_MAX]
        self.errors.append(
            f"the application exited with status {status}" + (f" after {last_line!r}" if last_line else "")
        )
        self._write_line(f"exited with status {status}")
        if not self.restart or len(self.errors) >= ERROR_EXITS_MAX:
            return False
        deadline = clock.monotonic() + min(_BACKOFF_FIRST_SECONDS * 2 ** (len(self.errors) - 1), _BACKOFF_MAX_SECONDS)
        while clock.monotonic() < deadline and not self._is_stopping:
            clock.sleep(_BACKOFF_FIRST_SECONDS)
        return not self._is_stopping

    def _read(self, stream: IO[bytes]) -> None:
        with stream:
            while data := stream.read(_READ_BYTES):
                self._append(data)

    def _write_line(self, text: str) -> None:
        separator = "" if not self._output or self._output.endswith(b"\n") else "\n"
        self._append(f"{separator}[chronik: {text}]\n".encode(errors="replace"))

    def _append(self, data: bytes) -> None:
        self._output += data
        del self._output[:-OUTPUT_BYTES_MAX]
