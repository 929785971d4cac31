"""The pytest plugin. It provides clusters as fixtures and adds their state to the reports of failed tests.

Fixtures:
    ``chronik_cluster``: a three-node cluster, in its initial state at the start of each test.
    ``chronik_async_cluster``: the same cluster as an ``AsyncCluster``.
    ``chronik_session_cluster``: one cluster for the whole session, which is never reset.
    ``chronik_scoped_cluster``: a scope of the session cluster, which shows only the records of one test.
    ``chronik_topic``: a unique topic name.
    ``chronik_cluster_factory``: starts additional clusters and stops them after the test.

The marker ``@pytest.mark.chronik(...)`` takes every option of ``chronik.Cluster``, and also ``env``, ``snapshot``,
``allow_errors``, ``faults`` and ``inherit``. ``pytest --help`` lists the command-line and ini options. Unless
``chronik_listen`` or ``chronik_env`` is set, no cluster starts before a test requests one, and each pytest-xdist worker
has its own clusters. ``--chronik-explore`` and ``--chronik-replay`` are plugins of their own, in ``_plugin.explore``.

pytest loads this module in every project of the environment, including those that do not use chronik. It therefore
imports almost nothing, and uses only what pytest 6.2 has: no stash and no new-style hook wrappers.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import re
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

import pytest

from ._common import clock, hooks

if TYPE_CHECKING:
    import pluggy

    from ._plugin.external import ExternalCluster
    from ._plugin.false_passes import FalsePassCheck
    from ._plugin.pool import Pool
    from ._plugin.report import ClusterWatch
    from ._plugin.timelines import Timelines
    from .aio import AsyncCluster
    from .cluster import Cluster
    from .fixture_types import ClusterFactory

# pytest shows the arguments of frames that are not hidden, and these may contain passwords.
__tracebackhide__ = True

_POOLS: WeakKeyDictionary[pytest.Config, Pool] = WeakKeyDictionary()
_WATCHES: WeakKeyDictionary[pytest.Item, list[ClusterWatch]] = WeakKeyDictionary()
# The `ClusterWatch` that checks the session cluster's logs for errors. Consecutive tests share it.
_SESSION_WATCHES: WeakKeyDictionary[pytest.Config, ClusterWatch] = WeakKeyDictionary()
# The cluster of `chronik_listen`.
_LISTEN_CLUSTERS: WeakKeyDictionary[pytest.Config, Cluster | ExternalCluster] = WeakKeyDictionary()
_TIMELINES: WeakKeyDictionary[pytest.Config, Timelines] = WeakKeyDictionary()
_CHECKS: WeakKeyDictionary[pytest.Item, FalsePassCheck] = WeakKeyDictionary()
# The fixtures that are being set up and will outlive their test, the innermost last.
_SHARED_FIXTURES: list[str] = []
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
    "chronik_explore_report",
    "chronik_replay",
)
_TIMELINE_MODES = ("failed", "always", "never")
_FILE_PROPERTIES = ("chronik_timeline", "chronik_snapshot", "chronik_not_written")
_FILES_LISTED_MAX = 20
_TOPIC_NUMBERS = itertools.count(1)
_TOPIC_NAME_MAX = 80


def pytest_addoption(parser: pytest.Parser) -> None:
    """Adds the command-line and ini options."""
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
    text = "the most schedules to try per test (default: 60)"
    group.addoption("--chronik-explore-runs", type=int, metavar="N", help=text)
    text = "the number of concurrent runs, if the runs share no port, file or database (default: 1)"
    group.addoption("--chronik-explore-jobs", type=int, metavar="N", help=text)
    text = "write a line of JSON for each test of an exploration"
    group.addoption("--chronik-explore-report", metavar="FILE", help=text)
    text = "run the selected tests with the faults of a token, in this process"
    group.addoption("--chronik-replay", metavar="TOKEN", help=text)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Starts the cluster of ``chronik_listen``, because many suites read the broker address at import time."""
    _exclude_exploring_process()
    _start_listen_cluster(early_config, early_config.known_args_namespace)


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
        "chronik_explore(without=[...], also=[...], clients=[...], duplicates=False): "
        "options for --chronik-explore; without and also name kinds of faults to leave out or to add; "
        "clients are the IDs of the only clients that faults may hit; "
        "duplicates accepts a failed assertion if the data differs only by repeats",
    )
    if (mode := _timeline_mode(config)) not in _TIMELINE_MODES:
        raise pytest.UsageError(f"chronik_timeline = {mode} is unknown; expected one of {', '.join(_TIMELINE_MODES)}")
    try:
        config.getini("chronik_snapshot")
    except (TypeError, ValueError) as error:
        raise pytest.UsageError(f"chronik_snapshot: {error}; expected true or false") from error
    # Also started here, because a plugin that a conftest.py loads with `pytest_plugins` misses the hook
    # `pytest_load_initial_conftests`.
    _exclude_exploring_process()
    _start_listen_cluster(config, config.option)

    def on_cluster_start(cluster: Cluster) -> None:
        _track_timeline(config, cluster)

    hooks.on_start.append(on_cluster_start)
    config.add_cleanup(lambda: hooks.on_start.remove(on_cluster_start))
    if any(config.getoption(name) is not None for name in _EXPLORE_OPTIONS):
        from ._plugin.explore import register

        register(config, _is_left_behind(config))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Loads the code that replays faults if a marker has ``faults=``."""
    if any("faults" in marker.kwargs for item in items for marker in item.iter_markers("chronik")):
        from ._plugin.explore import register

        register(config, _is_left_behind(config))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes(config: pytest.Config) -> None:
    """Makes pytest-xdist's workers use the cluster of ``chronik_listen`` in this process."""
    if config in _LISTEN_CLUSTERS:
        from ._plugin.listening import share_with_workers

        share_with_workers(config, _LISTEN_CLUSTERS[config])


