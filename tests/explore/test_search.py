"""The search and the diagnosis, on a model of a test whose runs take no time."""

from __future__ import annotations

import dataclasses
import itertools

import pytest

from chronik._explore import report
from chronik._explore.candidates import Selection, single_faults
from chronik._explore.catalogue import KINDS, Trait
from chronik._explore.defects import find_defect
from chronik._explore.diagnosis import diagnose
from chronik._explore.differences import Baseline
from chronik._explore.search import Search, Settings
from chronik._explore.tokens import format_token, parse_token
from chronik._explore.trace import Failure, Fired, Outcome, StableNames, Step, Trace

MEMBER = Trait.MEMBER | Trait.RESPONSE
WRONG_TOTAL = Failure("check", "AssertionError at line 9", "wrong total")
TIMEOUT = Failure("timeout", "TimeoutError at line 7", "timed out")


def billing_trace(*, topic="orders", fetched=4, committed=4, repeats=0, position=None):
    """A consumer that fetches its records in one response and commits each, and a producer of another client."""
    steps = [Step(0, "Fetch", topic, 0, "billing", group="g", traits=MEMBER, points=fetched, offsets=range(fetched))]
    for number in range(1, committed + 1):
        commit = Step(number, "OffsetCommit", "g", None, "billing", group="g", traits=MEMBER, points=1)
        steps.append(dataclasses.replace(commit, commits={(topic, 0): number}, is_served=True))
    steps.append(Step(8, "Produce", "bills", 0, "writer", traits=Trait.RESPONSE, points=3))
    if repeats:
        steps.append(dataclasses.replace(steps[0], request=9, points=repeats, repeated=range(repeats)))
    trace = Trace(steps, positions={(topic, 0): position or fetched}, has_requests=True)
    trace.note_names("topic", [topic])
    trace.note_names("topic", ["bills"])
    trace.note_names("group", ["g"])
    return trace


def bills(values):
    return {"bills": [(0, value.encode()) for value in values]}


class Model:
    """Fails if `fails(token)` returns a failure. Every fault causes a redelivery."""

    def __init__(self, fails=lambda token: None, topics=("orders",), unreached=()):
        self.fails, self.topics, self.unreached, self.runs = fails, itertools.cycle(topics), unreached, []

    def run_all(self, schedules, seconds):
        for schedule in schedules:
            token = format_token(schedule)
            self.runs.append(token)
            trace = billing_trace(topic=next(self.topics), repeats=2 if schedule else 0)
            trace.fired = [Fired(fault, trace.steps[0], 0, 0) for fault in schedule if token not in self.unreached]
            failure = self.fails(token)
            yield schedule, Outcome(trace, 1, failure, bills("abcc" if failure else "abc"))

    def begin_phase(self, phase, runs):
        pass

    def end_run(self, schedule, verdict):
        pass

    def explore(self, earlier=(), **settings):
        return Search(self, self, Settings(**settings)).run([parse_token("", token) for token in earlier])


def tokens(findings):
    return [format_token(finding.schedule) for finding in findings]


def test_each_kind_is_tried_once_before_any_twice_and_the_second_point_comes_first():
    model = Model()
    result = model.explore()
    assert model.runs[:9] == [
        "",
        "",
        "evict@OffsetCommit:g#2",
        "lose_response@Produce:bills/0#2",
        "rebalance@Fetch:orders/0#2",
        "lag@Fetch:orders/0#2",
        "slow@Produce:bills/0#2",
        "evict@Fetch:orders/0#2",
        "lose_response@OffsetCommit:g#2",
    ]
    assert [token[-1] for token in model.runs if token.startswith("lag")] == ["2", "1", "4"]
    # All records of one request are the same point for a fault that affects the whole request.
    assert sum(token.startswith("lose_response@Fetch") for token in model.runs) == 1
    assert report.summarize(result) == (
        "21 schedules passed; not tried: kills (no application process), leader changes (no replicas), marker, "
        "refuse, pairs"
    )


def test_the_options_narrow_and_widen_the_search():
    model = Model()
    result = model.explore(without=["slow"], also=["refuse"], clients=["wri*"], runs=1)
    assert model.runs[2:] == ["lose_response@Produce:bills/0#2"]
    assert result.not_tried[-4:] == ["slow", "marker", "pairs", "1 more schedule (the limit is 1)"]
    assert "its clients are 'billing', 'writer'" in Model().explore(clients=["nobody"]).skipped


