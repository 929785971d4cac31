"""The search and the diagnosis, on a model of a test whose runs take no time."""

import dataclasses
import itertools
from collections import Counter
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest
from confluent_kafka import KafkaError, KafkaException

from chronik import ChronikError
from chronik._explore import limits, report, search
from chronik._explore.acceptance import Evaluator
from chronik._explore.candidates import single_faults
from chronik._explore.catalogue import KINDS
from chronik._explore.defects import find_defect
from chronik._explore.diagnosis import diagnose
from chronik._explore.differences import Baseline
from chronik._explore.known import KnownFindings
from chronik._explore.roles import Trait
from chronik._explore.search import Search, Share, Terms
from chronik._explore.settings import Settings
from chronik._explore.tokens import format_token, parse_token
from chronik._explore.trace import Failure, Fired, Outcome, StableNames, Step, Trace
from chronik._plugin.explore.failures import describe_comparison, describe_crash

MEMBER = Trait.MEMBER | Trait.RESPONSE
WRONG_TOTAL = Failure("check", "AssertionError at line 9", "wrong total")
CRASH = Failure("error", "KeyError at app.py:3", "KeyError", origin="KeyError@app.py:run")
TIMEOUT = Failure("timeout", "TimeoutError at line 7", "timed out")
WORDING = report.Wording(str, str, str)


def billing_trace(*, topic="orders", fetched=4, committed=4, repeats=0):
    """A consumer that fetches its records in one response and commits each, and a producer of another client."""
    steps = [Step(0, "Fetch", topic, 0, "billing", group="g", traits=MEMBER, points=fetched)]
    for number in range(1, committed + 1):
        commit = Step(number, "OffsetCommit", "g", None, "billing", group="g", traits=MEMBER, points=1)
        steps.append(dataclasses.replace(commit, commits={(topic, 0): number}, is_served=True))
    steps.append(Step(8, "Produce", "bills", 0, "writer", traits=Trait.RESPONSE, points=3, is_served=True))
    if repeats:
        steps.append(dataclasses.replace(steps[0], request=9, points=repeats, repeated=range(repeats)))
    trace = Trace(steps, delivered=Counter({topic: fetched}), has_requests=True, is_noticed=True)
    trace.note_names("topic", [topic])
    trace.note_names("topic", ["bills"])
    trace.note_names("group", ["g"])
    return trace


def bills(values):
    return {"bills": [(0, value.encode()) for value in values]}


class Model:
    """Fails if `fails(token)` returns a failure. Every fault causes a redelivery."""

    def __init__(self, fails=lambda token: None, topics=("orders",), unreached=(), edit=lambda token, outcome: None):
        self.edit = edit
        self.fails, self.topics, self.unreached, self.runs = fails, itertools.cycle(topics), unreached, []

    def run_all(self, schedules, terms):
        for schedule in itertools.takewhile(lambda _: not terms.is_over(), schedules):
            token, self.terms = format_token(schedule), terms
            self.runs.append(token)
            trace = billing_trace(topic=next(self.topics), repeats=2 if schedule else 0)
            trace.fired = [Fired(fault, trace.steps[0], 0, 0) for fault in schedule if token not in self.unreached]
            failure = self.fails(token)
            outcome = Outcome(trace, 1, failure, bills("abcc" if failure else "abc"))
            self.edit(token, outcome)
            yield schedule, outcome

    def begin_phase(self, phase):
        pass

    def end_run(self, schedule, verdict):
        pass

    def explore(self, earlier=(), share=None, **settings):
        ((_, ordinary),) = self.run_all([()], Terms())
        explored = Search(self.run_all, self, Settings(**{"jobs": 1} | settings), ordinary, share)
        return explored.run([parse_token("", token) for token in earlier])


@pytest.fixture
def timed(monkeypatch):
    """Returns a function that creates a model, each of whose runs moves the search's clock by one second."""

    def create(*arguments):
        model = Model(*arguments)
        monkeypatch.setattr(search, "clock", SimpleNamespace(monotonic=lambda: len(model.runs)))
        return model

    return create


def tokens(findings):
    return [format_token(finding.schedule) for finding in findings]


