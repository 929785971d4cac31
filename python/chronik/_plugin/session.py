"""The plugin's state in one pytest session, and the implementation of its fixtures.

``chronik.pytest_plugin`` creates and registers the ``Session`` on first use, which may be in the middle of a test.
"""

import contextlib
import os
from collections.abc import Callable, Generator, Iterable
from typing import Any

import pluggy
import pytest

from .._cluster import launch
from .._cluster.base import runtime_of
from .._cluster.records import scopes_of
from .._common import clock
from .._common.false_passes import warn_of_false_pass
from ..cluster import Cluster
from ..errors import FalsePassError
from . import marker, pool
from .defaults import with_defaults
from .false_passes import FalsePassCheck
from .report import ClusterWatch, add_sections
from .timelines import Timelines
lazy from ..fixture_types import ClusterFactory
lazy from .external import ExternalCluster
lazy from .listening import share_with_workers

# pytest shows the arguments of frames that are not hidden, and these may contain passwords.
__tracebackhide__ = True


class CurrentTest:
    """The state of one test, from before its fixtures are set up until its last report."""

    def __init__(self, item: pytest.Item, *, uses_session: bool) -> None:
        self.item, self.check, self.uses_session = item, FalsePassCheck(item), uses_session
        self.began_ms = int(clock.unix_time() * 1000)
        self.watches: list[ClusterWatch] = []
        self.application_stops: list[Callable[[], None]] = []

    def clusters(self) -> list[Cluster]:
        """Returns the clusters that the plugin has given to the test, which may include the session cluster."""
        return [watch.cluster for watch in self.watches]

    def check_after_pass(self) -> None:
        """Fails the test if a node has logged an ERROR or a fault never fired, and warns if it used another cluster."""
        _fail_on_errors(self.watches)
        _fail_on_false_passes(check() for each in self.clusters() for check in list(runtime_of(each).fault_checks))
        for text in self.check.warnings(self.clusters()):
            # No frame of the test is on the stack, so the warning points at its definition.
            path, line, _ = self.item.reportinfo()
            warn_of_false_pass(text, location=(str(path), (line or 0) + 1))