@pytest.mark.parametrize("topics", [("first", "second"), ("orders-3fa85f64",)])
def test_a_name_that_may_differ_between_runs_becomes_its_position(topics):
    model = Model(topics=topics)
    model.explore()
    assert "lag@Fetch:$1/0#2" in model.runs
    assert "slow@Produce:bills/0#2" in model.runs


def test_records_that_change_their_partition_are_counted_per_topic():
    first, second = billing_trace(), billing_trace()
    second.steps[0].partition = 2
    selection = Selection([KINDS["lag"], KINDS["slow"]], None)
    schedules = single_faults(first, StableNames(first, second), selection)
    assert list(map(format_token, schedules[:2])) == ["lag@Fetch:orders/*#2", "slow@Produce:bills/0#2"]
    assert parse_token("", "lag@Fetch:orders/*#2") == schedules[0]


def test_findings_are_grouped_confirmed_and_the_search_goes_on():
    model = Model(lambda token: WRONG_TOTAL if token.startswith("evict") else TIMEOUT if "lag" in token else None)
    result = model.explore()
    assert [(f.diagnosis.kind, f.run, f.failures, len(f.similar)) for f in result.findings] == [
        ("loss", 4, 3, 2),
        ("duplicates", 1, 3, 5),
    ]
    assert model.runs[-3:] == ["", "", ""]


def test_accepting_duplicates_leaves_other_findings():
    model = Model(lambda token: WRONG_TOTAL if token.startswith("evict") else TIMEOUT if "lag" in token else None)
    assert tokens(model.explore(duplicates=True).findings) == ["lag@Fetch:orders/0#2"]


def test_a_failure_that_does_not_repeat_is_no_finding():
    failures = iter([WRONG_TOTAL, WRONG_TOTAL, None])
    result = Model(lambda token: next(failures) if token == "lag@Fetch:orders/0#1" else None).explore()
    assert result.findings == []
    assert [(each.failures, each.attempts) for each in result.unconfirmed] == [(2, 3)]


def test_a_test_that_later_fails_without_faults_has_no_findings():
    model = Model(lambda token: WRONG_TOTAL if len(model.runs) > 2 else None)
    result = model.explore()
    assert (result.findings, result.is_flaky, len(result.unconfirmed)) == ([], True, 1)


def test_a_test_that_fails_its_second_recording_is_not_explored():
    model = Model(lambda token: WRONG_TOTAL if len(model.runs) == 2 else None)
    assert "its second run without faults failed (wrong total)" in model.explore().skipped
    assert len(model.runs) == 2


def test_a_fault_that_did_not_happen_counts_neither_as_passed_nor_as_failed():
    result = Model(unreached=["lag@Fetch:orders/0#1"]).explore()
    assert report.summarize(result).startswith("20 schedules passed, 1 did not reach its point;")


def test_pairs_are_the_same_every_time_and_find_what_single_faults_do_not():
    def fails(token):
        return WRONG_TOTAL if token.startswith("rebalance") and "+evict" in token else None

    assert Model(fails).explore().findings == []
    first, second = Model(fails), Model(fails)
    (finding,) = first.explore(depth=2, runs=120).findings
    assert [fault.kind for fault in finding.schedule] == ["rebalance", "evict"]
    second.explore(depth=2, runs=120)
    assert first.runs == second.runs


def test_an_earlier_failure_is_tried_first_and_shrunk():
    model = Model(lambda token: WRONG_TOTAL if "lag@Fetch:orders/0#3" in token else None)
    result = model.explore(["evict@OffsetCommit:g#2+lag@Fetch:orders/0#3"])
    assert (tokens(result.findings), result.findings[0].run) == (["lag@Fetch:orders/0#3"], 1)


def check(actual, expected):
    return WRONG_TOTAL._replace(operands=(actual, expected))