def test_each_kind_is_tried_once_before_any_twice_and_the_second_point_comes_first():
    model = Model()
    result = model.explore()
    assert model.runs[:10] == [
        "",
        "",
        "evict@OffsetCommit:g#2",
        "lose_response@Produce:bills/0#2",
        "rebalance@Fetch:orders/0#2",
        "lag@Fetch:orders/0#2",
        "slow@Produce:bills/0#2",
        "refuse@Produce:bills/0#2",
        "aborted@Fetch:orders/0#4",
        "repeat@Fetch:orders/0#4",
    ]
    assert [token[-1] for token in model.runs if token.startswith("lag")] == ["2", "1", "4"]
    # All records of one request are the same point for a fault that affects the whole request.
    assert sum(token.startswith("lose_response@Fetch") for token in model.runs) == 1
    assert result.not_tried[:4] == ["kills (no application process)", "leader changes (no replicas)", "marker", "pairs"]


def test_an_error_is_shown_again_only_with_an_explicit_budget():
    def fail_commit(token, outcome):
        outcome.trace.steps[1].error = "UNKNOWN_TOPIC_OR_PARTITION" if token.startswith("evict") else None

    def points(model, **settings):
        model.explore(**settings)
        return [token[-1] for token in model.runs if token.startswith("error.UNKNOWN_TOPIC_OR_PARTITION@OffsetCommit")]

    assert (points(Model()), points(Model(edit=fail_commit)), points(Model(), runs=999)) == (["2"], [], ["2", "1", "4"])


@pytest.mark.parametrize(("traits", "points"), [(Trait.REPLICAS, ["2", "1", "4"]), (Trait.NONE, [])])
def test_a_leader_change_is_tried_at_three_records_or_listed_as_not_tried(traits, points):
    def replicate(_, outcome):
        for step in outcome.trace.steps:
            step.traits |= traits if step.api == "Fetch" else Trait.REPLICAS | Trait.COORDINATED

    model = Model(edit=replicate)
    result = model.explore()
    assert [token[-1] for token in model.runs if token.startswith("move_leader@Fetch")] == points
    assert ("leader changes (no replicas)" in result.not_tried) == (not points)


@pytest.mark.parametrize(("error", "verdict"), [("REBALANCE_IN_PROGRESS", "accepted"), ("NOT_COORDINATOR", "failed")])
def test_a_consumer_need_not_repeat_a_commit_that_a_rebalance_rejected(error, verdict):
    def reject(token, outcome):
        outcome.trace.steps[4].error = error if token else None

    model = Model(lambda token: TIMEOUT._replace(awaits_commits=True) if token else None, edit=reject)
    assert list(model.explore(runs=1).verdicts.values()) == [verdict]


def test_each_search_with_a_time_budget_repeats_the_first_schedules_and_rotates_the_others(timed):
    whole = timed().explore(share=Share(1000, 1000))
    schedules = list(whole.verdicts)
    is_outage = [fault.kind.endswith("outage") for (fault,) in schedules]
    assert (whole.left, is_outage[-1], is_outage) == (0, True, sorted(is_outage))
    first = timed().explore(share=Share(15, 15))
    assert (list(first.verdicts), first.left) == (schedules[:13], len(schedules) - 13)
    second = list(timed().explore(share=Share(15, 15, schedules[:13])).verdicts)
    assert second[: limits.REPEATED_SCHEDULES] == schedules[: limits.REPEATED_SCHEDULES]
    assert set(second[limits.REPEATED_SCHEDULES :]).isdisjoint(first.verdicts)


def test_the_confirmation_of_a_failure_fits_into_the_time_budget(timed):
    model = timed(lambda token: WRONG_TOTAL if token.startswith("evict") else None)
    (finding,) = model.explore(share=Share(3, 8)).findings
    assert (finding.failures, model.runs[-3:], len(model.runs)) == (3, ["", "", ""], 8)


def test_the_first_schedule_outlasts_the_time_budget_although_a_later_one_has_ended():
    class Overtaking(Model):
        def run_all(self, schedules, terms):
            for schedule in reversed(list(itertools.islice(schedules, 2))):
                yield from super().run_all([schedule], terms)

    model, now = Overtaking(lambda token: WRONG_TOTAL if token.startswith("evict") else None), lambda: len(model.runs)
    with mock.patch.object(search, "clock", SimpleNamespace(monotonic=now)):
        assert tokens(model.explore(share=Share(3, 3)).findings) == ["evict@OffsetCommit:g#2"]


