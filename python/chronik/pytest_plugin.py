"""The pytest plugin. It provides clusters as fixtures and adds their state to the reports of failed tests.

pytest loads this module in every project of the environment, including those that do not use chronik. It therefore
imports almost nothing, has no autouse fixture and no hook wrapper, and uses only what pytest 7.3 has. The work is done
by ``_plugin.session``, which is loaded when a test needs a cluster or starts one. ``--chronik-explore`` and
``--chronik-replay`` are plugins of their own, in ``_plugin.explore``.

pytest compiles this module again in each new environment, so keep it small. It has no assertions: PYTEST_DONT_REWRITE.
"""

import argparse
import itertools
import os
import re
import sys
import threading
from collections.abc import Callable, Generator
from types import LazyImportType
from typing import Any

import pytest

lazy from ._common import hooks
lazy from ._plugin import listening
lazy from ._plugin.explore import register
lazy from ._plugin.explore.exclusion import exclude_process
lazy from ._plugin.external import ExternalCluster
lazy from ._plugin.session import Session
lazy from ._plugin.timelines import list_files
lazy from ._plugin.tracebacks import hide_own_frames
lazy from .aio import AsyncCluster
lazy from .cluster import Cluster
lazy from .fixture_types import ClusterFactory

# pytest shows the arguments of frames that are not hidden, and these may contain passwords.
__tracebackhide__ = True

_SESSION_PLUGIN = "chronik-session"
# Any thread may start the first cluster.
_SESSION_LOCK = threading.RLock()
# The ini name, flag, metavar and help of the options that take a list.
_LIST_OPTIONS = (
    (
        "chronik_env",
        "--chronik-env",
        "NAME[=TEMPLATE]",
        "set an environment variable to the session cluster's address before conftest.py is imported; "
        "a template may contain {bootstrap_servers}, {address}, {host}, {port} and {schema_registry_url}",
    ),
    ("chronik_config", "--chronik-config", "NAME=VALUE", "broker setting for all clusters, also in KAFKA_* spelling"),
    ("chronik_topics", "--chronik-topic", "NAME[:PARTITIONS]", "topic to create in all clusters"),
)
_EXPLORE_OPTIONS = (
    "chronik_explore",
    "chronik_explore_runs",
    "chronik_explore_jobs",
    "chronik_explore_time",
    "chronik_explore_report",
    "chronik_baseline",
    "chronik_baseline_update",
    "chronik_replay",
)
_TIMELINE_MODES = ("failed", "always", "never")
_FILE_PROPERTIES = ("chronik_timeline", "chronik_snapshot", "chronik_not_written")
_TOPIC_NUMBERS = itertools.count(1)
_TOPIC_NAME_MAX = 80

# The latest test, and the fixtures with a wider scope whose setup has begun during that test, the innermost last.
_item: pytest.Item | None = None
_shared_fixtures: list[pytest.FixtureDef[object]] = []


