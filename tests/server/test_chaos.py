"""A short version of `make chaos`: each kind of fault once, and a brief run of each other mode."""

import json
import math
import re
from pathlib import Path

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.tools.chaos import reassignments
from tests.tools.chaos.access import NODE_COUNT, run_access
from tests.tools.chaos.acknowledgements import Kind
from tests.tools.chaos.faults import Faults, supported_faults
from tests.tools.chaos.preload import PreloadedData
from tests.tools.chaos.run import HISTORY_FILE, TIMELINE_FILE, run

pytestmark = pytest.mark.extended(reason="runs the chaos tool")

SEED = 7
CONTROL_ISOLATIONS = 5


def test_each_kind_of_fault_violates_no_guarantee(tmp_path: Path):
    outcome = run(tmp_path, SEED, Faults.run_each)
    assert outcome.problems == []
    # Each kind of fault ran once, plus the disk loss that ends every run.
    assert sum(outcome.faults.values()) == len(outcome.faults) == len(supported_faults()) + 1
    assert len(outcome.failovers_seconds) == 1
    # Only `make chaos` enforces a limit on the failover time, because it does not share the machine with other tests.
    assert 0 < outcome.failovers_seconds[0] < math.inf
    assert_all_clients_were_served_and_some_call_failed(tmp_path / HISTORY_FILE)


def test_clients_of_pinned_addresses_survive_the_loss_of_the_leader(tmp_path: Path):
    def inject_faults(faults: Faults) -> None:
        for id, address in faults._servers.pinned_addresses.items():
            with Connection(address) as connection:
                (broker,) = connection.metadata([]).brokers
            assert (broker.node_id, f"{broker.host}:{broker.port}") == (id, address), "clients would bypass the proxy"
        faults.kill_leader()

    outcome = run(tmp_path, SEED, inject_faults, pinned=True)
    assert outcome.problems == []
    assert min(outcome.commits.values()) > 0


def test_access_run_probes_every_node_and_finds_no_old_access(tmp_path: Path):
    outcome = run_access(tmp_path, SEED, seconds=5)
    assert outcome.problems == []
    assert outcome.operations >= NODE_COUNT


def test_reassignment_run_reports_only_a_foreign_record_and_keeps_the_evidence(tmp_path: Path):
    class WithForeignRecord(reassignments.ReassignmentRun):
        def _compare(self, producer) -> None:
            def write() -> bool:
                leader = self.servers.get(self.servers.leader(reassignments.TOPIC), self.servers[1])
                with Connection(leader.address) as connection:
                    return connection.produce(reassignments.TOPIC, [b"foreign"]).error_code == 0

            wait_for(write, reassignments.RECOVERY_SECONDS)
            super()._compare(producer)

    outcome = WithForeignRecord(tmp_path, SEED, partitions=10).run(seconds=2)
    assert len(outcome.problems) == 1, outcome.problems
    assert outcome.faults["move"] > 0
    found = json.loads((tmp_path / reassignments.DIFFERENCES_FILE).read_text())[Kind.NEVER_SENT.value]
    assert len({difference["node"] for difference in found}) == 3
    assert (tmp_path / reassignments.REPORTS_FILE).read_text().count("\n") == outcome.operations
    assert (tmp_path / reassignments.REPLICAS_FILE).read_text().count("\n") == 3 * outcome.operations + len(found)
    assert '"kill"' in (tmp_path / reassignments.FAULTS_FILE).read_text()
    assert "MessageSet" in (tmp_path / reassignments.CLIENT_LOG).read_text()


def test_control_without_read_gate_chaos_finds_stale_reads(tmp_path: Path):
    # One isolation can end before any write is acknowledged without its node.
    def isolate_repeatedly(faults: Faults) -> None:
        for _ in range(CONTROL_ISOLATIONS):
            faults.isolate()

    outcome = run(tmp_path, SEED, isolate_repeatedly, read_gate=False)
    assert any("stale-read" in problem for problem in outcome.problems)
    assert outcome.faults["isolate"] == CONTROL_ISOLATIONS
    kinds = set(re.findall(r'"kind": ?"(\w+)"', (tmp_path / TIMELINE_FILE).read_text()))
    assert {"anomaly", "request", "fault", "leader", "node", "log"} <= kinds


def test_loss_of_preloaded_records_is_detected():
    stock = PreloadedData(gigabytes=0.02, partitions=30)
    with chronik.Cluster(3) as cluster:
        stock.write(cluster.bootstrap_servers)
        assert stock.find_problems(cluster.bootstrap_servers, SEED) == []
        cluster.delete_topic("stock-0")
        cluster.create_topic("stock-0", partitions=30)
        assert len(stock.find_problems(cluster.bootstrap_servers, SEED)) >= 30


def assert_all_clients_were_served_and_some_call_failed(history: Path) -> None:
    with history.open() as lines:
        events = [json.loads(line) for line in lines]
    served = {(event["client"], event["op"]) for event in events if event["status"] == "ok"}
    assert {("kafka-python", "send"), ("idempotent-0", "send"), ("writer-0", "send")} <= served
    assert {(f"kafka-python-rack-{id}", "fetch") for id in (1, 2, 3)} <= served
    assert {(f"reader-{id}-probe", "list") for id in (1, 2, 3)} <= served
    assert {(f"reader-{id}-pinned-probe", "fetch") for id in (1, 2, 3)} <= served
    assert any(event["status"] != "ok" for event in events)