def test_a_failure_counts_if_the_time_budget_cannot_confirm_it(timed):
    model = timed(lambda token: WRONG_TOTAL if token else None)
    assert ([each.attempts for each in model.explore(share=Share(0, 0)).findings], len(model.runs)) == ([1], 3)
    assert timed().explore(share=Share(0, 2, is_first=False)).skipped == search.NO_TIME


def test_runs_are_concurrent_unless_they_share_a_resource_or_then_fail():
    def explore(resource, failing_run=0):
        model = Model(lambda _: CRASH if len(model.runs) == failing_run else None)
        model.edit = lambda _, outcome: outcome.resources.add(resource.format(len(model.runs)))
        return model.explore(runs=1, jobs=None).shared, model.terms.jobs

    assert explore("the file {}") == (None, limits.JOBS_DEFAULT)
    assert explore("the file db") == ("each run uses the file db", 1)
    assert explore("the file {}", failing_run=4) == ("concurrent runs fail with KeyError", 1)


def test_the_points_after_a_seek_come_first():
    trace = billing_trace(repeats=4)
    schedules = single_faults(trace, StableNames(trace, trace), Settings(without=list(KINDS.keys() - {"lag"})))
    assert [fault.point.number for (fault,) in schedules] == [6, 5, 8, 2, 1]


def test_a_kind_that_is_left_out_takes_its_errors_with_it():
    model = Model()
    model.explore(without=["move_leader"])
    assert {token.partition("@")[0] for token in model.runs if token.startswith("error")} == {
        "error.COORDINATOR_LOAD_IN_PROGRESS"
    }


def test_the_options_narrow_and_widen_the_search():
    model = Model()
    result = model.explore(without=["slow"], also=["refuse"], clients=["wri*"], runs=1)
    assert model.runs[2:] == ["lose_response@Produce:bills/0#2"]
    assert result.not_tried[-4:] == ["slow", "marker", "pairs", "7 more schedules"]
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
    settings = Settings(without=list(KINDS.keys() - {"lag", "slow"}))
    schedules = single_faults(first, StableNames(first, second), settings)
    assert list(map(format_token, schedules[:2])) == ["lag@Fetch:orders/*#2", "slow@Produce:bills/0#2"]
    assert parse_token("", "lag@Fetch:orders/*#2") == schedules[0]


def test_findings_are_grouped_confirmed_and_the_search_goes_on():
    model = Model(lambda token: WRONG_TOTAL if token.startswith("evict") else TIMEOUT if "lag" in token else None)
    result = model.explore()
    assert [(f.diagnosis.kind, f.run, f.failures, len(f.similar)) for f in result.findings] == [
        ("duplicates", 1, 3, 5),
        ("other", 4, 3, 2),
    ]
    assert model.runs[-3:] == ["", "", ""]


def at_assertion(left, right, assertion="1f3a9c"):
    return WRONG_TOTAL._replace(assertion=assertion, direction=describe_comparison(left, right).direction)


@pytest.mark.parametrize(
    ("left", "right", "direction"),
    [
        (20, 10, "more"),
        (-1.5, 0, "fewer"),
        (["a", "a"], ["a"], "more"),
        (set(), {"a"}, "fewer"),
        ([2, 1], [1, 2], "order"),
        ({"alice": 20, "bob": 5}, {"alice": 10, "bob": 5}, "more"),
        ({"alice": []}, {"alice": [1]}, "fewer"),
        ("paid", "open", "changed"),
    ],
)
def test_a_comparison_has_a_direction(left, right, direction):
    assert describe_comparison(left, right).direction == direction


