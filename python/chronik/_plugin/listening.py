"""The cluster of ``chronik_listen``, which runs from before the first ``conftest.py`` until the process exits.

Under pytest-xdist it runs in the controller process. The workers control it through the control API, whose URL they
read from an environment variable.
"""

import os
from argparse import Namespace
from typing import Any, Final

import pytest

from .._cluster import launch
from ..cluster import Cluster
from ..errors import AddressError, ChronikError, ChronikWarning
from . import pool
from .defaults import read_list_option, with_defaults
from .external import ExternalCluster

# Lazy, because only pytest-xdist needs the HTTP modules.
lazy from .._control.engine import EngineCalls
lazy from .._control.server import ControlServer
lazy from .shared import SharedCluster

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

_URL_VARIABLE: Final = "PYTEST_CHRONIK_CONTROLLER_CLUSTER"


def start(config: pytest.Config, arguments: Namespace, listen: str) -> Cluster | ExternalCluster:
    """Starts the cluster, or finds the one that runs elsewhere, and sets the variables of ``chronik_env``.

    The variables stay set after the session, like the cluster, because ``atexit`` handlers may read them.
    """
    try:
        templates = launch.parse_variables("chronik_env", read_list_option(config, arguments, "chronik_env"))
        options = with_defaults(config, arguments, launch.parse_listen("chronik_listen", listen), is_session=True)
        if launch.needs_schema_registry(templates):
            if arguments.chronik_bootstrap is not None:
                raise pytest.UsageError(
                    "chronik_env uses {schema_registry_url}, which is unknown for the cluster of --chronik-bootstrap; "
                    "override chronik_env with -o, and set the variable yourself"
                )
            options.setdefault("schema_registry", True)
        cluster = _find_or_start(config, arguments, options)
    except AddressError as error:
        remedy = 'stop the process that uses the port, choose another port, or use "auto" with chronik_env'
        raise pytest.UsageError(f"chronik_listen = {listen}: {launch.without_remedy(error)}; {remedy}") from None
    except (ChronikError, ChronikWarning) as error:
        raise pytest.UsageError(f"cannot start the chronik cluster: {error}") from None
    os.environ.update(launch.render_variables(templates, cluster))
    return cluster


def _find_or_start(config: pytest.Config, arguments: Namespace, options: dict[str, Any]) -> Cluster | ExternalCluster:
    # The variable is removed so that a nested pytest run, started by a test, does not act as a worker.
    shared = os.environ.pop(_URL_VARIABLE, None)
    if arguments.chronik_bootstrap is not None:
        external = ExternalCluster(arguments.chronik_bootstrap)
        try:
            pool.create_missing_topics(external, options.get("topics"))
        except ChronikError as error:
            raise pytest.UsageError(f"cannot create chronik_topics at {external.bootstrap_servers}: {error}") from None
        return external
    if shared is not None and "PYTEST_XDIST_WORKER" in os.environ:
        return SharedCluster(shared)
    pool.free_ports_and_data_dirs()
    cluster = pool.start(**options)
    config.add_cleanup(lambda: pool.leave_running(cluster))
    return cluster


def share_with_workers(config: pytest.Config, cluster: Cluster | ExternalCluster) -> None:
    """Serves the cluster to the workers that this process is about to start. They reach an external one directly."""
    if not isinstance(cluster, Cluster):
        return
    server = ControlServer(EngineCalls(cluster).dispatch)
    config.add_cleanup(server.close)
    os.environ[_URL_VARIABLE] = server.url
