"""The pytest plugin under pytest versions from 7.3.2, the oldest that runs on Python 3.15, to the latest.

pytest loads the plugin in every project of an environment, so it must not affect projects that do not use chronik.
Each version has a cached virtual environment under `target/pytest`. A run adds chronik to it through PYTHONPATH.
"""

import os
import re
import subprocess
from pathlib import Path

import pytest

import chronik
from tests.support.environments import FROZEN_IMPORTS, NESTED_PYTEST, ensure_environment, link_chronik

pytestmark = [
    pytest.mark.extended(reason="installs other versions of pytest from PyPI"),
    pytest.mark.timeout(900),  # the first test of a version may install it
]

SHARED = "execnet==2.1.2 iniconfig==2.3.1 packaging==26.4 Pygments==2.21.1"
LATEST = "pluggy==1.7.0 pytest-xdist==3.9.0"
VERSIONS = {
    # The releases of that time, because a project that pins an old pytest usually pins these too.
    "7.3.2": "pluggy==1.0.0 pytest-xdist==3.3.1",
    "7.4.4": LATEST,
    "8.4.2": LATEST,
    "9.2.0": LATEST,
}
# Python warns about this when it compiles pluggy 1.0.
IGNORED_WARNINGS = {"7.3.2": "ignore:'return' in a 'finally' block:SyntaxWarning"}

WITHOUT_CHRONIK = """
import warnings
import pytest

@pytest.fixture
def thing(tmp_path):
    yield tmp_path
    assert tmp_path.is_dir()

def test_passes(thing, caplog, capsys):
    pass

@pytest.mark.parametrize("number", [1, 2])
def test_fails_once(number):
    print("printed")
    assert number < 2

@pytest.mark.xfail(strict=True)
def test_fails_as_expected():
    assert False

@pytest.fixture
def broken():
    raise OSError("no such thing")

def test_fixture_fails(broken):
    pass

@pytest.mark.skip(reason="of a reason")
def test_skipped():
    pass
"""

WITH_CHRONIK = """
import pytest
from chronik._plugin.report import ClusterWatch
from chronik.testing import Connection

def test_passes(chronik_cluster, chronik_topic):
    chronik_cluster.create_topic(chronik_topic)
    with Connection(chronik_cluster.leader(chronik_topic).bootstrap_servers) as connection:
        assert connection.produce(chronik_topic, [b"hello"]).error_code == 0

@pytest.mark.chronik(nodes=1)
def test_marked(chronik_cluster):
    assert len(chronik_cluster.nodes) == 1

def test_fails(chronik_cluster):
    chronik_cluster.create_topic("shown")
    assert False

def test_logs_an_error(chronik_cluster, monkeypatch):
    errors = [["node 2: ERROR forged"]]
    monkeypatch.setattr(ClusterWatch, "new_errors", lambda watch: errors.pop() if errors else [])
"""


class PytestRunner:
    """Runs one version of pytest, with or without the chronik plugin."""

    def __init__(self, python: Path, folder: Path, warning_filters: str) -> None:
        self._python = python
        self._warning_filters = warning_filters
        self._folder = folder
        self._package = link_chronik(folder / "package")

    def run(self, tests: str, *arguments: str, plugin: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs pytest on a file that contains `tests`. Warnings are errors, including those raised at import time."""
        (self._folder / "tests").mkdir(exist_ok=True)
        (self._folder / "tests" / "test_it.py").write_text(tests)
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST", "PYTHON"))}
        environment["PYTHONWARNINGS"] = self._warning_filters
        if plugin:
            environment["PYTHONPATH"] = str(self._package)
        return subprocess.run(
            [self._python, *NESTED_PYTEST, "--strict-markers", "--strict-config", "-ra", *arguments],
            cwd=self._folder / "tests",
            env=environment,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )


@pytest.fixture(params=VERSIONS)
def runner(request: pytest.FixtureRequest, tmp_path: Path) -> PytestRunner:
    requirements = [f"pytest=={request.param}", *SHARED.split(), *VERSIONS[request.param].split()]
    python = ensure_environment(requirements, f"pytest/{request.param}")
    return PytestRunner(python, tmp_path, f"error,{IGNORED_WARNINGS.get(request.param, '')}")


def _without_plugins_and_times(output: str) -> str:
    return re.sub(r"(?m)^plugins: .*\n| in [0-9.]+s", "", output)


def test_plugin_does_not_change_a_run_that_does_not_use_chronik(runner):
    without_plugin = runner.run(WITHOUT_CHRONIK, plugin=False)
    assert "1 failed, 2 passed, 1 skipped, 1 xfailed, 1 error" in without_plugin.stdout, (
        without_plugin.stdout + without_plugin.stderr
    )
    with_plugin = runner.run(WITHOUT_CHRONIK)
    assert f"chronik-{chronik.__version__}" in with_plugin.stdout, with_plugin.stdout + with_plugin.stderr
    assert _without_plugins_and_times(with_plugin.stdout) == _without_plugins_and_times(without_plugin.stdout)
    assert (with_plugin.returncode, with_plugin.stderr) == (without_plugin.returncode, without_plugin.stderr)


@pytest.mark.parametrize("arguments", [(), ("-n", "2")], ids=["alone", "xdist"])
def test_the_fixtures_and_reports_work(runner, arguments):
    done = runner.run(WITH_CHRONIK, *FROZEN_IMPORTS, *arguments)
    assert "2 failed, 2 passed" in done.stdout, done.stdout + done.stderr
    assert re.search(r"- chronik cluster -+\n<chronik.Cluster of 3 nodes at .* leaders shown/0->\d", done.stdout)
    assert re.search(r"= chronik timelines =+\n(file:///.*\.html\n){2}", done.stdout)
    assert re.search(r"_ test_logs_an_error _+\n(.*\n)?a node logged an ERROR:\nnode 2: ERROR forged", done.stdout)


WITH_LISTEN = """
import os
import pytest

SERVERS = os.environ["SERVERS"]

def test_session(chronik_session_cluster):
    assert (chronik_session_cluster.bootstrap_servers, chronik_session_cluster.topics()) == (SERVERS, ["orders"])

@pytest.mark.chronik(nodes=1, env="SERVERS")
def test_marker(chronik_cluster):
    assert os.environ["SERVERS"] == chronik_cluster.bootstrap_servers != SERVERS
"""


@pytest.mark.parametrize("arguments", [(), ("-n", "2")], ids=["alone", "xdist"])
def test_the_session_cluster_starts_before_collection(runner, arguments):
    done = runner.run(WITH_LISTEN, *FROZEN_IMPORTS, "--chronik-env=SERVERS", "--chronik-topic=orders", *arguments)
    assert "2 passed" in done.stdout, done.stdout + done.stderr


EXPLORED = """
import pytest
from chronik.testing import Connection

@pytest.mark.chronik(nodes=1, topics=["orders"])
def test_write(chronik_cluster, tmp_path):
    with Connection(chronik_cluster.bootstrap_servers) as connection:
        connection.produce("orders", [b"hello"])

def test_skipped():
    pytest.skip("not today")
"""


def test_a_test_is_explored(runner):
    done = runner.run(
        EXPLORED, *FROZEN_IMPORTS, "--chronik-explore", "--chronik-explore-runs=1", "--junitxml=junit.xml"
    )
    assert "1 failed, 1 skipped" in done.stdout, done.stdout + done.stderr
    assert " --chronik-replay 'lose_response@Produce:orders/0#1'" in done.stdout
    assert "FAILED test_it.py::test_write - AddressError@" in done.stdout