def test_a_name_accepts_only_the_same_direction_at_the_same_assertion():
    def names(failure, prefix="evict", **settings):
        model = Model(lambda token: failure if token.startswith(prefix) else None)
        return [finding.diagnosis.name for finding in model.explore(**settings).findings]

    (name,) = names(at_assertion(20, 10))
    cause, schedule = "duplicates@redelivery:orders", parse_token("", "evict@OffsetCommit:g#2")
    assert name == f"{cause}/more-1f3a9c"
    for table in ({"accept": [name]}, {"known": {name: schedule}}):
        assert names(at_assertion(30, 10), "lose_response", **table) == []
        assert names(at_assertion(0, 10), **table) == [f"{cause}/fewer-1f3a9c"]
        assert names(at_assertion(20, 10, "000000"), **table) == [f"{cause}/more-000000"]
    assert (names(at_assertion(20, 10), accept=[cause]), names(at_assertion(20, 10), known={cause: schedule})) == (
        [],
        [name],
    )


@pytest.mark.parametrize(
    ("total", "also", "verdict"), [(20, [], "accepted"), (20, ["repeat"], "failed"), (0, [], "failed")]
)
def test_repeated_input_explains_a_higher_result_but_not_a_lower_one(total, also, verdict):
    def keep_topics(_, outcome):
        outcome.topics = bills("abc")

    model = Model(lambda token: at_assertion(total, 10) if token else None, edit=keep_topics)
    assert list(model.explore(["repeat@Fetch:orders/0#4"], also=also, runs=1).verdicts.values()) == [verdict]


def test_a_position_beyond_an_undelivered_record_is_a_loss_and_ends_the_wait():
    recording, run = Outcome(billing_trace(), 1), failed_run(TIMEOUT, "abc", fetched=3, committed=0)
    evaluator = Evaluator(Baseline(recording, recording), Settings())
    assert (diagnose(evaluator.baseline, run).kind, evaluator.idle_seconds_max(run.trace)) == ("stall", float("inf"))
    run.trace.skipped["g", ("orders", 0)] = 1
    assert (diagnose(evaluator.baseline, run).name, evaluator.idle_seconds_max(run.trace)) == ("loss@skip:orders", 2)


@pytest.mark.parametrize(("skipped", "verdict"), [(0, "accepted"), (1, "failed")])
def test_a_late_write_does_not_excuse_a_skipped_record(skipped, verdict):
    def hold_back(token, outcome):
        if token:
            outcome.trace.delivered["orders"], outcome.trace.skipped["g", ("orders", 0)] = 3, skipped
            outcome.trace.is_held_back = outcome.has_late_write = True

    model = Model(lambda token: TIMEOUT if token else None, edit=hold_back)
    assert list(model.explore(runs=1).verdicts.values()) == [verdict]


@pytest.mark.parametrize(("has_raised", "verdict"), [(True, "accepted"), (False, "failed")])
def test_an_error_excuses_a_lost_write_only_if_it_has_reached_the_caller(has_raised, verdict):
    (fault,) = parse_token("", "refuse@Produce:bills/0#2")

    def write_only(token, outcome):
        outcome.trace.steps, outcome.topics_read = [write := billing_trace().steps[-1]], {"bills"}
        if token:
            write.error, outcome.crashes, outcome.has_raised = fault.error, [CRASH], has_raised
            outcome.trace.fired = [Fired(fault, write, 0, None)]

    assert list(Model(edit=write_only).explore([str(fault)], runs=1).verdicts.values()) == [verdict]


@pytest.mark.parametrize(
    ("index", "hints"),
    [
        (
            0,
            ["  The client 'feeder' only writes the input. If it belongs to the test: ['billing', 'reader', 'writer']"],
        ),
        (1, []),
        (-2, []),
        (
            -1,
            ["  The client 'reader' only reads the output. If it belongs to the test: ['billing', 'feeder', 'writer']"],
        ),
    ],
)
def test_a_fault_in_the_writer_of_the_input_or_the_reader_of_the_output_gets_a_hint(index, hints):
    def add_clients(_, outcome):
        trace = billing_trace()
        trace.steps.insert(0, Step(10, "Produce", "orders", 0, "feeder", points=4))
        trace.steps.append(Step(11, "Fetch", "bills", 0, "reader", points=3))
        trace.fired = [fired._replace(step=trace.steps[index]) for fired in outcome.trace.fired]
        outcome.trace = trace

    (finding,) = Model(lambda token: WRONG_TOTAL if token else None, edit=add_clients).explore(runs=1).findings
    assert [line for line in report.describe_finding(finding, "test", WORDING) if "belongs" in line] == hints