def pytest_report_header(config: pytest.Config) -> list[str]:
    """Shows the address of the cluster of ``chronik_listen``."""
    return (
        [f"chronik: session cluster at {_LISTEN_CLUSTERS[config].bootstrap_servers}"]
        if config in _LISTEN_CLUSTERS
        else []
    )


def pytest_unconfigure(config: pytest.Config) -> None:
    """Stops the pooled clusters."""
    _LISTEN_CLUSTERS.pop(config, None)
    _SESSION_WATCHES.pop(config, None)
    _TIMELINES.pop(config, None)
    pool = _POOLS.pop(config, None)
    if pool is not None:
        pool.close()


@pytest.fixture
def chronik_cluster(request: pytest.FixtureRequest) -> Generator[Cluster | ExternalCluster]:
    """A running chronik.Cluster in its initial state. It has three nodes unless the chronik marker sets others."""
    options, allowed = _read_marker(request.node)
    address = request.config.getoption("--chronik-bootstrap")
    if address is not None:
        yield from _use_external_cluster(request.config, address, options)
        return
    from ._cluster.launch import needs_schema_registry

    if needs_schema_registry(_read_marker_variables(request.node) or {}):
        options.setdefault("schema_registry", True)
    pool = _get_pool(request.config)
    options = _with_default_options(options, request.node)
    cluster = pool.acquire(options)
    _track_timeline(request.config, cluster)
    watch = _add_watch(request, cluster, allowed)
    yield cluster
    pool.release(cluster, options, request.node.nodeid)
    _fail_on_errors([watch])


@pytest.fixture
def chronik_async_cluster(chronik_cluster: Cluster) -> AsyncCluster:
    """chronik_cluster as a chronik.AsyncCluster, whose methods do not block the event loop."""
    return chronik_cluster.as_async()


@pytest.fixture(autouse=True)
def _chronik_marker(request: pytest.FixtureRequest) -> Generator[None]:
    """Sets the marker's ``env=`` variables, and creates its ``topics=`` if the test uses the session cluster.

    It runs before the test's other function-scoped fixtures are set up.
    """
    if request.node.get_closest_marker("chronik") is None:
        yield
        return
    from ._plugin.marker import describe_lost_options

    uses_session = "chronik_cluster" not in request.fixturenames and _uses_session_cluster(request.node)
    _warn(request.node, *describe_lost_options(request.node, has_session_cluster=uses_session))
    topics = _marker_keywords(request.node).get("topics")
    if uses_session and topics is not None:
        from ._plugin.pool import create_missing_topics, describe_differing_topics

        session_cluster = request.getfixturevalue("chronik_session_cluster")
        create_missing_topics(session_cluster, topics)
        _warn(request.node, *describe_differing_topics(session_cluster, topics))
    templates = _read_marker_variables(request.node)
    if templates is None:
        yield
        return
    from ._cluster.launch import render_variables

    cluster = request.getfixturevalue("chronik_session_cluster" if uses_session else "chronik_cluster")
    with pytest.MonkeyPatch.context() as patch:
        for name, value in render_variables(templates, cluster).items():
            patch.setenv(name, value)
        yield


