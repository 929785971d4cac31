"""The checks of the chaos test's applications detect each violation, and accept what a client does not promise."""

from dataclasses import replace

import pytest

from tests.tools.chaos.applications.checks import Finding, Violation, check
from tests.tools.chaos.applications.injection import Injector
from tests.tools.chaos.applications.known import KnownFault, known_fault_of
from tests.tools.chaos.applications.plan import LIBRARIES, Address, Kind, Role, draw_plan
from tests.tools.chaos.applications.workload import EVENTS, FLOOD, ORDERS, SCRATCH

PLAN = replace(draw_plan(0), forgets_producers=False, delivery_count_limit=2)


class Script:
    """Builds the events of a run, one per second."""

    def __init__(self):
        self.events = []

    def note(self, event, id="", **fields):
        self.events.append({"time": len(self.events), "event": event, "id": id, **fields})

    def actor(self, id, role, acks=-1):
        self.note("actor", id, name=id, library="java", role=role, address=Address.ORDINARY)
        self.note("ready", id, acks=acks)

    def deliver(self, topic, offsets, first=0):
        """Sends a record for each of the offsets with which producer `p` reports it."""
        for number, _ in enumerate(offsets, first):
            self.note("send", "p", number=number, topic=topic, partition=0)
        for number, offset in enumerate(offsets, first):
            self.note("delivered", "p", number=number, offset=offset)

    def violations(self, topic, numbers):
        """Checks the events against a log with these records of `p`."""
        self.note("settled", markers=[len(numbers)])
        log = {offset: f"p:{number}" for offset, number in enumerate(numbers)}
        return {finding.violation for finding in check(self.events, {(topic, 0): log}, PLAN)}


def produced(role, topic=EVENTS, offsets=(0, 1, 2), acks=-1):
    script = Script()
    script.actor("p", role, acks)
    script.deliver(topic, offsets)
    return script


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ([0, 1, 2], set()),
        ([0, 1], {Violation.LOST}),
        ([0, 1, 2, 1], {Violation.DUPLICATED}),
        ([0, 2, 1], {Violation.REORDERED, Violation.WRONG_OFFSET}),
        ([0, 1, 2, 7], {Violation.NEVER_SENT}),
    ],
)
def test_the_reports_of_an_idempotent_producer_are_compared_with_the_log(log, expected):
    assert produced(Role.IDEMPOTENT).violations(EVENTS, log) == expected


@pytest.mark.parametrize(
    ("acks", "offsets", "log", "violation"),
    [
        (-1, [0, 1, 2], [0, 1, 2, 1], Violation.DUPLICATED),
        (-1, [0, 2, 1], [0, 2, 1], Violation.REORDERED),
        (1, [0, 1, 2], [0, 1], Violation.LOST),
    ],
)
def test_a_plain_producer_promises_more_while_no_request_fails(acks, offsets, log, violation):
    script = produced(Role.PLAIN, offsets=offsets, acks=acks)
    assert script.violations(EVENTS, log) == set()
    script.note("calm", started=0)
    assert script.violations(EVENTS, log) == {violation}


def test_an_overload_is_judged_by_its_reported_offsets():
    assert produced(Role.IDEMPOTENT, FLOOD, [1, 3, 2]).violations(EVENTS, []) == {Violation.REORDERED}


@pytest.mark.parametrize(
    ("before", "after", "expected"), [(3, [3], set()), (2, [3], {Violation.LOST}), (3, [], {Violation.LOST})]
)
def test_each_life_of_a_recreated_topic_is_checked(before, after, expected):
    script = produced(Role.IDEMPOTENT, SCRATCH)
    records = [[offset, f"p:{offset}"] for offset in range(before)]
    script.note("deletion", started=len(script.events), records=[records])
    script.note("creation")
    script.deliver(SCRATCH, [0], first=3)
    assert script.violations(SCRATCH, after) == expected


@pytest.mark.parametrize(
    ("commit", "committed", "log", "expected"),
    [
        (True, True, [0, 1], set()),
        (True, True, [0], {Violation.LOST}),
        (True, False, [0, 1], {Violation.NOT_COMMITTED}),
        (False, None, [0, 1], {Violation.NOT_COMMITTED}),
        (True, None, [0, 1], set()),
        (True, None, [], set()),
        (True, None, [0], {Violation.NOT_COMMITTED}),
    ],
)
def test_a_transaction_is_visible_as_its_producer_ended_it(commit, committed, log, expected):
    script = Script()
    script.actor("p", Role.TRANSACTIONAL)
    script.note("begin", "p")
    script.deliver(ORDERS, [0, 1])
    script.note("end", "p", commit=commit)
    if committed is not None:
        script.note("ended", "p", committed=committed)
    assert script.violations(ORDERS, log) == expected


