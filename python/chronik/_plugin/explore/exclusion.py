"""Keeps the clients of the exploring process away from a run's clusters.

The exploring process has imported the tests, and an import may have started a client. If a run's cluster has the fixed
ports that this client knows, the client would write its records there and join the groups of the run.
"""

from functools import lru_cache, partial
from typing import Final

from ... import _chronik
from ..._cluster.base import runtime_of
from ..._cluster.holding import HolderThread
from ..._common import hooks
from ..._explore.limits import TRACKED_CONNECTIONS_MAX
from ..._explore.messages import HELD_AFTER
from ..._platform import processes
from ...cluster import Cluster

# The broker does not serve a request that has an error. The client never sees it, because its connection closes.
_NETWORK_EXCEPTION: Final = 13


def exclude_process(pid: int) -> None:
    """Rejects the requests of a process at every cluster with fixed ports that starts from now on."""
    hooks.on_start.append(partial(_guard, pid))


def _guard(pid: int, cluster: Cluster) -> None:
    runtime = runtime_of(cluster)
    if not any(runtime.options.ports or ()):
        return
    is_excluded = lru_cache(TRACKED_CONNECTIONS_MAX)(lambda _connection, port: port in processes.local_ports(pid))

    def on_request(held: _chronik.HeldRequest) -> None:
        if is_excluded(held.connection, held.client_port):
            held.release(error=(_NETWORK_EXCEPTION, False, None, None), drops_response=True)
        else:
            held.release()

    runtime.before_stop.append(HolderThread(runtime.running_engine(), HELD_AFTER, (), on_request).close)