@pytest.fixture(scope="session")
def chronik_session_options() -> dict[str, Any]:
    """The options of ``chronik_session_cluster``. Override this fixture to return any marker options but ``env``."""
    return {}


@pytest.fixture(scope="session")
def chronik_session_cluster(
    request: pytest.FixtureRequest, chronik_session_options: dict[str, Any]
) -> Generator[Cluster | ExternalCluster]:
    """One running chronik.Cluster for the whole session, for applications that start once. It is never reset."""
    options = dict(chronik_session_options)
    allowed = _pop_allowed_errors(options, request.config, "chronik_session_options")
    address = request.config.getoption("--chronik-bootstrap")
    if address is not None:
        yield from _use_external_cluster(request.config, address, options)
        return
    from ._plugin import pool
    from ._plugin.report import ClusterWatch

    if request.config in _LISTEN_CLUSTERS:
        if options:
            raise pytest.UsageError(
                f"chronik_session_options sets {', '.join(options)}, but chronik_listen or chronik_env has already "
                "started the session cluster; use chronik_listen, chronik_config and chronik_topics instead"
            )
        if request.config in _SESSION_WATCHES:
            _SESSION_WATCHES[request.config] = ClusterWatch(_SESSION_WATCHES[request.config].cluster, allowed)
        yield _LISTEN_CLUSTERS[request.config]
        return
    cluster = pool.start_session_cluster(_with_default_options(options, request.node, is_session=True))
    try:
        watch = ClusterWatch(cluster, allowed)
        _SESSION_WATCHES[request.config] = watch
        yield cluster
        _fail_on_errors([watch])
    finally:
        pool.stop_unless_in_use(cluster)


@pytest.fixture
def chronik_scoped_cluster(request: pytest.FixtureRequest, chronik_session_cluster: Cluster) -> Generator[Cluster]:
    """A view of chronik_session_cluster that shows only this test's records, and ends its faults after the test."""
    if _is_shared_by_workers(request.config) and "chronik_topic" not in request.fixturenames:
        _warn(
            request.node,
            "the pytest-xdist workers share the cluster of chronik_scoped_cluster, so tests can see each other's "
            "records and faults; give each test its own chronik_topic, or run these tests with -n 0",
        )
    with chronik_session_cluster.scope() as scoped:
        yield scoped


@pytest.fixture
def chronik_topic(request: pytest.FixtureRequest) -> str:
    """A topic name that no other test uses. The topic does not exist yet."""
    import secrets

    worker = os.environ.get("PYTEST_XDIST_WORKER", "main")
    test = re.sub(r"[^a-zA-Z0-9._-]+", "-", request.node.name).strip("-")[:_TOPIC_NAME_MAX]
    name = f"{test}-{worker}-{next(_TOPIC_NUMBERS)}-{secrets.token_hex(3)}"
    if request.config.getoption("--chronik-bootstrap") is not None:
        from ._plugin.external import ExternalCluster

        cluster = request.getfixturevalue("chronik_cluster")
        # The project may have overridden the fixture.
        if isinstance(cluster, ExternalCluster):
            cluster.track_topic(name)
    return name


