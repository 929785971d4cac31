"""A short version of `make chaos`: injects each kind of fault once into three server processes."""

from __future__ import annotations

import json
import math
import re
from pathlib import Path

import pytest

import chronik
from tests.tools.chaos.faults import Faults, supported_faults
from tests.tools.chaos.preload import PreloadedData
from tests.tools.chaos.run import HISTORY_FILE, TIMELINE_FILE, run

pytestmark = pytest.mark.extended(reason="runs the chaos tool")

SEED = 7


def test_each_kind_of_fault_violates_no_guarantee(tmp_path: Path):
    outcome = run(tmp_path, SEED, Faults.run_each)
    assert outcome.problems == []
    # Each kind of fault ran once, plus the disk loss that ends every run.
    assert sum(outcome.faults.values()) == len(outcome.faults) == len(supported_faults()) + 1
    assert len(outcome.failovers_seconds) == 1
    # Only `make chaos` enforces a limit on the failover time, because it does not share the machine with other tests.
    assert 0 < outcome.failovers_seconds[0] < math.inf
    assert_all_clients_were_served_and_some_call_failed(tmp_path / HISTORY_FILE)


def test_control_without_read_gate_chaos_finds_stale_reads(tmp_path: Path):
    outcome = run(tmp_path, SEED, Faults.isolate, read_gate=False)
    assert any("stale-read" in problem for problem in outcome.problems)
    assert outcome.faults["isolate"] == 1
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