def test_accepting_duplicates_leaves_other_findings():
    model = Model(lambda token: WRONG_TOTAL if token.startswith("evict") else TIMEOUT if "lag" in token else None)
    assert tokens(model.explore(duplicates=True).findings) == ["lag@Fetch:orders/0#2"]


def test_accepting_one_crash_leaves_another_under_the_same_kind_of_fault():
    other = CRASH._replace(signature="KeyError at app.py:9", origin="KeyError@app.py:close")
    model = Model({"lag@Fetch:orders/0#2": CRASH, "lag@Fetch:orders/0#1": other}.get)
    assert len(model.explore().findings) == 2
    assert tokens(model.explore(accept=[CRASH.origin]).findings) == ["lag@Fetch:orders/0#1"]


def test_an_accepted_crash_does_not_hide_another_of_the_same_run():
    other = CRASH._replace(signature="OSError at app.py:9", origin="OSError@app.py:close")
    model = Model(edit=lambda token, outcome: outcome.crashes.extend([CRASH, other] if token else []))
    assert [each.diagnosis.cause for each in model.explore(accept=[CRASH.origin]).findings] == [other.origin]


@pytest.mark.parametrize(("accepted", "count"), [("", 0), (".UNKNOWN_MEMBER_ID", 0), (".NOT_COORDINATOR", 1)])
def test_a_crash_is_accepted_with_its_own_error_code_or_without_one(accepted, count):
    crash = describe_crash(KafkaException(KafkaError(KafkaError.UNKNOWN_MEMBER_ID)))
    name = crash.origin.replace(".UNKNOWN_MEMBER_ID", accepted)
    assert len(Model(lambda token: crash if token else None).explore(accept=[name], runs=1).findings) == count


@pytest.mark.parametrize(("prefix", "found"), [("lag", ["lag@Fetch:orders/0#2"]), ("", [])])
def test_a_crash_in_a_passing_run_is_a_finding_unless_the_recordings_have_it(prefix, found):
    model = Model(edit=lambda token, outcome: outcome.crashes.extend([CRASH] * token.startswith(prefix)))
    assert tokens(model.explore().findings) == found


def test_an_unrelated_failure_does_not_hide_a_finding():
    unreached = "evict@OffsetCommit:g#2"
    model = Model({unreached: CRASH, "lag@Fetch:orders/0#1": WRONG_TOTAL}.get, unreached=[unreached])
    assert tokens(model.explore().findings) == ["lag@Fetch:orders/0#1"]


@pytest.mark.parametrize("repeats", [True, False])
def test_a_failure_before_the_second_fault_of_a_pair_belongs_to_the_first(repeats):
    first = "lag@Fetch:orders/0#3"

    def drop_second(_, outcome):
        del outcome.trace.fired[1:]

    model = Model(lambda token: WRONG_TOTAL if "+" in token or (token and repeats) else None, edit=drop_second)
    result = model.explore([f"{first}+evict@OffsetCommit:g#2"], runs=1)
    assert (tokens(result.findings), tokens(result.uncounted)) == (([first], []) if repeats else ([], [first]))


def test_a_failure_that_breaks_all_later_runs_is_a_finding():
    def break_setup(_, outcome):
        if len(model.runs) > 3:
            outcome.trace, outcome.failure = Trace(), CRASH

    model = Model(lambda token: TIMEOUT if token else None, edit=break_setup)
    result = model.explore(runs=1)
    assert [(finding.failures, finding.attempts) for finding in result.findings] == [(1, 1)]
    assert report.describe_uncounted(result, lambda *_: [Path("/run.html").resolve()])[0].endswith("run.html")


def test_the_search_can_stop_at_the_first_failure_that_repeats():
    once, lost = iter([TIMEOUT]), "lose_response@Produce:bills/0#2"
    model = Model(lambda token: next(once, None) if token.startswith("evict") else WRONG_TOTAL if token else None)
    assert tokens(model.explore(stops_at_first=True).findings) == [lost]
    assert model.runs[7:] == [lost] * 3 + [""] * 3