@pytest.fixture
def chronik_cluster_factory(request: pytest.FixtureRequest) -> Generator[ClusterFactory]:
    """A function that starts a ``chronik.Cluster`` with the given options. The cluster is stopped after the test."""
    if request.config.getoption("--chronik-bootstrap") is not None:
        pytest.skip("chronik_cluster_factory starts in-process clusters, but --chronik-bootstrap is set")
    from ._plugin import pool

    _, allowed = _read_marker(request.node)
    clusters: list[Cluster] = []

    def start(nodes: int | None = None, **options: Any) -> Cluster:
        if nodes is not None:
            options["nodes"] = nodes
        cluster = pool.start(**_with_default_options(options, request.node))
        clusters.append(cluster)
        _add_watch(request, cluster, allowed)
        return cluster

    yield start
    for cluster in clusters:
        cluster.stop()
    _fail_on_errors(_WATCHES.get(request.node, []))


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[object]) -> Generator[None]:
    """Records which fixture starts a cluster, so that later tests with that fixture get its timeline too."""
    is_shared = fixturedef.scope != "function"
    if is_shared:
        _SHARED_FIXTURES.append(fixturedef.argname)
    yield
    if is_shared:
        _SHARED_FIXTURES.pop()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None]:
    """Stops an application at the end of the test that starts it, unless a fixture starts it for several tests."""

    def on_application(stop: Callable[[], None]) -> None:
        if not _SHARED_FIXTURES:
            # pytest accepts no finalizer during a test's teardown, so `stops` is the fallback.
            stops.append(stop)
            with contextlib.suppress(AssertionError):
                item.addfinalizer(stop)

    stops: list[Callable[[], None]] = []
    hooks.on_application.append(on_application)
    yield
    hooks.on_application.remove(on_application)
    for stop in stops:
        stop()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_setup(item: pytest.Item) -> Generator[None]:
    """Starts the test's timelines, and watches the session cluster if the test uses it, directly or indirectly."""
    uses_session = _uses_session_cluster(item)
    allowed = _read_marker(item)[1] if uses_session else []
    begun_ms = int(clock.unix_time() * 1000)
    watch = _SESSION_WATCHES.get(item.config)
    if uses_session and watch is not None:
        from ._cluster.base import runtime_of
        from ._cluster.records import scopes_of

        scopes_of(watch.cluster).failed = None
        runtime = runtime_of(watch.cluster)
        if runtime.is_in_own_process and watch.cluster.is_running:
            runtime.begin_timeline()
    if item.config in _TIMELINES:
        _TIMELINES[item.config].begin(item)
    if watch is not None and item.config in _LISTEN_CLUSTERS:
        _track_timeline(item.config, watch.cluster)
    _begin_false_pass_check(item)
    yield
    _begin_false_pass_check(item)
    if item in _CHECKS:
        _CHECKS[item].begin_call(_clusters_of(item))
    watch = _SESSION_WATCHES.get(item.config)
    if uses_session and watch is not None:
        watch.begin(allowed, begun_ms)
        _WATCHES.setdefault(item, []).append(watch)


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Fails a test that passed although a node logged an ERROR, and warns if it may have passed for the wrong reason.

    pytest's own implementation runs the test; this one comes after it, and only if the test raised nothing.
    """
    _fail_on_errors(_WATCHES.get(item, []))
    if item in _CHECKS:
        _warn(item, *_CHECKS[item].warnings(_clusters_of(item)))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item: pytest.Item) -> None:
    """Stops watching other clusters."""
    if item in _CHECKS:
        _CHECKS.pop(item).close()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pluggy.Result[pytest.TestReport]]:
    """Adds records, offsets, timelines, cluster state and node logs to the report of a failed test."""
    if call.excinfo is not None and not item.config.getoption("fulltrace", False):
        from ._plugin.tracebacks import hide_own_frames

        hide_own_frames(call.excinfo)
    outcome = yield
    watches = _WATCHES.get(item, [])
    # If another plugin's hook has raised, do not call `get_result`. It would raise again, and pluggy warns about
    # old-style wrappers that raise.
    if outcome.excinfo is not None:
        return
    report = outcome.get_result()
    if report.failed and item in _CHECKS:
        report.sections += _CHECKS[item].sections(_clusters_of(item))
    if watches or item.config in _TIMELINES:
        from ._plugin.report import add_sections

        add_sections(item, report, watches, _TIMELINES.get(item.config))
    session = _SESSION_WATCHES.get(item.config)
    if not report.passed and session in watches:
        # Errors logged during this test must not fail the next one, even if this test was expected to fail.
        session.new_errors()


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Lists the timeline and snapshot files, those of failed tests first.

    The paths are taken from the test reports, so those from pytest-xdist workers are included.
    """
    files = {
        _display_text(entry[0], str(entry[1])): None
        for outcome in ("failed", "error", "passed", "xfailed", "xpassed", "skipped")
        for report in terminalreporter.stats.get(outcome, ())
        for entry in getattr(report, "user_properties", ())
        if isinstance(entry, (tuple, list)) and entry and entry[0] in _FILE_PROPERTIES
    }
    if files:
        terminalreporter.section("chronik timelines")
    for file in list(files)[:_FILES_LISTED_MAX]:
        terminalreporter.line(file)
    if len(files) > _FILES_LISTED_MAX:
        terminalreporter.line(f"and {len(files) - _FILES_LISTED_MAX} more")