def __dir__() -> list[str]:
    """Omits the pending lazy imports, because pytest reads every attribute of a plugin to find its fixtures."""
    return [name for name, value in globals().copy().items() if not isinstance(value, LazyImportType)]


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Adds the command-line and ini options."""
    # pytest rewrites the assertions in all modules of a distribution that has a plugin, and ignores their installed
    # bytecode. It has no public API to prevent that, and this is the first hook that it calls.
    getattr(pluginmanager.rewrite_hook, "_must_rewrite", set()).discard("chronik")
    group = parser.getgroup("chronik", "chronik: an in-process Kafka cluster")
    text = (
        "start the session cluster before conftest.py is imported, on one port per node: "
        "9092, 9092,9093,9094, localhost:9092, auto or off"
    )
    group.addoption("--chronik-listen", metavar="PORTS", help=text)
    parser.addini("chronik_listen", help=text)
    text = "serve the Schema Registry in all clusters: auto for free ports, the session cluster's port, or off"
    group.addoption("--chronik-schema-registry", metavar="PORT", help=text)
    parser.addini("chronik_schema_registry", help=text)
    text = "a file of `chronik schemas export` with which the Schema Registry of all clusters starts"
    group.addoption("--chronik-schemas", metavar="FILE", help=text)
    parser.addini("chronik_schemas", help=text)
    for name, flag, metavar, text in _LIST_OPTIONS:
        group.addoption(flag, dest=name, action="append", metavar=metavar, help=f"{text}; repeatable")
        parser.addini(name, type="linelist", help=f"{text}; one {metavar} per entry")
    group.addoption(
        "--chronik-bootstrap",
        metavar="HOST:PORT",
        default=None,
        help="use this Kafka cluster instead of starting chronik; tests that need faults or statistics are skipped",
    )
    text = "regular expressions for ERROR log lines that do not fail a test"
    parser.addini("chronik_allowed_errors", type="linelist", help=text)
    text = "the tests for which an HTML timeline is written: failed (default), always or never"
    group.addoption("--chronik-timeline", choices=_TIMELINE_MODES, help=text)
    parser.addini("chronik_timeline", default="failed", help=text)
    text = "directory for timelines and snapshots (default: pytest's temporary directory)"
    group.addoption("--chronik-timeline-dir", metavar="DIR", help=text)
    parser.addini("chronik_timeline_dir", help=text)
    text = "save the cluster of a failed test next to its timeline, for chronik.Cluster.open"
    group.addoption("--chronik-snapshot", action="store_true", help=text)
    parser.addini("chronik_snapshot", type="bool", default=False, help=text)
    text = "rerun each passing test with one fault at each point of its progress; --chronik-explore=2 also tries pairs"
    group.addoption("--chronik-explore", action="store_const", const=1, help=text)
    # An optional value would swallow the path in `pytest --chronik-explore tests/`, so each value is an option.
    for depth in (1, 2):
        name = f"--chronik-explore={depth}"
        group.addoption(name, dest="chronik_explore", action="store_const", const=depth, help=argparse.SUPPRESS)
    text = "the most schedules to try per test (default: those that show a client something new, at most 100)"
    group.addoption("--chronik-explore-runs", type=int, metavar="N", help=text)
    text = "the most concurrent runs (default: 16, or 1 if the runs may share a port, file or database)"
    group.addoption("--chronik-explore-jobs", type=int, metavar="N", help=text)
    text = "the time for the search of all tests; the next exploration begins with what this one has left out"
    group.addoption("--chronik-explore-time", type=int, metavar="SECONDS", help=text)
    parser.addini("chronik_explore_time", help=text)
    text = "write a line of JSON for each test of an exploration"
    group.addoption("--chronik-explore-report", metavar="FILE", help=text)
    text = "a file of known findings, which do not fail an exploration"
    group.addoption("--chronik-baseline", metavar="PATH", help=text)
    parser.addini("chronik_baseline", help=text)
    text = "write the findings of this exploration to the baseline, and remove those that no longer occur"
    group.addoption("--chronik-baseline-update", action="store_true", default=None, help=text)
    text = "the value of this keyword of the marker chronik_explore for all tests"
    for name in ("without", "also", "clients", "accept"):
        parser.addini(f"chronik_explore_{name}", type="args", help=text)
    parser.addini("chronik_explore_duplicates", type="bool", default=False, help=text)
    text = "run the selected tests with the faults of a token, in this process"
    group.addoption("--chronik-replay", metavar="TOKEN", help=text)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Starts the cluster of ``chronik_listen``, because many suites read the broker address at import time."""
    _start_early(early_config, early_config.known_args_namespace)


