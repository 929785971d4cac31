"""``chronik-server remove``: rejection, warnings, progress, Ctrl-C and cancellation."""

from __future__ import annotations

import subprocess

from chronik.testing import Connection, wait_for
from tests.support.platforms import OWN_CONSOLE, interrupt
from tests.support.tiers import slow


def run(command: list[str]) -> tuple[int, str]:
    result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return result.returncode, result.stderr


@slow("runs four servers and six commands")
def test_a_removal_is_interrupted_cancelled_rejected_and_finished(processes, tmp_path):
    with Connection(processes[1].address, timeout=30) as connection:
        topic = {"name": "orders", "num_partitions": 1, "replication_factor": 3}
        assert connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    processes.join(4)
    processes[4].kill()

    output = tmp_path / "remove.log"
    with (
        output.open("wb") as log,
        subprocess.Popen(processes.remove_command(3), stderr=log, creationflags=OWN_CONSOLE) as waiting,
    ):
        try:
            wait_for(lambda: "waiting for partition orders-0 to move; node 4 is down" in output.read_text(), 30)
            interrupt(waiting)
            waiting.wait(30)
        finally:
            waiting.kill()
    assert "--cancel" in output.read_text()
    assert run(processes.remove_command(3, "--cancel"))[0] == 0
    code, message = run(processes.remove_command(3, "--cancel"))
    assert code == 1
    assert "is not being removed" in message

    assert run(processes.remove_command(4))[0] == 0
    peer_down_count = processes[1].log().count("peer is down")
    processes[3].kill()
    wait_for(lambda: processes[1].log().count("peer is down") > peer_down_count, 30)
    code, message = run(processes.remove_command(2))
    assert code == 1
    assert "without a live majority, because node 3 is down" in message
    code, message = run(processes.remove_command(3))
    assert code == 0
    assert "under-replicated until a node joins" in message