@pytest.mark.parametrize(
    ("failure", "committed", "verdict"),
    [(TIMEOUT, 3, "accepted"), (TIMEOUT, 4, "failed"), (WRONG_TOTAL, 3, "failed"), (CRASH, 3, "failed")],
)
def test_only_a_test_that_was_waiting_for_unfinished_input_can_have_given_up(failure, committed, verdict):
    def hold_back(token, outcome):
        if token:
            trace = billing_trace(committed=committed)
            outcome.trace = dataclasses.replace(trace, fired=outcome.trace.fired, is_held_back=True)

    model = Model(lambda token: failure if token else None, edit=hold_back)
    assert list(model.explore(runs=1).verdicts.values()) == [verdict]


@pytest.mark.parametrize(
    ("commits", "also", "verdict"), [(4, [], "failed"), (1, [], "accepted"), (1, ["refuse"], "failed")]
)
def test_a_refused_write_is_a_finding_if_the_consumer_commits_past_it(commits, also, verdict):
    (fault,) = schedule = parse_token("", "refuse@Produce:bills/0#2")

    def refuse(token, outcome):
        if token == str(fault):
            outcome.trace, outcome.failure, outcome.topics_read = billing_trace(committed=commits), TIMEOUT, {"bills"}
            outcome.trace.steps[-1].error = fault.error
            outcome.trace.fired = [Fired(fault, outcome.trace.steps[-1], 0, None)]

    assert Model(edit=refuse).explore(also=also).verdicts[schedule] == verdict


def test_a_fault_that_the_client_did_not_notice_does_not_count():
    model = Model(edit=lambda token, outcome: setattr(outcome.trace, "is_noticed", not token.startswith("evict")))
    assert list(model.explore(runs=1).verdicts.values()) == ["no effect", "passed"]
    never = Model(edit=lambda _, outcome: setattr(outcome.trace, "is_noticed", False))
    assert never.explore(runs=2).skipped == "no fault reached a client in 4 runs"


@pytest.mark.parametrize(("second", "found", "controls"), [(None, [], 0), (WRONG_TOTAL, [(2, 6)], 10)])
def test_a_failure_is_a_finding_if_it_repeats_at_all(second, found, controls):
    failures = iter([WRONG_TOTAL, None, None, second])
    model = Model(lambda token: next(failures, None) if token == "lag@Fetch:orders/0#1" else None)
    result = model.explore()
    assert [(each.failures, each.attempts) for each in result.findings] == found
    assert [each.reason for each in result.uncounted] == ([] if found else ["the failure did not repeat"])
    assert model.runs[2:].count("") == controls


@pytest.mark.parametrize(("failure", "count"), [(CRASH, 1), (TIMEOUT, 0)])
def test_a_race_that_no_schedule_repeats_is_a_finding_if_three_have_the_same_crash(failure, count):
    model = Model(lambda token: failure if token.startswith("lag") and model.runs.count(token) == 1 else None)
    assert len(model.explore().findings) == count


def test_a_test_that_later_fails_without_faults_has_no_findings():
    model = Model(lambda token: WRONG_TOTAL if len(model.runs) > 2 else None)
    result = model.explore()
    assert (result.findings, "flaky" in result.uncounted[-1].reason) == ([], True)


def test_a_known_defect_in_a_run_without_faults_does_not_hide_a_finding():
    def lose_join(token, outcome):
        if not token and outcome.failure:
            apis = ("SyncGroup", "JoinGroup")
            outcome.trace.steps = [Step(0, api, "g", None, "billing", "kafka-python 3.0.5") for api in apis]

    model = Model(lambda token: WRONG_TOTAL if len(model.runs) > 2 else None, edit=lose_join)
    result = model.explore(runs=1)
    assert len(result.findings) == 1
    (line,) = report.describe_uncounted(result, lambda *_: [])
    assert line.startswith("a run failed without a fault (wrong total); kafka-python 3.0")


def test_a_test_that_fails_its_second_recording_is_not_explored():
    model = Model(lambda token: WRONG_TOTAL if len(model.runs) == 2 else None)
    assert "its second run without faults failed (wrong total)" in model.explore().skipped
    assert len(model.runs) == 2