def pytest_configure(config: pytest.Config) -> None:
    """Registers the marker, validates the options, and subscribes to the start of every cluster."""
    config.addinivalue_line(
        "markers",
        "chronik(nodes=3, topics={...}, env=..., config={...}, snapshot=..., allow_errors=[...], faults=..., "
        "inherit=..., **options): "
        "options for the test's cluster; env names the variables that receive its address; "
        "snapshot is a file to start from, relative to the test file; "
        "allow_errors are regular expressions for ERROR log lines that do not fail the test; "
        "faults is a token of --chronik-explore to replay; "
        "inherit is whether the options of the class's and the module's markers apply too",
    )
    config.addinivalue_line(
        "markers",
        "chronik_explore(without=[...], also=[...], clients=[...], accept=[...], duplicates=False): "
        "options for --chronik-explore; without and also name kinds of faults to leave out or to add; "
        "clients are the IDs of the only clients that faults may hit; "
        "accept names findings that do not fail the test; "
        "duplicates accepts a failed assertion if the data differs only by repeats",
    )
    if (mode := config.getoption("chronik_timeline") or config.getini("chronik_timeline")) not in _TIMELINE_MODES:
        raise pytest.UsageError(f"chronik_timeline = {mode} is unknown; expected one of {', '.join(_TIMELINE_MODES)}")
    try:
        config.getini("chronik_snapshot")
    except (TypeError, ValueError) as error:
        raise pytest.UsageError(f"chronik_snapshot: {error}; expected true or false") from error
    # Also started here, because a plugin that a conftest.py loads with `pytest_plugins` misses the hook
    # `pytest_load_initial_conftests`.
    _start_early(config, config.option)

    def on_start(cluster: Cluster) -> None:
        _session(config).timelines.add(cluster, _shared_fixture_in_setup())

    def on_application(stop: Callable[[], None]) -> None:
        _session(config).on_application(stop, _shared_fixture_in_setup())

    hooks.on_start.append(on_start)
    config.add_cleanup(lambda: hooks.on_start.remove(on_start))
    hooks.on_application.append(on_application)
    config.add_cleanup(lambda: hooks.on_application.remove(on_application))
    if any(config.getoption(name) is not None for name in _EXPLORE_OPTIONS):
        _load_explore(config)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Loads the code that replays faults if a marker has ``faults=``."""
    if any("faults" in marker.kwargs for item in items for marker in item.iter_markers("chronik")):
        _load_explore(config)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Begins a test, before pytest sets up its fixtures."""
    global _item
    _item = item
    _shared_fixtures.clear()
    # A scope that began after another fixture would hide the records of that fixture.
    first = ["chronik_scoped_cluster"] if "chronik_scoped_cluster" in getattr(item, "fixturenames", ()) else []
    if item.get_closest_marker("chronik"):
        first.append("_chronik_marker")
    if first:
        _set_up_first(item, first)
    if (session := item.config.pluginmanager.get_plugin(_SESSION_PLUGIN)) is not None:
        session.begin(item)


@pytest.hookimpl(tryfirst=True)
def pytest_fixture_setup(fixturedef: "pytest.FixtureDef[object]") -> None:
    """Notes the fixtures that outlive their test, because so do the clusters and applications that they start."""
    if fixturedef.scope != "function":
        _shared_fixtures.append(fixturedef)


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Checks a test that has passed. It runs after pytest's own implementation, and only if the test raised nothing."""
    if (session := item.config.pluginmanager.get_plugin(_SESSION_PLUGIN)) is not None and session.test is not None:
        session.test.check_after_pass()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Shortens the traceback of an error that chronik raised, also in a test that has started no cluster."""
    if call.when == "call":
        _shared_fixtures.clear()
    if call.excinfo is not None and "chronik.errors" in sys.modules and not item.config.getoption("fulltrace", False):
        hide_own_frames(call.excinfo)


# The annotations of fixtures are quoted. pytest reads them in every run, which would otherwise import modules.
@pytest.fixture
def chronik_cluster(request: "pytest.FixtureRequest") -> "Generator[Cluster | ExternalCluster]":
    """A running chronik.Cluster in its initial state. It has three nodes unless the chronik marker sets others."""
    yield from _session(request.config).cluster(request)


@pytest.fixture
def chronik_async_cluster(chronik_cluster: "Cluster") -> "AsyncCluster":
    """chronik_cluster as a chronik.AsyncCluster, whose methods do not block the event loop."""
    return chronik_cluster.as_async()


@pytest.fixture
def _chronik_marker(request: "pytest.FixtureRequest") -> "Generator[None]":
    yield from _session(request.config).apply_marker(request)


@pytest.fixture(scope="session")
def chronik_session_options() -> "dict[str, Any]":
    """The options of ``chronik_session_cluster``. Override this fixture to return any marker options but ``env``."""
    return {}


@pytest.fixture(scope="session")
def chronik_session_cluster(
    request: "pytest.FixtureRequest", chronik_session_options: "dict[str, Any]"
) -> "Generator[Cluster | ExternalCluster]":
    """One running chronik.Cluster for the whole session, for applications that start once. It is never reset."""
    yield from _session(request.config).session_cluster(request.node, dict(chronik_session_options))


@pytest.fixture
def chronik_scoped_cluster(chronik_session_cluster: "Cluster") -> "Generator[Cluster]":
    """A view of chronik_session_cluster that shows only this test's records, and ends its faults after the test."""
    with chronik_session_cluster.scope() as scoped:
        yield scoped


