"""`--strict-skips` fails a run that skips a test which is not listed in support/skips.py."""

from __future__ import annotations

import pytest

from tests.support import skips
from tests.support.paths import ROOT

ALLOWED = """
    import pytest

    def test_passes(): pass

    def test_listed(): pytest.skip("no fish")

    @pytest.mark.xfail
    def test_expected_failure(): assert False
    """
UNEXPECTED = """
    import pytest

    def test_listed(): pytest.skip("another cause")

    @pytest.mark.skip(reason="no fish")
    def test_not_listed(): pass
    """
AT_COLLECTION = """
    import pytest

    pytest.skip("the whole module", allow_module_level=True)
    """


@pytest.fixture
def run(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(skips, "ALLOWED", [skips.AllowedSkip("*::test_listed", "no f*", "an example")])
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.syspathinsert(ROOT)
    pytester.makepyfile(test_allowed=ALLOWED, test_unexpected=UNEXPECTED, test_at_collection=AT_COLLECTION)
    return lambda *arguments: pytester.runpytest_inprocess("-p", "xdist.plugin", "-p", skips.__name__, *arguments)


def test_listed_skips_and_expected_failures_pass(run):
    result = run("--strict-skips", "test_allowed.py")
    result.assert_outcomes(passed=1, skipped=1, xfailed=1)
    assert result.ret == pytest.ExitCode.OK


def test_any_skip_passes_without_the_option(run):
    result = run()
    result.assert_outcomes(passed=1, skipped=4, xfailed=1)
    assert result.ret == pytest.ExitCode.OK


@pytest.mark.parametrize("workers", ["0", "2"], ids=["serial", "xdist"])
def test_other_skips_fail_the_run(run, workers):
    result = run("--strict-skips", "-n", workers)
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    result.stdout.fnmatch_lines(
        [
            "*= unexpected skips =*",
            "test_at_collection.py: the whole module",
            "test_unexpected.py::test_listed: another cause",
            "test_unexpected.py::test_not_listed: no fish",
            "--strict-skips fails this run: *",
        ],
        consecutive=True,
    )