@pytest.mark.parametrize(
    ("trace", "values", "failure", "kind", "evidence", "has_only_repeats"),
    [
        ({}, "ac", TIMEOUT, "loss", "'bills' has 2 records; without the fault it has 3", False),
        ({}, "ab", WRONG_TOTAL, "loss", "'bills' has 2 records", False),
        ({"repeats": 1}, "aac", WRONG_TOTAL, "loss", "'bills' lacks a record", False),
        ({"fetched": 1, "position": 4}, "abc", TIMEOUT, "loss", "its position is past the others", False),
        ({}, "abc", TIMEOUT, "loss", "has committed its whole input", False),
        ({}, "abc", check(["a", "c"], ["a", "b", "c"]), "loss", "lacks an item", False),
        ({"fetched": 2, "committed": 2}, "ab", TIMEOUT, "stall", "received 2 of the 4 records of 'orders'", False),
        (
            {"committed": 1},
            "abc",
            TIMEOUT,
            "stall",
            "group 'g' committed 1 offset; without the fault it commits 4",
            False,
        ),
        ({}, "acb", WRONG_TOTAL, "reordering", "in another order", False),
        ({}, "abc", Failure("error", "", "KeyError: 1"), "crash", "KeyError: 1", False),
        ({}, "abab" + "c", WRONG_TOTAL, "duplicates", "'bills' has 5 records; without the fault it has 3", True),
        ({}, "aab", WRONG_TOTAL, "duplicates", "'bills' repeats a record", True),
        ({"repeats": 2}, "abc", check(120, 60), "duplicates", "the result is 120; the test expects 60", False),
        ({"repeats": 2}, "abcc", check(4, 3), "duplicates", "'bills' has 4 records", True),
        ({}, "abc", TIMEOUT._replace(is_group_behind=True), "stall", "timed out", False),
        ({"repeats": 2}, "abc", check(["a"], ["a", "a"]), "duplicates", "repeats items", True),
        ({"repeats": 2}, "abc", WRONG_TOTAL, "duplicates", "received records twice", False),
        ({"committed": 0}, "abc", WRONG_TOTAL, "stall", "committed 0 offsets", False),
        ({}, "abc", WRONG_TOTAL, "other", "the same as without the fault", False),
    ],
)
def test_a_failure_is_classified_by_what_differs(trace, values, failure, kind, evidence, has_only_repeats):
    recording = Outcome(billing_trace(), 1, None, bills("abc"))
    found = diagnose(Baseline(recording, recording), Outcome(billing_trace(**trace), 1, failure, bills(values)))
    assert (found.kind, found.has_only_repeats) == (kind, has_only_repeats)
    assert evidence in found.evidence


def test_records_that_differ_between_the_recordings_are_only_counted():
    first, second = (Outcome(billing_trace(), 1, None, bills(values)) for values in ("abc", "def"))
    same, fewer = (Outcome(billing_trace(), 1, WRONG_TOTAL, bills(values)) for values in ("ghi", "gh"))
    assert [diagnose(Baseline(first, second), run).kind for run in (same, fewer)] == ["other", "loss"]


@pytest.mark.parametrize(
    ("changes", "kind", "is_defect"),
    [
        ({}, "lose_response", True),
        ({}, "kill_after", False),
        ({"library": "librdkafka 2.17.0"}, "lose_response", False),
        ({"is_lost": False}, "lose_response", False),
        ({"sequence": b"\xff" * 14}, "lose_response", False),
    ],
)
def test_a_batch_that_librdkafka_never_retries_is_its_defect(changes, kind, is_defect):
    # A race in the client decides whether this happens, so no test can make a real client show it.
    fields = {"library": "librdkafka 2.16.0", "sequence": bytes(14), "is_lost": True} | changes
    step = Step(0, "Produce", "bills", 0, "writer", **fields)
    (fault,) = parse_token("", f"{kind}@Produce:bills/0#1")
    outcome = Outcome(Trace([step], [Fired(fault, step, 0, None)]), 1, WRONG_TOTAL)
    assert (find_defect(outcome, "stall") is not None) == is_defect


@pytest.mark.parametrize(("later", "is_defect"), [([], True), (["OffsetCommit"], False), (["LeaveGroup"], False)])
def test_a_commit_that_librdkafka_never_retries_is_its_defect(later, is_defect):
    failed = Step(0, "OffsetCommit", "g", None, "billing", "librdkafka 2.16.0", "g", error="NOT_COORDINATOR")
    steps = [failed, *(dataclasses.replace(failed, api=api, error=None) for api in later)]
    assert (find_defect(Outcome(Trace(steps), 1, TIMEOUT), "stall") is not None) == is_defect
