"""Runs a client program and collects the events that it reports.

A program is called as `PROGRAM JOB name=value ...` and writes one JSON object per line to its standard output.
Every object has the field "event". The program exits with status 0 when its job is done; if it fails, the test
shows its standard error. Programs only report what they observe, and the scenarios check it.

These are the jobs and their arguments. Every job also takes `bootstrap`.

produce topic partitions values [defaults]
    Writes value i to partition i modulo `partitions`. Reports `produced` (partition, offset) for each, in order.
    A client whose default is `acks=1` uses `acks=all`, unless `defaults` is given. The others keep their default.
read topic count [rack] [isolation]
    Reads partition 0 from the beginning, without a group. Reports `record` (partition, offset, value).
member topic group
    Consumes in a consumer group until standard input is closed. Reports `assigned` (partitions) whenever the
    assignment changes, `record` for each record, and `committed` once the polled records are committed.
share topic group [release]
    Consumes in a share group until standard input is closed. Reports `record` (partition, offset, value,
    deliveries, accepted), and `committed` once the acknowledgements of the polled records are committed. Releases
    a record on its first delivery if its value ends with `release`, and accepts it otherwise. Does not report
    records whose partition moved to another leader before they were acknowledged.
transact topic id
    Runs three transactions of two records each: "kept", "dropped" (aborted) and "last". Reports `ended` (how)
    after each.
copy topic target group id count end
    Copies `count` records from `topic` to `target` in transactions that also contain the group's offsets. `end`
    is "commit" or "abort" and applies to every transaction. Reports `copied` (count) after each.
admin topic
    Creates, alters and deletes the topic, and reports each step; see `scenarios.TopicAdmin`.
login folder topics
    For each topic in turn, connects with the settings in the file of that name in `folder` (see
    `client_settings`), writes the topic's name to the topic and reads it back. Reports `produced` and `record`,
    or `refused` (error) with the client's error message.

`ACTORS.md` defines one more job, `actors`, which takes no arguments and reads commands from standard input.
"""

import json
import queue
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from types import TracebackType
from typing import Any

Event = dict[str, Any]

JOB_SECONDS = 60.0


class Program:
    """A running client program. It is killed when the `with` block ends."""

    def __init__(self, command: list[str], job: str, **arguments: object) -> None:
        self._name = f"{command[-1]} {job}"
        self._pending_events: queue.Queue[Event] = queue.Queue()
        self.events: list[Event] = []
        self._errors: str | None = None
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 (closed with the program)
        self._process = subprocess.Popen(
            [*command, job, *(f"{name}={value}" for name, value in arguments.items())],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._stderr,
            text=True,
        )
        self._reader_thread = threading.Thread(target=self._read_events, daemon=True)
        self._reader_thread.start()

    def __enter__(self) -> Program:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._process.kill()
        self._process.wait()
        self._reader_thread.join()
        self._errors = self._read_errors()
        for stream in (self._process.stdin, self._process.stdout, self._stderr):
            if stream is not None:
                stream.close()

    def send_command(self, name: str, **arguments: object) -> None:
        """Writes a command of the job `actors` to the program's standard input."""
        assert self._process.stdin is not None
        print(name, *(f"{key}={value}" for key, value in arguments.items()), file=self._process.stdin, flush=True)

    def wait_for(self, condition: Callable[[], bool], seconds: float, description: str, *others: Program) -> None:
        """Collects events from this program and from `others` until the condition is true."""
        deadline = time.monotonic() + seconds
        programs = [self, *others]
        while True:
            for program in programs:
                program._collect_events()
            if condition():
                return
            if time.monotonic() > deadline:
                diagnostics = "\n".join(program._diagnostics() for program in programs)
                raise AssertionError(f"waited {seconds:.0f} s for {description}\n{diagnostics}")
            time.sleep(0.005)

    def finish(self, seconds: float = JOB_SECONDS) -> list[Event]:
        """Closes the program's standard input, waits for it to exit successfully, and returns all its events."""
        if self._process.stdin is not None and not self._process.stdin.closed:
            self._process.stdin.close()
        try:
            status = self._process.wait(seconds)
        except subprocess.TimeoutExpired:
            self._collect_events()
            raise AssertionError(f"not done after {seconds:.0f} s\n{self._diagnostics()}") from None
        self._reader_thread.join()
        self._collect_events()
        assert status == 0, f"status {status}\n{self._diagnostics()}"
        return self.events

    def events_named(self, event: str) -> list[Event]:
        """Returns the events with this name among those collected so far."""
        return [reported for reported in self.events if reported["event"] == event]

    @property
    def partitions(self) -> list[int]:
        """The partitions that are currently assigned to this group member."""
        assigned = self.events_named("assigned")
        return sorted(assigned[-1]["partitions"]) if assigned else []

    @property
    def values(self) -> list[str]:
        """The values of the records read so far."""
        return [record["value"] for record in self.events_named("record")]

    def _read_events(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            try:
                self._pending_events.put(json.loads(line))
            except json.JSONDecodeError:
                self._pending_events.put({"event": "noise", "line": line})

    def _collect_events(self) -> None:
        while not self._pending_events.empty():
            self.events.append(self._pending_events.get())

    def _read_errors(self) -> str:
        self._stderr.seek(0)
        return self._stderr.read().decode(errors="replace")[-4000:]

    def _diagnostics(self) -> str:
        errors = self._read_errors() if self._errors is None else self._errors
        return f"{self._name} reported {self.events[-40:]}\n{errors}"


def run(command: list[str], job: str, **arguments: object) -> list[Event]:
    """Runs a job to completion and returns the program's events."""
    with Program(command, job, **arguments) as program:
        return program.finish()
