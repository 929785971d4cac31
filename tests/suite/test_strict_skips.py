"""`--strict-skips` fails a run that skips a test which is not listed in support/skips.py."""

import pytest

from tests.support import skips
from tests.support.disks import NO_DISK_FAULTS
from tests.support.paths import ROOT
from tests.support.platforms import needs_fork, needs_proc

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


GITHUB = {"GITHUB_ACTIONS": "true"}
PLATFORMS = ["linux", "darwin", "win32"]


def accepting_platforms(test: str, message: str, environment: dict[str, str]) -> list[str]:
    return [
        platform
        for platform in PLATFORMS
        if any(skip.matches(test, message) for skip in skips.allowed_skips(platform, environment))
    ]


def test_no_skip_is_accepted_on_githubs_linux_runners():
    assert skips.allowed_skips("linux", GITHUB) == []


@pytest.mark.parametrize(
    ("test", "message"),
    [
        ("tests/server/test_kafka_integration.py::test_a", "cannot create a network namespace: unshare failed"),
        ("tests/server/test_full_disk.py::test_a", "no mount namespace here: unshare failed"),
        ("tests/packaging/test_helm.py::test_a", "helm is not installed"),
    ],
)
def test_a_restricted_machine_or_a_missing_program_fails_a_strict_run(test: str, message: str):
    assert accepting_platforms(test, message, {}) == []


@pytest.mark.parametrize(
    ("message", "platforms"),
    [
        (needs_proc.kwargs["reason"], ["darwin", "win32"]),
        (NO_DISK_FAULTS, ["darwin", "win32"]),
        (needs_fork.kwargs["reason"], ["win32"]),
    ],
)
def test_a_missing_feature_is_accepted_only_on_the_systems_that_lack_it(message: str, platforms: list[str]):
    assert accepting_platforms("tests/test_a.py::test_a", message, GITHUB) == platforms


def test_the_static_binary_may_be_missing_only_outside_github():
    test = "tests/packaging/test_deployment.py::test_the_static_binary_returns_memory_when_the_load_ends"
    message = "target/server/chronik-server is missing"
    assert accepting_platforms(test, message, {}) == PLATFORMS
    assert accepting_platforms(test, message, GITHUB) == []
