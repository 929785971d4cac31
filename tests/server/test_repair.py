"""The consent, selection and permissions of `chronik-server repair`. The tests in `advice/` follow its remedies."""

import json
import shutil
import subprocess

import pytest

from chronik.testing import Connection
from tests.support import cli
from tests.support.backups import TIMEOUT, tree, values
from tests.support.polling import poll_slowly
from tests.support.servers import single_server

LONG = pytest.mark.extended(reason="restarts server processes and runs many commands")

RECORDS = [b"record-%02d" % number + b"." * 1000 for number in range(12)]
CLUSTER_AUTHORIZATION_FAILED, POLICY_VIOLATION = 31, 44
RESUME_VOTES, ELECT, STOP_CORRUPT, SALVAGE, READMIT = ACTIONS = range(100, 105)


def run(server, line, code=0):
    """Runs a command with the settings of a server, and returns its output and errors."""
    command = [*(word for word in server.command if word not in ("start", "standalone")), *line.split()]
    done = subprocess.run(
        command, env=server.environment, capture_output=True, text=True, timeout=3 * TIMEOUT, check=False
    )
    assert done.returncode in ((0, 1) if code is None else (code,)), done.stdout + done.stderr
    return done.stdout + done.stderr


def wait_for_problems(server, *kinds):
    """Waits until `describe` reports exactly these kinds of problems, and returns one of each."""
    found = {}

    def is_reported():
        output = run(server, "cluster describe --json", code=None)
        if not output.startswith("{"):
            return False
        found.clear()
        found.update({problem["kind"]: problem for problem in json.loads(output)["problems"]})
        return set(found) == set(kinds)

    poll_slowly(is_reported, TIMEOUT)
    return found


def create(server, **topics):
    """Creates topics with one partition on the given nodes, and writes `RECORDS` in several segments."""
    with Connection(server.address, timeout=TIMEOUT) as connection:
        for name, replicas in topics.items():
            topic = {"name": name, "num_partitions": -1, "replication_factor": -1}
            topic["assignments"] = [{"partition_index": 0, "broker_ids": replicas}]
            topic["configs"] = [{"name": "internal.segment.bytes", "value": "4096"}]
            assert connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
            for record in RECORDS:
                cli.run(server.address, f"produce {name}", input=record + b"\n")


def corrupt(server, number):
    """Changes one record in every topic of a stopped server."""
    for path in server.data.glob("*/*.log"):
        path.write_bytes(path.read_bytes().replace(RECORDS[number], RECORDS[number].upper()))


def request_step(server, action, topic):
    """Requests a step without accepting a loss, as a command with an outdated plan does."""
    partitions = [{"topic": topic, "partitions": [0]}]
    with Connection(server.address, timeout=TIMEOUT) as connection:
        response = connection.ask(
            "ElectLeaders", 2, election_type=action, topic_partitions=partitions, apply_repair=True
        )
    return response["error_code"] or response["repairs"][0]["error_code"]


@LONG
def test_a_single_node_is_salvaged_only_with_consent_and_only_where_selected(tmp_path):
    with single_server(tmp_path / "data") as server:
        create(server, first=[1], second=[1])
        run(server, "cluster describe --check")
        assert run(server, "repair --accept-loss") == "nothing to repair\n"
        server.terminate()
        corrupt(server, 10)
        for index in server.data.glob("*/*.index"):
            index.unlink()
        before = tree(server.data)
        for flags in ("", "--dry-run --accept-loss", "--accept-loss --topic first"):
            assert "second/0: Salvage the corrupt replica. Offsets 0 to 9 are kept" in run(server, f"repair {flags}", 1)
        assert tree(server.data) == before

        server.spawn()
        server.wait_for_log("is ready")
        poll_slowly(lambda: "2 corrupt replicas" in run(server, "cluster describe"), TIMEOUT)
        assert "remedy:  run `chronik-server repair`" in run(server, "cluster describe --check", 1)
        assert request_step(server, SALVAGE, "first") == POLICY_VIOLATION
        assert "from offset 10 on are lost" in run(server, "repair", 1)
        assert "second" not in run(server, "repair --accept-loss --topic first -p 0").partition("problem:")[0]
        assert values(server.address, "first") == RECORDS[:10]

        server.terminate()
        assert "first/0" not in run(server, "repair --accept-loss")
        assert (server.data / "node/accept-data-loss").read_text() == ""
        server.start()
        assert values(server.address, "second") == RECORDS[:10]
        wait_for_problems(server)


def test_every_step_needs_the_permission_of_an_unclean_election(tmp_path):
    authorizer = "--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    with single_server(tmp_path / "data", authorizer) as server:
        assert {request_step(server, action, "any") for action in ACTIONS} == {CLUSTER_AUTHORIZATION_FAILED}
        for line in ("repair", "cluster describe --check"):
            assert "CLUSTER_AUTHORIZATION_FAILED" in run(server, line, 1)


@LONG
@pytest.mark.parametrize("is_readmitted", [False, True])
def test_a_disk_that_was_given_up_returns_with_its_records(processes, is_readmitted):
    first, node = processes[1], processes[3]
    create(first, single=[3])
    node.kill()
    volume = node.data.rename(node.data.with_suffix(".volume"))
    node.command.append("--auto-readmit=always")
    node.start()
    node.kill()
    shutil.rmtree(node.data)
    volume.rename(node.data)
    if not is_readmitted:
        node.command.pop()
    node.spawn()
    wait_for_problems(first, "offline_partitions", *([] if is_readmitted else ["needs_readmission"]))
    assert "1 partition: 1 offline" in run(first, "cluster describe")
    assert "Rebuilt from a set-aside replica" in run(node, "repair --accept-loss")
    assert values(node.address, "single") == RECORDS
