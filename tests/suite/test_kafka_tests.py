"""`make kafka-tests` fails on every unexpected result, and its lists agree with the manual."""

import sys
from collections import Counter

import pytest

from tests.support.paths import DOCS, ROOT
from tests.tools.kafka_tests.__main__ import main, selected, unexpected
from tests.tools.kafka_tests.catalogue import CLASSES, EXCLUDED, EXPECTED, ExpectedFailure, KafkaClass
from tests.tools.kafka_tests.report import PAGE, render_table, with_table
from tests.tools.kafka_tests.results import FAILED, NOT_RUN, PASSED, SKIPPED, Result, Store
from tests.tools.kafka_tests.run import Batch
from tests.tools.kafka_tests.verdict import problems

LISTED = [ExpectedFailure(["A.listed", "A.partly[2]"], "reads a metric", ["no metric"])]
BATCH = Batch(KafkaClass("tools", "4.4.0", "kafka", "A"), ["first", "second", "third"])


@pytest.mark.parametrize(
    ("result", "problem"),
    [
        (Result("A.other", 1, PASSED), None),
        (Result("A.other", 1, SKIPPED), None),
        (Result("A.listed", 3, FAILED, "Error: no metric"), None),
        (Result("A.partly", 2, FAILED, "no metric"), None),
        (Result("A.partly", 1, FAILED, "no metric"), "A.partly[1] failed: no metric"),
        (Result("A.listed", 1, PASSED), "A.listed[1] passed, but is listed in expected.toml"),
        (Result("A.listed", 1, SKIPPED), "A.listed[1] skipped, but is listed in expected.toml"),
        (
            Result("A.listed", 1, FAILED, "EOF"),
            "A.listed[1] failed with an error that expected.toml does not list: EOF",
        ),
        (Result("A.listed", 1, NOT_RUN), "A.listed[1] did not run"),
    ],
)
def test_a_result_is_compared_with_the_list(result, problem):
    assert problems([result], LISTED, []) == ([problem] if problem else [])


@pytest.mark.parametrize("results", [[], [Result("B.test", 1, SKIPPED)], [Result("A.other", 1, PASSED)]])
def test_a_class_that_runs_no_test_is_a_problem(results):
    assert problems(results, LISTED, ["B"]) == ["B ran no test"]


def test_an_entry_without_a_test_is_a_problem():
    results = [Result("A.listed", 1, FAILED, "no metric"), Result("A.partly", 1, PASSED)]
    assert problems(results, LISTED, ["A"]) == ["A.partly[2] is listed in expected.toml, but has no result"]


@pytest.mark.parametrize(
    ("selector", "methods"),
    [("tools", BATCH.methods), ("A", BATCH.methods), ("*.*d", ["second", "third"]), ("streams", []), ("B.first", [])],
)
def test_selectors_name_areas_classes_and_methods(selector, methods):
    assert [method for batch in selected([BATCH], [selector]) for method in batch.methods] == methods


def test_a_rerun_selects_methods_whose_last_result_is_unexpected_or_missing(tmp_path):
    store = Store(tmp_path)
    store.save([Result("A.first", 2, FAILED), Result("A.second", 1, PASSED), Result("A.second", 2, FAILED)])
    store.save([Result("A.first", 1, PASSED)])
    assert unexpected([BATCH], store) == [Batch(BATCH.test_class, ["second", "third"])]


def test_the_table_counts_each_kind_of_result():
    expected = [
        ExpectedFailure(["TopicCommandTest.internal"], "reason", ["error"]),
        ExpectedFailure(["TopicCommandTest.different"], "reason", ["error"], "page.md", "quote"),
    ]
    results = [
        Result("TopicCommandTest.disabled", 1, SKIPPED),
        *[Result("TopicCommandTest.good", 1, PASSED)] * 4,
        *[Result("TopicCommandTest.different", 1, FAILED, "error")] * 3,
        *[Result("TopicCommandTest.internal", 1, FAILED, "error")] * 2,
        Result("TopicCommandTest.internal", 2, FAILED, "timeout"),
    ]
    page = with_table(PAGE.read_text(), render_table(results, expected))
    assert "--- |\n| Tools | 4.4.0 | 4 | 3 | 2 | 1 |\n| Total |  | 4 | 3 | 2 | 1 |\n\n" in page


@pytest.mark.skipif(sys.platform == "win32", reason="uses shell scripts")
def test_nothing_runs_without_a_network_namespace(tmp_path, monkeypatch, capsys):
    for tool in ("java", "javac", "mvn", "unshare"):
        (tmp_path / tool).write_text("#!/bin/sh\necho not permitted >&2; exit 1")
        (tmp_path / tool).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SystemExit, match="2"):
        main([])
    assert "cannot create a network namespace: not permitted" in capsys.readouterr().err


def test_the_manual_documents_every_expected_difference():
    for entry in EXPECTED:
        assert all([entry.reason, entry.errors, *entry.errors])
        assert bool(entry.page) == bool(entry.quote)
        if entry.page:
            assert entry.quote in " ".join((DOCS / entry.page).read_text().split()), entry.page


def test_the_lists_name_known_classes_and_have_no_duplicates():
    tests = [test for entry in EXPECTED for test in entry.tests]
    names = Counter([*tests, *(each.name for each in CLASSES)])
    assert [name for name, count in names.items() if count > 1] == []
    assert [test for test in (*tests, *EXCLUDED) if not any(each.may_match(test) for each in CLASSES)] == []


def test_the_readme_has_the_totals_of_the_table():
    cells = PAGE.read_text().partition("| Total |  | ")[2].partition(" |\n")[0].split(" | ")
    counts = [int(cell.replace(",", "")) for cell in cells]
    assert f"{counts[0]:,} of {sum(counts):,}" in (ROOT / "README.md").read_text()