def _uses_session_cluster(item: pytest.Item) -> bool:
    """Whether a test may use the session cluster. With ``chronik_listen``, it needs no fixture to do so."""
    fixtures = getattr(item, "fixturenames", ())
    return "chronik_session_cluster" in fixtures or (
        item.config in _LISTEN_CLUSTERS and "chronik_cluster" not in fixtures
    )


def _is_left_behind(config: pytest.Config) -> Callable[[Cluster], bool]:
    """Returns a function that tells whether a cluster only serves the clients that an earlier test left running."""
    return lambda cluster: config in _POOLS and _POOLS[config].is_quarantined(cluster)


def _is_shared_by_workers(config: pytest.Config) -> bool:
    """Whether other pytest-xdist workers use this worker's session cluster."""
    is_elsewhere = config in _LISTEN_CLUSTERS or config.getoption("--chronik-bootstrap") is not None
    return is_elsewhere and getattr(config, "workerinput", {}).get("workercount", 1) > 1


def _begin_false_pass_check(item: pytest.Item) -> None:
    """Starts to observe a test that uses a cluster, or adds the session cluster once a fixture has started it."""
    has_fixture = any(name.startswith("chronik_") for name in getattr(item, "fixturenames", ()))
    if not (has_fixture or item.get_closest_marker("chronik") or _uses_session_cluster(item)):
        return
    from ._plugin.false_passes import FalsePassCheck

    config = item.config
    if item not in _CHECKS:
        _CHECKS[item] = FalsePassCheck(item, _POOLS.get(config), is_session_shared=_is_shared_by_workers(config))
    if config in _SESSION_WATCHES:
        _CHECKS[item].watch_session(_SESSION_WATCHES[config].cluster)


def _clusters_of(item: pytest.Item) -> list[Cluster]:
    return [watch.cluster for watch in _WATCHES.get(item, [])]


def _warn(item: pytest.Item, *texts: str) -> None:
    """Warns of a false pass at the definition of the test, because no frame of the test is on the stack."""
    from ._common.false_passes import warn_of_false_pass

    for text in texts:
        path, line, _ = item.reportinfo()
        warn_of_false_pass(text, location=(str(path), (line or 0) + 1))


def _exclude_exploring_process() -> None:
    # The variable is removed, because a test may start pytest itself.
    if (pid := os.environ.pop(hooks.EXCLUDED_PROCESS_VARIABLE, None)) is not None:
        from ._plugin.explore.exclusion import exclude_process

        exclude_process(int(pid))


def _start_listen_cluster(config: pytest.Config, arguments: argparse.Namespace) -> None:
    if config in _LISTEN_CLUSTERS or arguments.help or arguments.version:
        return
    try:
        has_variables = arguments.chronik_env or config.getini("chronik_env")
        listen = arguments.chronik_listen or config.getini("chronik_listen") or ("auto" if has_variables else "off")
    except TypeError as error:
        raise pytest.UsageError(str(error)) from None
    if listen == "off":
        return
    from ._plugin import listening
    from ._plugin.report import ClusterWatch
    from .cluster import Cluster

    _LISTEN_CLUSTERS[config] = cluster = listening.start(config, arguments, listen)
    if isinstance(cluster, Cluster):
        _SESSION_WATCHES[config] = ClusterWatch(cluster, config.getini("chronik_allowed_errors"))


def _display_text(name: str, value: str) -> str:
    # Imported late, so that a run without clusters does not load the extension.
    from ._plugin.timelines import display_text

    return display_text(name, value)


def _timeline_mode(config: pytest.Config) -> str:
    return str(config.getoption("chronik_timeline") or config.getini("chronik_timeline"))


