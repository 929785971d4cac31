"""Short runs of the chaos test's applications, with the Python clients."""

import json
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from tests.tools.chaos.applications import run
from tests.tools.chaos.applications.checks import Finding, Violation
from tests.tools.chaos.applications.known import KNOWN_FAULTS, known_fault_of
from tests.tools.chaos.applications.plan import (
    OWN,
    PRODUCERS,
    PYTHON_LIBRARIES,
    Address,
    Client,
    Kind,
    Plan,
    Role,
    Round,
    Step,
)

pytestmark = pytest.mark.extended(reason="runs the chaos tool")


def plan_of(clients, *steps: Step) -> Plan:
    rounds = tuple(Round((), (step,), None) for step in steps)
    return Plan(7, False, tuple(Client(*client, 1, 0.1) for client in clients), rounds, 0, 5, False)


def step(kind: Kind, seconds: float, amount: float = 1) -> Step:
    return Step(kind, 0, seconds, amount, (1, 2, 3), list(Kind).index(kind))


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    """Only `make chaos` enforces the time for progress, because it does not share the machine with other tests."""
    monkeypatch.setattr(run, "PROGRESS_SECONDS", run.START_SECONDS)


@pytest.mark.parametrize("library", PYTHON_LIBRARIES)
def test_every_role_survives_leader_transfers_and_a_recreated_topic(tmp_path: Path, library: str):
    roles = [*PRODUCERS, Role.CLASSIC, Role.SCAN] + [Role.CONSUMER, Role.SHARE] * (library == "confluent-kafka")
    clients = [(library, role, Address.ORDINARY) for role in roles]
    clients += [(OWN, role, Address.ORDINARY) for role in (Role.RECORDS, Role.HTTP)]
    findings = run.run_plan(
        plan_of(clients, step(Kind.TRANSFERS, 1, 0.3), step(Kind.RECREATION, 0.1)), tmp_path / "run"
    )
    assert [str(finding) for finding in findings if not known_fault_of(finding, tmp_path / "run")] == []
    events = Counter(
        json.loads(line)["event"] for line in (tmp_path / "run" / run.EVENTS_FILE).read_text().splitlines()
    )
    assert events["probe"] == 3
    assert {"delivered", "ended", "record", "committed", "stored", "scanned", "deletion"} <= events.keys()


def test_control_without_read_gate_a_scan_ends_too_early(tmp_path: Path, monkeypatch):
    monkeypatch.setitem(run.SETTINGS, "chronik.test.gate", "off")
    clients = [("aiokafka", Role.IDEMPOTENT, Address.ORDINARY), ("aiokafka", Role.SCAN, Address.PINNED)]
    plan = plan_of(clients, step(Kind.DELAY, 5, 150))
    plan = replace(plan, clients=tuple(replace(client, pause_seconds=0.005) for client in plan.clients))
    findings = run.run_plan(plan, tmp_path / "run")
    assert [finding.violation for finding in findings] == [Violation.FALSE_END]
    assert (tmp_path / "run" / "timeline.html").exists()


@pytest.mark.parametrize(
    "fault", [fault for fault in KNOWN_FAULTS if not fault.libraries], ids=lambda fault: fault.name
)
def test_a_known_fault_of_any_library_needs_its_role_and_all_its_faults(fault, tmp_path: Path):
    (violation,), (role,), faults = fault.violations, fault.roles, frozenset(fault.faults)
    finding = Finding(violation, fault.text, "java", role, faults=faults)
    assert known_fault_of(finding, tmp_path) == fault.name
    assert known_fault_of(replace(finding, role=Role.TRANSACTIONAL), tmp_path) is None
    for absent in faults:
        assert known_fault_of(replace(finding, faults=faults - {absent}), tmp_path) is None


@pytest.mark.parametrize("fault", [fault for fault in KNOWN_FAULTS if fault.libraries], ids=lambda fault: fault.name)
def test_a_known_fault_explains_a_finding_only_with_its_library_and_its_line_in_the_log(fault, tmp_path: Path):
    (library,) = fault.libraries
    finding = Finding(next(iter(fault.violations)), "", library, Role.TRANSACTIONAL)
    assert known_fault_of(finding, tmp_path) is None
    for name in (library, "java"):
        (tmp_path / f"{name}.log").write_text(fault.logged)
    assert known_fault_of(finding, tmp_path) == fault.name
    assert known_fault_of(replace(finding, library="java"), tmp_path) is None