@pytest.fixture
def chronik_topic(request: "pytest.FixtureRequest") -> str:
    """A topic name that no other test uses. The topic does not exist yet."""
    worker = os.environ.get("PYTEST_XDIST_WORKER", "main")
    test = re.sub(r"[^a-zA-Z0-9._-]+", "-", request.node.name).strip("-")[:_TOPIC_NAME_MAX]
    name = f"{test}-{worker}-{next(_TOPIC_NUMBERS)}-{os.urandom(3).hex()}"
    if request.config.getoption("--chronik-bootstrap") is not None:
        cluster = request.getfixturevalue("chronik_cluster")
        # The project may have overridden the fixture.
        if isinstance(cluster, ExternalCluster):
            cluster.track_topic(name)
    return name


@pytest.fixture
def chronik_cluster_factory(request: "pytest.FixtureRequest") -> "Generator[ClusterFactory]":
    """A function that starts a ``chronik.Cluster`` with the given options. The cluster is stopped after the test."""
    # pytest may delete tmp_path at its teardown, so a cluster that has its data there must stop first.
    if "tmp_path" in request.fixturenames:
        request.getfixturevalue("tmp_path")
    yield from _session(request.config).cluster_factory(request)


def pytest_terminal_summary(terminalreporter: "pytest.TerminalReporter") -> None:
    """Lists the timeline and snapshot files, those of failed tests first.

    The paths are taken from the test reports, so those from pytest-xdist workers are included.
    """
    properties = [
        (entry[0], str(entry[1]))
        for outcome in ("failed", "error", "passed", "xfailed", "xpassed", "skipped")
        for report in terminalreporter.stats.get(outcome, ())
        for entry in getattr(report, "user_properties", ())
        if isinstance(entry, (tuple, list)) and entry and entry[0] in _FILE_PROPERTIES
    ]
    if properties:
        list_files(terminalreporter, properties)


def _session(config: pytest.Config) -> Session:
    """Returns the plugin's state. The first call creates it, and catches up with the test that is running."""
    with _SESSION_LOCK:
        session: Session | None = config.pluginmanager.get_plugin(_SESSION_PLUGIN)
        if session is None:
            config.pluginmanager.register(session := Session(config), _SESSION_PLUGIN)
            if _item is not None and _item.config is config:
                session.begin(_item)
        return session


def _shared_fixture_in_setup() -> str | None:
    return next((fixture.argname for fixture in reversed(_shared_fixtures) if fixture.cached_result is None), None)


def _set_up_first(item: Any, first: list[str]) -> None:
    """Makes pytest set up these fixtures before a test's other function-scoped ones, and tear them down after those."""
    # pytest has no public API for the scopes of a test's fixtures. The items of other plugins may have no fixtures.
    if hasattr(item, "_fixtureinfo") and hasattr(item, "fixturenames"):
        definitions = item._fixtureinfo.name2fixturedefs  # noqa: SLF001
        wider = [
            name for name in item.fixturenames if name in definitions and definitions[name][-1].scope != "function"
        ]
        # A new list, because the parameter sets of a function share theirs.
        item.fixturenames = list(dict.fromkeys([*wider, *first, *item.fixturenames]))


def _load_explore(config: pytest.Config) -> None:
    register(config, _session(config).pool.is_quarantined)


def _start_early(config: pytest.Config, arguments: argparse.Namespace) -> None:
    """Does what must precede the import of conftest.py. A second call has no effect."""
    # The variable is removed, because a test may start pytest itself.
    if (pid := os.environ.pop(hooks.EXCLUDED_PROCESS_VARIABLE, None)) is not None:
        exclude_process(int(pid))
    if arguments.help or arguments.version:
        return
    try:
        has_variables = arguments.chronik_env or config.getini("chronik_env")
        listen = (
            arguments.chronik_listen
            or config.getini("chronik_listen")
            or ("auto,auto,auto" if has_variables else "off")
        )
    except TypeError as error:
        raise pytest.UsageError(str(error)) from None
    if listen != "off" and (session := _session(config)).listen_cluster is None:
        session.listen(listening.start(config, arguments, listen))
