"""``chronik-server remove``: rejection, warnings, progress, Ctrl-C and cancellation."""

import subprocess

import pytest

from chronik.testing import Connection, wait_for
from tests.support import cli
from tests.support.backups import values
from tests.support.platforms import OWN_CONSOLE, interrupt
from tests.support.servers import SERVER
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

    # The file of node 1 does not list node 4, which joined later.
    assert run([str(SERVER), "remove", "--node-id", "4", "--config", str(tmp_path / "node1.toml")])[0] == 0
    peer_down_count = processes[1].log().count("peer is down")
    processes[3].kill()
    wait_for(lambda: processes[1].log().count("peer is down") > peer_down_count, 30)
    code, message = run(processes.remove_command(2))
    assert code == 1
    assert "without a live majority, because node 3 is down" in message
    code, message = run(processes.remove_command(3))
    assert code == 0
    assert "under-replicated until a node joins" in message


@slow("runs three servers and three commands")
@pytest.mark.parametrize("remedy", ["restart the node", "delete the topic", "elect", "start empty"])
def test_an_offline_partition_does_not_block_the_other_moves(processes, remedy):
    address = processes[1].address
    with Connection(address, timeout=30) as connection:
        for name, replicas in [("scratch", [3, 1] if remedy == "elect" else [3]), ("orders", [3, 1, 2])]:
            assignments = [{"partition_index": 0, "broker_ids": replicas}]
            topic = {"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": assignments}
            assert connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    cli.run(address, "produce scratch", input=b"only copy\n")
    processes.join(4)
    processes[3].kill()
    wait_for(lambda: len(processes[1].metadata().brokers) == 3, 30)

    code, message = run(processes.remove_command(3))
    assert code == 1
    assert "all other replicas have moved, but partition scratch-0 cannot move" in message
    assert "chronik-server repair" in message
    assert sorted(processes[1].metadata(["orders"]).topics[0].partitions[0].replicas) == [1, 2, 4]

    if remedy == "restart the node":
        processes[3].spawn()
        wait_for(lambda: processes.leader("scratch") > 0, 60)
        assert values(address, "scratch") == [b"only copy"]
    elif remedy == "elect":
        cli.run(address, "cluster elect --unclean --yes")
        assert values(address, "scratch") == [b"only copy"]
    elif remedy == "start empty":
        cli.run(address, "cluster elect --unclean --allow-empty --yes")
        cli.run(address, "produce scratch", input=b"new\n")
        assert values(address, "scratch") == [b"new"]
    else:
        assert "chronik-server remove --node-id" in cli.run(address, "topics delete scratch", code=1).errors
    assert run(processes.remove_command(3))[0] == 0
    if remedy == "delete the topic":
        cli.run(address, "topics create scratch")