class Session:
    """Owns the clusters of the fixtures. It is also the pytest plugin that adds them to the reports."""

    def __init__(self, config: pytest.Config) -> None:
        self.pool = pool.Pool()
        self.listen_cluster: Cluster | ExternalCluster | None = None
        self.test: CurrentTest | None = None
        self._config = config
        self.timelines = Timelines(config)
        # Checks the session cluster's logs for errors. Consecutive tests share it.
        self._watch: ClusterWatch | None = None

    def listen(self, cluster: Cluster | ExternalCluster) -> None:
        """Makes the cluster of ``chronik_listen`` the session cluster."""
        self.listen_cluster = cluster
        if isinstance(cluster, Cluster):
            self._watch = ClusterWatch(cluster, self._config.getini("chronik_allowed_errors"))

    # The course of a test.

    def begin(self, item: pytest.Item) -> CurrentTest:
        """Starts a test's timelines, and watches the session cluster if the test uses it, directly or indirectly."""
        self._end_test()
        fixtures = getattr(item, "fixturenames", ())
        # With `chronik_listen`, a test needs no fixture to use the session cluster.
        is_implied = self.listen_cluster is not None and "chronik_cluster" not in fixtures
        uses_session = is_implied or "chronik_session_cluster" in fixtures
        self.test = test = CurrentTest(item, uses_session=uses_session)
        if uses_session or item.get_closest_marker("chronik") or any(name.startswith("chronik_") for name in fixtures):
            test.check.watch_pool(self.pool)
        if uses_session and self._watch is not None:
            scopes_of(self._watch.cluster).failed = None
            runtime = runtime_of(self._watch.cluster)
            if runtime.is_in_own_process and self._watch.cluster.is_running:
                runtime.begin_timeline()
        self.timelines.begin(item)
        if self._watch is not None:
            self._watch_session_cluster(self._watch)
        return test

    def on_application(self, stop: Callable[[], None], shared_fixture: str | None) -> None:
        """Stops an application at the end of the test that starts it, unless a fixture starts it for several tests."""
        if self.test is not None and shared_fixture is None:
            # pytest accepts no finalizer during a test's teardown, so `application_stops` is the fallback.
            self.test.application_stops.append(stop)
            with contextlib.suppress(AssertionError):
                self.test.item.addfinalizer(stop)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> "Generator[None, pluggy.Result[pytest.TestReport]]":
        """Adds records, offsets, timelines, cluster state and node logs to the report of a failed test."""
        outcome = yield
        test = self.test
        # If another plugin's hook has raised, do not call `get_result`. It would raise again, and pluggy warns about
        # old-style wrappers that raise.
        if test is not None and test.item is item and outcome.excinfo is None:
            report = outcome.get_result()
            if report.failed:
                report.sections += test.check.sections(test.clusters())
            add_sections(item, report, test.watches, self.timelines, call.excinfo.value if call.excinfo else None)
            if not report.passed and self._watch is not None and self._watch in test.watches:
                # Errors logged during this test must not fail the next one, even if this test was expected to fail.
                self._watch.new_errors()
        if call.when == "teardown":
            self._end_test()

    def pytest_report_header(self) -> list[str]:
        """Shows the address of the cluster of ``chronik_listen``."""
        cluster = self.listen_cluster
        return [] if cluster is None else [f"chronik: session cluster at {cluster.bootstrap_servers}"]

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_setupnodes(self) -> None:
        """Makes pytest-xdist's workers use the cluster of ``chronik_listen`` in this process."""
        if self.listen_cluster is not None:
            share_with_workers(self._config, self.listen_cluster)

    def pytest_unconfigure(self) -> None:
        """Stops the pooled clusters."""
        self._end_test()
        self.pool.close()

    def _end_test(self) -> None:
        test, self.test = self.test, None
        if test is not None:
            test.check.close()
            for stop in test.application_stops:
                stop()

    def _test_of(self, request: pytest.FixtureRequest) -> CurrentTest:
        return self.test if self.test is not None and self.test.item is request.node else self.begin(request.node)

    def _watch_session_cluster(self, watch: ClusterWatch) -> None:
        self._watch, test = watch, self.test
        if test is None:
            return
        if self.listen_cluster is not None:
            self.timelines.add(watch.cluster)
        test.check.watch_session(watch.cluster, is_used=test.uses_session)
        if test.uses_session:
            watch.begin(marker.read_options(test.item)[1], test.began_ms)
            test.watches = [*(other for other in test.watches if other.cluster is not watch.cluster), watch]

    def _watch_own_cluster(self, test: CurrentTest, cluster: Cluster, allowed: list[str]) -> ClusterWatch:
        test.check.unwatch(cluster)
        test.watches.append(watch := ClusterWatch(cluster, allowed, self.pool.leaked_members))
        return watch

    # The fixtures.

    def cluster(self, request: pytest.FixtureRequest) -> Generator[Cluster | ExternalCluster]:
        """Implements ``chronik_cluster``."""
        test = self._test_of(request)
        options, allowed = marker.read_options(test.item)
        if self._config.option.chronik_bootstrap is not None:
            yield from self._external_cluster(options)
            return
        if launch.needs_schema_registry(marker.read_variables(test.item) or {}):
            options.setdefault("schema_registry", True)
        options = _with_default_options(options, test.item)
        cluster = self.pool.acquire(options)
        self.timelines.add(cluster)
        watch = self._watch_own_cluster(test, cluster, allowed)
        yield cluster
        try:
            # Checked before the release too, because the logs of a cluster that is reused are cleared.
            _fail_on_errors([watch])
        finally:
            self.pool.release(cluster, options, test.item.nodeid)
        _fail_on_errors([watch])

    def apply_marker(self, request: pytest.FixtureRequest) -> Generator[None]:
        """Sets the marker's ``env=`` variables, and creates its ``topics=`` if the test uses the session cluster."""
        test = self._test_of(request)
        uses_session = test.uses_session and "chronik_cluster" not in request.fixturenames
        nodes = None if self._watch is None else len(runtime_of(self._watch.cluster).nodes)
        _fail_on_false_passes(
            marker.describe_lost_options(test.item, has_session_cluster=uses_session, session_nodes=nodes)
        )
        topics = marker.combine_markers(test.item).options.get("topics")
        if uses_session and topics is not None:
            cluster = request.getfixturevalue("chronik_session_cluster")
            pool.create_missing_topics(cluster, topics)
            _fail_on_false_passes(pool.describe_differing_topics(cluster, topics))
        with pytest.MonkeyPatch.context() as patch:
            if (templates := marker.read_variables(test.item)) is not None:
                cluster = request.getfixturevalue("chronik_session_cluster" if uses_session else "chronik_cluster")
                for name, value in launch.render_variables(templates, cluster).items():
                    patch.setenv(name, value)
            yield

    def session_cluster(self, node: pytest.Session, options: dict[str, Any]) -> Generator[Cluster | ExternalCluster]:
        """Implements ``chronik_session_cluster``."""
        allowed = marker.pop_allowed_errors(options, self._config, "chronik_session_options")
        if self._config.option.chronik_bootstrap is not None:
            yield from self._external_cluster(options)
        elif self.listen_cluster is not None:
            if options:
                raise pytest.UsageError(
                    f"chronik_session_options sets {', '.join(options)}, but chronik_listen or chronik_env has already "
                    "started the session cluster; use chronik_listen, chronik_config and chronik_topics instead"
                )
            if self._watch is not None:
                self._watch_session_cluster(ClusterWatch(self._watch.cluster, allowed))
            yield self.listen_cluster
        else:
            cluster = pool.start_session_cluster(_with_default_options(options, node, is_session=True))
            try:
                self._watch_session_cluster(watch := ClusterWatch(cluster, allowed))
                yield cluster
                _fail_on_errors([watch])
            finally:
                pool.stop_unless_in_use(cluster)

    def cluster_factory(self, request: pytest.FixtureRequest) -> Generator[ClusterFactory]:
        """Implements ``chronik_cluster_factory``."""
        if self._config.option.chronik_bootstrap is not None:
            pytest.skip("chronik_cluster_factory starts in-process clusters, but --chronik-bootstrap is set")
        test = self._test_of(request)
        _, allowed = marker.read_options(test.item)
        clusters: list[Cluster] = []

        def start(nodes: int | None = None, **options: Any) -> Cluster:
            if nodes is not None:
                options["nodes"] = nodes
            clusters.append(cluster := pool.start(**_with_default_options(options, test.item)))
            self._watch_own_cluster(test, cluster, allowed)
            return cluster

        yield start
        for cluster in clusters:
            cluster.stop()
        _fail_on_errors(test.watches)

    def _external_cluster(self, options: dict[str, Any]) -> Generator[ExternalCluster]:
        config, address = self._config, self._config.option.chronik_bootstrap
        cluster = ExternalCluster(address)
        if unsupported := sorted(set(options) - {"nodes", "topics"}):
            pytest.skip(f"the test sets {', '.join(unsupported)}, which --chronik-bootstrap does not support")
        if (nodes := len(cluster.nodes)) < options.get("nodes", 1):
            pytest.skip(f"the test needs {options['nodes']} nodes, but the cluster at {address} has {nodes}")
        try:
            pool.create_missing_topics(cluster, with_defaults(config, config.option, options).get("topics"))
            yield cluster
        finally:
            cluster.delete_tracked_topics()


def _with_default_options(
    options: dict[str, Any], node: pytest.Item | pytest.Session, *, is_session: bool = False
) -> dict[str, Any]:
    """Adds the configured defaults, and the default node count unless there is a snapshot. Resolves paths."""
    options = with_defaults(node.config, node.config.option, options, is_session=is_session)
    folder = node.path if node is node.session else node.path.parent
    if isinstance(options.get("schemas"), (str, os.PathLike)):
        options["schemas"] = os.path.join(folder, options["schemas"])
    if options.get("snapshot") is None:
        return {"nodes": 3, **options}
    return {**options, "snapshot": os.path.join(folder, options["snapshot"])}


def _fail_on_errors(watches: list[ClusterWatch]) -> None:
    if errors := [error for watch in watches for error in watch.new_errors()]:
        pytest.fail("a node logged an ERROR:\n" + "\n".join(errors), pytrace=False)


def _fail_on_false_passes(problems: Iterable[str | None]) -> None:
    if text := "\n".join(filter(None, problems)):
        raise FalsePassError(text)