def _track_timeline(config: pytest.Config, cluster: Cluster) -> None:
    mode = _timeline_mode(config)
    if mode == "never":
        return
    if config not in _TIMELINES:
        from ._plugin.timelines import Timelines

        _TIMELINES[config] = Timelines(config, always=mode == "always")
    _TIMELINES[config].add(cluster, _SHARED_FIXTURES[-1] if _SHARED_FIXTURES else None)


def _with_default_options(
    options: dict[str, Any], node: pytest.Item | pytest.Session, *, is_session: bool = False
) -> dict[str, Any]:
    """Adds the configured defaults, and the default node count unless there is a snapshot. Resolves paths."""
    from ._plugin.defaults import with_defaults

    options = with_defaults(node.config, node.config.option, options, is_session=is_session)
    # pytest 6 has no `path`.
    node_path = getattr(node, "path", None) or node.fspath
    folder = node_path if node is node.session else os.path.dirname(node_path)
    if isinstance(options.get("schemas"), (str, os.PathLike)):
        options["schemas"] = os.path.join(folder, options["schemas"])
    if options.get("snapshot") is None:
        return {"nodes": 3, **options}
    return {**options, "snapshot": os.path.join(folder, options["snapshot"])}


def _marker_keywords(item: pytest.Item) -> dict[str, Any]:
    if item.get_closest_marker("chronik") is None:
        return {}
    from ._plugin.marker import combine_markers

    return combine_markers(item).options


def _read_marker(item: pytest.Item) -> tuple[dict[str, Any], list[str]]:
    """Returns the cluster options of the markers, and the errors that they and the configuration allow."""
    marker = item.get_closest_marker("chronik")
    if marker is not None and marker.args:
        raise pytest.UsageError(f"{item.nodeid}: @pytest.mark.chronik takes keywords only, such as nodes=5")
    options = _marker_keywords(item)
    options.pop("env", None)
    options.pop("faults", None)
    return options, _pop_allowed_errors(options, item.config, item.nodeid)


def _read_marker_variables(item: pytest.Item) -> dict[str, str] | None:
    """Returns the templates of the marker's ``env=``, or None if there is none."""
    variables = _marker_keywords(item).get("env")
    if variables is None:
        return None
    from ._cluster.launch import parse_variables

    return parse_variables("@pytest.mark.chronik(env=...)", variables)


def _pop_allowed_errors(options: dict[str, Any], config: pytest.Config, origin: str) -> list[str]:
    """Removes ``allow_errors`` from the options and returns it, together with ``chronik_allowed_errors``."""
    allowed = options.pop("allow_errors", ())
    if isinstance(allowed, str):
        raise pytest.UsageError(f"{origin}: allow_errors={allowed!r} must be a list of patterns, not a str")
    return [*config.getini("chronik_allowed_errors"), *allowed]


def _get_pool(config: pytest.Config) -> Pool:
    if config not in _POOLS:
        from ._plugin.pool import Pool

        _POOLS[config] = Pool()
    return _POOLS[config]


def _add_watch(request: pytest.FixtureRequest, cluster: Cluster, allowed: list[str]) -> ClusterWatch:
    from ._plugin.report import ClusterWatch

    watch = ClusterWatch(cluster, allowed, _get_pool(request.config).leaked_members)
    _WATCHES.setdefault(request.node, []).append(watch)
    return watch


def _use_external_cluster(config: pytest.Config, address: str, options: dict[str, Any]) -> Generator[ExternalCluster]:
    from ._plugin.defaults import with_defaults
    from ._plugin.external import ExternalCluster
    from ._plugin.pool import create_missing_topics

    cluster = ExternalCluster(address)
    unsupported = sorted(set(options) - {"nodes", "topics"})
    if unsupported:
        pytest.skip(f"the test sets {', '.join(unsupported)}, which --chronik-bootstrap does not support")
    if len(cluster.nodes) < options.get("nodes", 1):
        pytest.skip(f"the test needs {options['nodes']} nodes, but the cluster at {address} has {len(cluster.nodes)}")
    try:
        create_missing_topics(cluster, with_defaults(config, config.option, options).get("topics"))
        yield cluster
    finally:
        cluster.delete_tracked_topics()


def _fail_on_errors(watches: list[ClusterWatch]) -> None:
    errors = [error for watch in watches for error in watch.new_errors()]
    if errors:
        pytest.fail("a node logged an ERROR:\n" + "\n".join(errors), pytrace=False)