def test_a_fault_that_did_not_happen_counts_neither_as_passed_nor_as_failed():
    result = Model(unreached=["lag@Fetch:orders/0#1"]).explore()
    assert f"{len(result.verdicts) - 1} schedules passed, 1 had no effect on a client;" in report.summarize(result)


def test_pairs_are_the_same_every_time_and_find_what_single_faults_do_not():
    def fails(token):
        return WRONG_TOTAL if token.startswith("rebalance") and "+evict" in token else None

    assert Model(fails).explore().findings == []
    first, second = Model(fails), Model(fails)
    (finding,) = first.explore(depth=2, runs=600).findings
    assert [fault.kind for fault in finding.schedule] == ["rebalance", "evict"]
    second.explore(depth=2, runs=600)
    assert first.runs == second.runs


def test_an_earlier_failure_is_tried_first_and_shrunk():
    model = Model(lambda token: WRONG_TOTAL if "lag@Fetch:orders/0#3" in token else None)
    result = model.explore(["evict@OffsetCommit:g#2+lag@Fetch:orders/0#3"])
    assert (tokens(result.findings), result.findings[0].run) == (["lag@Fetch:orders/0#3"], 1)


def explore_with_baseline(path, fails, *, updates=False, **settings):
    model, known = Model(fails), KnownFindings(path, "--update", updates=updates)
    ((_, ordinary),) = model.run_all([()], Terms())
    explored = Search(model.run_all, model, known.extend("test[a b]", Settings(jobs=1, **settings)), ordinary)
    explored.run()
    known.review("test[a b]", explored)
    return tokens(explored.result.findings), known.lines


def test_a_baseline_accepts_its_findings_and_lists_those_that_no_longer_occur(tmp_path):
    path, first, second = tmp_path / "baseline", "lag@Fetch:orders/0#1", "lag@Fetch:orders/0#4"
    both = {first: WRONG_TOTAL, second: CRASH}
    assert explore_with_baseline(path, both.get, updates=True, stops_at_first=True) == ([], [])
    entries = [f"test[a b]  KeyError@app.py:run  {second}", f"test[a b]  duplicates@redelivery:orders  {first}"]
    assert path.read_text().splitlines()[1:] == entries
    assert explore_with_baseline(path, both.get) == ([], [])
    # The second token is not tried, so its entry is not disproved.
    assert explore_with_baseline(path, {second: CRASH}.get, runs=1) == ([], [])
    assert explore_with_baseline(path, {first: TIMEOUT, second: CRASH}.get) == (
        [first],
        ["the baseline's finding duplicates@redelivery:orders of test[a b] no longer occurs; --update removes it"],
    )
    assert path.read_text().splitlines()[1:] == entries
    intermittent = iter([None, None, CRASH])
    explore_with_baseline(path, lambda token: next(intermittent, None) if token == second else None, updates=True)
    assert path.read_text().splitlines()[1:] == entries[:1]


def test_an_accepted_failure_that_once_has_another_name_is_no_finding():
    def vary(token, outcome):
        outcome.topics = bills("abc") if len(model.runs) == 3 else outcome.topics

    model = Model(lambda token: WRONG_TOTAL if token else None, edit=vary)
    result = model.explore(accept=["duplicates@redelivery:orders"], runs=1)
    assert (list(result.verdicts.values()), result.findings) == (["failed"], [])


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (None, "cannot read the baseline .*; --update creates a missing file"),
        (b"\xff", "it is not UTF-8"),
        (b"\xef\xbb\xbf# comment\r\n\r\n<<<<<<< HEAD\r\n", "baseline:3: cannot parse '<<<<<<< HEAD'"),
        (b"test loss@Fetch evict", "baseline:1: 'evict' is not a fault"),
    ],
)
def test_a_bad_baseline_is_rejected(tmp_path, content, message):
    if content is not None:
        (tmp_path / "baseline").write_bytes(content)
    with pytest.raises(ChronikError, match=message):
        KnownFindings(tmp_path / "baseline", "--update", updates=False)


def check(actual, expected):
    return WRONG_TOTAL._replace(shape=describe_comparison(actual, expected).shape)


