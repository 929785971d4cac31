"""Tests that cause a problem, follow the remedy that chronik prints, and check that no other data is lost.

Each test lists the kinds of problems that it covers with the marker `covers`. It fails unless it has seen those
problems and has called `Site.verify`. `test_completeness.py` fails for a kind that no test covers.
"""

import shutil
import subprocess
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

pytest.register_assert_rewrite("tests.support.advice")

from tests.support.advice import Site  # noqa: E402
from tests.support.problem_kinds import is_reported  # noqa: E402
from tests.support.volumes import Volume  # noqa: E402

SITES = pytest.StashKey[list[Site]]()


def pytest_configure(config):
    config.addinivalue_line("markers", "covers(*kinds): the kinds of problems whose remedies the test follows")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    try:
        result = yield
    finally:
        for site in item.stash.get(SITES, []):
            item.add_report_section("call", "transcript", site.transcript)
    for marker in item.iter_markers("covers"):
        site = item.stash[SITES][0]
        assert site.is_verified, "the test must call Site.verify after the remedy"
        assert [kind for kind in marker.args if not is_reported(kind, site.transcript)] == []
    return result


@pytest.fixture
def prepare(request, tmp_path):
    """Returns a function that prepares a `Site` with one node or three. `Site.seed` starts it."""
    sites = request.node.stash[SITES] = []
    with ExitStack() as stack:

        def prepare(size, settings=None, **options):
            sites.append(Site(tmp_path / f"site{len(sites)}", size, settings or {}, **options))
            stack.callback(sites[-1].nodes.close)
            return sites[-1]

        yield prepare


@pytest.fixture
def volume(tmp_path):
    with closing(Volume(tmp_path / "volume")) as volume:
        yield volume


@pytest.fixture(scope="session")
def machine_faults(tmp_path_factory):
    """The path of the compiled `machine_faults.c`, for `LD_PRELOAD`."""
    if sys.platform != "linux" or not shutil.which("cc"):
        pytest.skip("needs Linux and a C compiler")
    library, source = tmp_path_factory.mktemp("faults") / "faults.so", Path(__file__).with_name("machine_faults.c")
    subprocess.run(["cc", "-std=c23", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True, timeout=60)
    return str(library)
