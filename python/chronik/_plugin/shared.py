"""The cluster of ``chronik_listen`` as a pytest-xdist worker sees it. The nodes run in the controller process."""

import json
from typing import Any, cast

from .. import _chronik
from .._cluster import internal_client
from .._cluster.options import Options
from .._cluster.runtime import Runtime
from .._common import clock
from .._control.remote_engine import RemoteBrokers, RemoteEngine, raise_unavailable
from .._kafka.client.brokers import Brokers
from ..cluster import Cluster

Event = dict[str, Any]


class SharedCluster(Cluster):
    """A ``Cluster`` whose engine is in the controller process."""

    def __init__(self, url: str) -> None:
        """Connects to the control API at ``url``."""
        __tracebackhide__ = True  # pytest would show the token
        super().__init__()
        self._runtime = _SharedRuntime(_SharedEngine(url))
        self.start()

    def __repr__(self) -> str:
        return f"{super().__repr__()[:-1]}, shared by the pytest-xdist workers>"


class _SharedEngine(RemoteEngine):
    """Gives this worker a timeline of its own: the end of the controller's, which covers the whole session."""

    def __init__(self, url: str) -> None:
        super().__init__(url)
        fields, self._session_began_ns = self.call("describe")
        self.options = Options(*fields)
        self._began_ns: int = self._session_began_ns

    def begin_timeline(self) -> None:
        self._began_ns = clock.monotonic_ns()

    def timeline_events(self) -> str | None:
        lines = self.call("engine/timeline_events")
        return None if lines is None else _events_since(lines, (self._began_ns - self._session_began_ns) // 1000)


class _SharedRuntime(Runtime):
    """Uses the engine of the controller, which starts and stops it."""

    is_shared = True

    def __init__(self, engine: _SharedEngine) -> None:
        super().__init__(engine.options)
        self._remote = cast("_chronik.Cluster", engine)

    def start(self, snapshot: _chronik.Snapshot | None, owner: object) -> list[str]:
        self.engine, self.owner = self._remote, owner
        self._schema_registry_url = self._remote.schema_registry_url()
        self.refresh_nodes(self._remote)
        return []  # The controller has issued the warnings.

    def stop(self) -> None:
        raise_unavailable("stop")

    def release_engine(self) -> None:
        self.engine = None

    def connect(self, timeout: float) -> Brokers:
        return internal_client.connect_in_process(self.running_engine(), timeout, RemoteBrokers)

    def begin_timeline(self) -> None:
        # Another worker may have added or removed a node. Only a test that uses the cluster pays for the refresh.
        self._is_node_list_current = True
        super().begin_timeline()
        self._is_node_list_current = False

    def refresh_nodes(self, engine: _chronik.Cluster) -> None:
        super().refresh_nodes(engine)
        self._is_node_list_current = True


def _events_since(lines: str, start_us: int) -> str:
    """Returns a timeline as if it had begun at ``start_us``, with the node states and leaders of that moment."""
    # Not `splitlines`: JSON leaves some of its separators, such as U+2028, unescaped.
    header, *events = map(json.loads, filter(None, lines.split("\n")))
    earlier = [event for event in events if event["at_us"] < start_us]
    # The oldest events are evicted first, so none after the start is missing while an earlier one remains.
    if any(event["kind"] == "request" for event in earlier):
        header["requests_left_out"] = 0
    if any(event["kind"] != "request" and event["at_us"] > 0 for event in earlier):
        header["changes_left_out"] = 0
    kept = [header, *_state_after(earlier), *(event for event in events if event["at_us"] >= start_us)]
    for event in kept:
        for timed in (event, *event.get("steps", ())):
            for name in ("at_us", "end_us"):
                if timed.get(name) is not None:
                    timed[name] = max(0, timed[name] - start_us)
    # Compact, like the engine's lines, in which readers search for a kind before they parse them.
    return "".join(json.dumps(event, separators=(",", ":")) + "\n" for event in kept)


def _state_after(events: list[Event]) -> list[Event]:
    """Returns the events that are still in effect: the state of each node, and its leaderships."""
    states: dict[int, Event] = {}
    leaderships: dict[int, dict[tuple[str, int], Event]] = {}
    for event in events:
        if event["kind"] == "leader":
            leaderships.setdefault(event["node"], {})[event["topic"], event["partition"]] = event
        elif event["kind"] == "node":
            states[event["node"]] = event
            if event["state"] not in ("running", "frozen"):
                leaderships.pop(event["node"], None)
    return [*states.values(), *(event for led in leaderships.values() for event in led.values() if event["leads"])]