@pytest.mark.parametrize(
    ("trace", "values", "failure", "kind", "evidence"),
    [
        ({}, "ac", TIMEOUT, "loss", "'bills' has 2 records; without the fault it has 3"),
        ({}, "ab", WRONG_TOTAL, "loss", "the consumer has committed its whole input"),
        ({"repeats": 1}, "aac", WRONG_TOTAL, "loss", "'bills' lacks a record"),
        ({"committed": 2}, "ac", WRONG_TOTAL, "other", "the committed offsets of 'orders' add up to 2"),
        ({}, "ax", WRONG_TOTAL, "other", "'bills' has 2 records"),
        ({}, "abc", TIMEOUT, "other", None),
        ({}, "abc", check(["a", "c"], ["a", "b", "c"]), "other", None),
        ({"fetched": 2, "committed": 2}, "ab", TIMEOUT, "stall", "clients received 2 records of 'orders'"),
        ({}, "acb", WRONG_TOTAL, "reordering", "in another order"),
        ({}, "abc", CRASH, "crash", None),
        ({}, "ababc", WRONG_TOTAL, "duplicates", "'bills' has 5 records; without the fault it has 3"),
        ({}, "aab", WRONG_TOTAL, "duplicates", "'bills' repeats a record"),
        ({"repeats": 2}, "abc", check(["a"], ["a", "a"]), "duplicates", "repeats items"),
        ({}, "abcc", check(["a"], ["a", "b"]), "other", "'bills' has 4 records"),
        ({"repeats": 2}, "abc", WRONG_TOTAL, "other", None),
    ],
)
def test_a_failure_has_a_class_only_with_evidence(trace, values, failure, kind, evidence):
    recording = Outcome(billing_trace(), 1, None, bills("abc"))
    found = diagnose(Baseline(recording, recording), failed_run(failure, values, **trace))
    assert found.kind == kind
    assert found.evidence == [] if evidence is None else evidence in "; ".join(found.evidence)


def failed_run(failure, values, **options):
    trace = billing_trace(**options)
    trace.fired = [Fired(*parse_token("", "lag@Fetch:orders/0#1"), trace.steps[0], 0, 0)]
    return Outcome(trace, 1, failure, bills(values))


def test_records_that_differ_between_the_recordings_are_only_counted():
    first, second = (Outcome(billing_trace(), 1, None, bills(values)) for values in ("abc", "def"))
    same, fewer = (failed_run(WRONG_TOTAL, values) for values in ("ghi", "gh"))
    assert [len(diagnose(Baseline(first, second), run).evidence) for run in (same, fewer)] == [0, 1]


@pytest.mark.parametrize(
    ("changes", "kind", "is_defect"),
    [
        ({}, "lose_response", True),
        ({"library": "confluent-kafka-python 2.11.1-rdkafka-2.11.1"}, "lose_response", True),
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
    trace = Trace([step], [Fired(fault, step, 0, None)])
    assert (find_defect(trace, WRONG_TOTAL, "stall") is not None) == is_defect


@pytest.mark.parametrize(("later", "is_defect"), [([], True), (["OffsetCommit"], False), (["LeaveGroup"], False)])
def test_a_commit_that_librdkafka_never_retries_is_its_defect(later, is_defect):
    failed = Step(0, "OffsetCommit", "g", None, "billing", "librdkafka 2.16.0", "g", error="NOT_COORDINATOR")
    steps = [failed, *(dataclasses.replace(failed, api=api, error=None) for api in later)]
    assert (find_defect(Trace(steps), TIMEOUT, "stall") is not None) == is_defect


@pytest.mark.parametrize(
    ("library", "apis", "recovery"),
    [
        ("kafka-python 3.0.12", ["JoinGroup", "SyncGroup", "JoinGroup", "SyncGroup"], "OffsetFetch"),
        ("librdkafka 2.16.0", ["AddOffsetsToTxn", "AddPartitionsToTxn"], "TxnOffsetCommit"),
    ],
)
def test_a_client_that_continues_is_not_blamed(library, apis, recovery):
    steps = [Step(0, api, "g", None, "billing", library) for api in (*apis, recovery)]
    assert find_defect(Trace(steps[:-1]), TIMEOUT, "stall") is not None
    assert find_defect(Trace(steps), TIMEOUT, "stall") is None