@pytest.mark.parametrize(
    ("offsets", "expected"), [([1, 2], set()), ([1], {Violation.FALSE_END}), ([2], {Violation.WRONG_RECORD})]
)
def test_a_scan_must_reach_every_record_that_was_acknowledged_before_it(offsets, expected):
    script = produced(Role.IDEMPOTENT)
    script.actor("c", Role.SCAN)
    script.note("scan", "c", topic=EVENTS, partition=0, first=1)
    script.deliver(EVENTS, [3], first=3)
    script.note("scanned", "c", records=[[offset, f"p:{offset}"] for offset in offsets])
    assert script.violations(EVENTS, [0, 1, 2, 3]) == expected


@pytest.mark.parametrize(("role", "topic"), [(Role.CLASSIC, ORDERS), (Role.SHARE, EVENTS)])
@pytest.mark.parametrize(
    ("offsets", "expected"),
    [([0, 1, 1, 2], set()), ([0, 2], {Violation.SKIPPED}), ([0, 1, 2, 3], {Violation.WRONG_RECORD})],
)
def test_a_group_receives_exactly_the_records_of_the_log(role, topic, offsets, expected):
    script = produced(Role.IDEMPOTENT, topic)
    script.actor("c", role)
    for offset in offsets:
        script.note("record", "c", partition=0, offset=offset, value=f"p:{offset}")
    assert script.violations(topic, [0, 1, 2]) == expected


@pytest.mark.parametrize(("reads_again", "expected"), [(False, {Violation.COMMIT_UNDONE}), (True, set())])
def test_a_stored_offset_goes_back_only_if_the_group_does(reads_again, expected):
    script = produced(Role.IDEMPOTENT, ORDERS)
    script.actor("c", Role.CLASSIC)
    script.note("committed", "c", partition=0, offset=3)
    if reads_again:
        script.note("record", "c", partition=0, offset=0, value="p:0")
    script.note("stored", name="c", started=len(script.events), offsets=[[0, 1]])
    assert script.violations(ORDERS, [0, 1, 2]) == expected


@pytest.mark.parametrize(("kind", "expected"), [(Kind.CUT, {Violation.DIED}), (Kind.CLOCK_ADVANCE, set())])
def test_only_a_timeout_may_fence_a_transactional_producer(kind, expected):
    script = produced(Role.TRANSACTIONAL, ORDERS, [])
    script.note("fault", kind=kind, seed=1)
    script.note("died", "p", error="fenced")
    assert script.violations(ORDERS, []) == expected


def test_a_known_fault_explains_a_finding_only_under_its_conditions():
    fault = KnownFault("a fault", [Violation.LOST], addresses=[Address.PINNED], faults=[Kind.CUT])

    def explains(address, kind):
        return fault.explains(
            Finding(Violation.LOST, "", "confluent-kafka", Role.IDEMPOTENT, address, frozenset([kind]))
        )

    assert explains(Address.PINNED, Kind.CUT)
    assert not explains(Address.ORDINARY, Kind.CUT)
    assert not explains(Address.PINNED, Kind.SLOW_DISKS)


def test_seeds_repeat_their_plans_and_together_cover_every_choice():
    plans = [draw_plan(seed) for seed in range(200)]
    assert draw_plan(7) == plans[7]
    clients = [client for plan in plans for client in plan.clients]
    assert {client.library for client in clients} > set(LIBRARIES)
    assert ({client.role for client in clients}, {client.address for client in clients}) == (set(Role), set(Address))
    assert {kind for plan in plans for kind in plan.kinds if hasattr(Injector, f"_{kind}")} == set(Kind)


def test_a_defect_of_a_client_explains_a_finding_only_if_its_log_shows_the_defect(tmp_path):
    finding = Finding(Violation.STUCK, "", "kafka-python", Role.TRANSACTIONAL, Address.PINNED)
    log = tmp_path / "kafka-python.log"
    log.write_text("Connection refused\n")
    assert known_fault_of(finding, tmp_path) is None
    log.write_text("Got an exception when trying to find a node to send a transactional request to.\n")
    assert known_fault_of(finding, tmp_path) is not None
