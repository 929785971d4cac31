"""The timeline and snapshot files that the plugin saves for tests, checked with nested pytest runs."""

from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.support.tiers import slow

ALL_CLUSTER_SOURCES = """
import chronik, pytest

@pytest.fixture(scope="module")
def own():
    with chronik.Cluster(1) as cluster:
        yield cluster

@pytest.fixture
def bad_start(chronik_cluster):
    raise OSError("no start")

@pytest.fixture
def bad_end(chronik_cluster):
    chronik_cluster.mark("step of teardown")
    yield
    raise OSError("no end")

def fail(cluster, name):
    cluster.mark("step of " + name)
    assert 1 == 2

def test_passes(chronik_cluster, chronik_session_cluster, own):
    chronik_cluster.mark("of an earlier test")
    chronik_session_cluster.mark("of an earlier test")

def test_pooled(chronik_cluster): fail(chronik_cluster, "pooled")
def test_session(chronik_session_cluster): fail(chronik_session_cluster, "session")
def test_own(own): fail(own, "own")
def test_two(chronik_cluster_factory): fail([chronik_cluster_factory(1), chronik_cluster_factory(1)][1], "two")
def test_off(chronik_cluster_factory): fail(chronik_cluster_factory(1, timeline=False), "off")
def test_setup(bad_start): pass
def test_teardown(bad_end): pass
def test_stops_it(chronik_session_cluster): chronik_session_cluster.stop()
def test_after_the_stop(chronik_session_cluster): pass
def test_plain(): assert False

def test_block():
    with chronik.Cluster(1) as cluster:
        fail(cluster, "block")
"""

PASSING_AND_FAILING = """
import chronik, pytest

@pytest.mark.parametrize("name", ["../a" * 99, "..?a" * 99])
def test_passes(name):
    chronik.Cluster(1).start().stop()

@pytest.mark.chronik(nodes=2)
def test_fails(chronik_cluster):
    chronik_cluster.create_topic("orders")
    assert False
"""


@pytest.mark.parametrize(
    "arguments", [(), pytest.param(("-n", "1"), marks=slow("starts pytest-xdist workers"))], ids=["alone", "xdist"]
)
def test_a_failed_test_leaves_a_timeline_of_each_of_its_clusters(pytester, arguments):
    pytester.makepyfile(ALL_CLUSTER_SOURCES)
    result = pytester.runpytest_subprocess("--junitxml=report.xml", *arguments)
    result.assert_outcomes(passed=4, failed=7, errors=2)
    files = {
        case.get("name").removeprefix("test_"): [Path(entry.get("value")) for entry in found]
        for case in ElementTree.parse(pytester.path / "report.xml").iter("testcase")
        if (found := case.findall(".//property[@name='chronik_timeline']"))
    }
    once = dict.fromkeys(["pooled", "session", "own", "setup", "teardown", "block"], 1)
    assert {name: len(paths) for name, paths in files.items()} == once | {"two": 2}
    for name, (*_, path) in files.items():
        link = path.as_uri()
        result.stdout.fnmatch_lines(["*- chronik timeline -*", link, "*= chronik timelines =*", link])
        assert path.relative_to(pytester.path).parts[0].startswith("runpytest"), "not in the temporary directory"
        page = path.read_text(encoding="utf-8")
        assert "of an earlier test" not in page
        assert name == "setup" or f'"step of {name}"' in page
        assert (f"{name} failed: OSError" if name in ("setup", "teardown") else "test failed: assert 1 == 2") in page


@pytest.mark.parametrize(("arguments", "pages"), [((), 3), (("--chronik-timeline=never",), 0)])
@slow("starts pytest several times")
def test_command_line_option_overrides_the_ini_setting(pytester, arguments, pages):
    pytester.makeini("[pytest]\nchronik_timeline = always\nchronik_timeline_dir = out/pages\n")
    pytester.makepyfile(PASSING_AND_FAILING)
    pytester.runpytest_subprocess(*arguments).assert_outcomes(passed=2, failed=1)
    assert len(list(pytester.path.glob("out/pages/*"))) == pages


@slow("starts pytest for an edge case")
def test_unwritable_output_directory_does_not_change_test_outcomes(pytester):
    regular_file = pytester.makepyfile(PASSING_AND_FAILING)
    options = ["--chronik-timeline=always", "--chronik-snapshot", f"--chronik-timeline-dir={regular_file}", "-Werror"]
    result = pytester.runpytest_subprocess(*options)
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(["no snapshot for *test_fails: *", "no timeline for *test_passes*: cannot write *"])


@slow("starts pytest for an edge case")
def test_unknown_timeline_mode_is_rejected(pytester):
    result = pytester.runpytest_subprocess("-o", "chronik_timeline=yes")
    result.stderr.fnmatch_lines(["*chronik_timeline = yes is unknown; expected one of failed, always, never"])


@slow("starts pytest several times")
def test_cluster_can_start_from_the_snapshot_of_a_failed_test(pytester):
    pytester.makepyfile(PASSING_AND_FAILING)
    pytester.runpytest_subprocess("--chronik-snapshot", "--chronik-timeline-dir=kept")
    (snapshot,) = pytester.path.glob("kept/*.chronik")
    again = f"""
        import pytest

        @pytest.mark.parametrize("run", [1, 2])
        @pytest.mark.chronik(snapshot="{snapshot.name}", http=True)
        def test_marked(chronik_cluster, run):
            assert chronik_cluster.http_url
            assert len(chronik_cluster.nodes) == 2
            chronik_cluster.delete_topic("orders")

        @pytest.fixture(scope="session")
        def chronik_session_options():
            return dict(snapshot="kept/{snapshot.name}")

        def test_other_fixtures(chronik_cluster_factory, chronik_session_cluster):
            chronik_cluster_factory(snapshot="{snapshot.name}").delete_topic("orders")
            chronik_session_cluster.delete_topic("orders")
    """
    pytester.makepyfile(**{"kept/test_again": again})
    pytester.runpytest_subprocess("kept").assert_outcomes(passed=3)
