"""The benchmark of `--chronik-explore` counts a published bug only if a finding separates its two releases."""

import json
import re
from unittest.mock import Mock

import pytest

from tests.tools.bench.measurements import explore
from tests.tools.bench.published_bugs import PUBLISHED, read_bugs
from tests.tools.bench.searches import Finding, NotExploredError, read_findings, replay_passes
from tests.tools.bench.tables import exceeded_limits, summarize

REPLAYED = """
import os, threading
from confluent_kafka import Producer

def test_write(chronik_cluster):
    chronik_cluster.create_topic("orders")
    producer = Producer(chronik_cluster.client_config())
    producer.produce("orders", b"a")
    assert producer.flush(30) == 0
    thread = threading.Thread(target=lambda: 1 / int(os.environ["DIVISOR"]))
    thread.start()
    thread.join()
"""


def write_report(folder, *entries):
    report = folder / "report.jsonl"
    report.write_text("".join(f"{json.dumps(entry)}\n" for entry in entries))
    return report


def test_each_published_bug_has_one_test_and_two_pinned_releases():
    bugs = read_bugs()
    assert sorted(bug.file for bug in bugs) == sorted(PUBLISHED.glob("test_*.py"))
    for bug in bugs:
        assert bug.before != bug.after
        assert all(re.fullmatch(r"[\w.-]+==[\w.]+", pin) for pin in (bug.before, bug.after, *bug.requires)), bug.name


@pytest.mark.parametrize(
    ("passing", "expected"),
    [({"late"}, Finding("late", 9)), ({"late", "further"}, Finding("further", 2)), (set(), None)],
)
def test_the_earliest_token_that_passes_after_the_fix_counts(tmp_path, monkeypatch, passing, expected):
    findings = [{"token": "late", "run": 9}, {"token": "early", "run": 2, "same": ["further"]}]
    report = write_report(tmp_path, {"skipped": None, "findings": findings})

    def search(_stem, _test, environment, *_options):
        return read_findings(report) if environment["PYTHONPATH"] == "before" else []

    def replay(_stem, _test, environment, token):
        return environment["PYTHONPATH"] == "after" and token in passing

    monkeypatch.setattr(explore, "search", search)
    monkeypatch.setattr(explore, "replay_passes", replay)
    before, after = {"PYTHONPATH": "before"}, {"PYTHONPATH": "after"}
    assert explore.tell_apart(Mock(folder=tmp_path), read_bugs()[0], before, after) == expected


def test_the_search_with_a_time_budget_has_its_own_row_and_files(tmp_path, monkeypatch):
    stems = set()

    def search(stem, _test, _environment, *options):
        stems.add(stem)
        return [] if "--chronik-explore-time=30" in options else [Finding("token", 40)]

    monkeypatch.setattr(explore, "prepare", Mock())
    monkeypatch.setattr(explore, "search", search)
    monkeypatch.setattr(explore, "replay_passes", Mock(return_value=True))
    run = Mock(folder=tmp_path, rounds=1, explore_only=[read_bugs()[0].name], scaled=int)
    rows = summarize(explore.measure(run))
    assert [rows[row][explore.RESULT] for row in (explore.ALL, explore.IN_BUDGET)] == ["1 of 1", "0 of 1"]
    assert len(stems) == 2


@pytest.mark.parametrize(("entries", "reason"), [([], "0 tests"), ([{"skipped": "fails", "findings": []}], ": fails")])
def test_a_test_that_was_not_explored_has_no_result(tmp_path, entries, reason):
    with pytest.raises(NotExploredError, match=reason):
        read_findings(write_report(tmp_path, *entries))


def test_the_table_shows_misses_and_requires_three_quarters():
    findings = {"a": Finding("token", 1), "b": Finding("token", 7), "missed": None}
    assert list(exceeded_limits(explore.summarize_bugs(findings)))
    samples = list(explore.summarize_bugs({**findings, "c": Finding("token", 3)}))
    assert not list(exceeded_limits(samples))
    rows = {row: list(cells.values()) for row, cells in summarize(samples).items()}
    assert (rows[explore.ALL], rows["`b`"], rows["`missed`"]) == (["3 of 4", "3 (1 to 7)"], ["1", "7"], ["0"])


@pytest.mark.extended(reason="starts pytest")
@pytest.mark.parametrize(
    ("point", "divisor", "output"), [(1, "1", "1 passed"), (9, "1", "point not reached"), (1, "0", "ZeroDivisionError")]
)
def test_a_replay_passes_only_with_its_point_reached_and_no_crashed_thread(tmp_path, point, divisor, output):
    test = tmp_path / "test_replayed.py"
    test.write_text(REPLAYED)
    token = f"too_few_replicas@Produce:orders/0#{point}"
    assert replay_passes(tmp_path / "replay", test, {"DIVISOR": divisor}, token) == (output == "1 passed")
    assert output in (tmp_path / "replay.log").read_text()
