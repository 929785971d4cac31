"""The cluster of ``chronik_listen``, which runs from before the first ``conftest.py`` until the process exits.

Under pytest-xdist it runs in the controller process. The workers learn its address from an environment variable and
reach it over the Kafka protocol.
"""

from __future__ import annotations

import os
from argparse import Namespace
from pathlib import Path
from typing import Any, Final, NoReturn

import pytest

from .._cluster import auth, launch
from .._cluster.base import runtime_of
from .._cluster.options import choice
from .._cluster.runtime import require_schema_registry
from ..cluster import Cluster
from ..errors import AddressError, ChronikError, ChronikWarning, ClusterStateError
from ..node import Node
from . import pool
from .defaults import read_list_option, with_defaults
from .external import ExternalCluster, ExternalNode

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

_ADDRESS_VARIABLE: Final = "PYTEST_CHRONIK_CONTROLLER_CLUSTER"


def _raise_unavailable(kind: type, name: str) -> NoReturn:
    if name.startswith("_") or not hasattr(kind, name):
        raise AttributeError(name)
    raise ClusterStateError(
        f"{kind.__name__}.{name} is not available in a pytest-xdist worker, because all workers share the cluster of "
        "chronik_listen; use the chronik_cluster fixture in this test, or run it with -n 0"
    )


class SharedNode(ExternalNode):
    """A node of the cluster in the pytest-xdist controller process, as seen from a worker."""

    def __init__(self, node: ExternalNode) -> None:
        vars(self).update(vars(node))

    def __getattr__(self, name: str) -> Any:
        _raise_unavailable(Node, name)


class SharedCluster(ExternalCluster):
    """The cluster in the pytest-xdist controller process, as seen from a worker.

    A test that needs more than the Kafka protocol fails.
    """

    def __init__(self, bootstrap_servers: str, schema_registry_url: str | None = None) -> None:
        super().__init__(bootstrap_servers)
        self._schema_registry_url = schema_registry_url

    def __getattr__(self, name: str) -> Any:
        _raise_unavailable(Cluster, name)

    @property
    def schema_registry_url(self) -> str:
        """As :attr:`chronik.Cluster.schema_registry_url`."""
        return require_schema_registry(self._schema_registry_url)

    def schema_registry_config(self, user: str | None = None) -> dict[str, Any]:
        """As :meth:`chronik.Cluster.schema_registry_config`. The shared cluster does not authenticate clients."""
        return {"url": self.schema_registry_url}

    @property
    def nodes(self) -> list[ExternalNode]:
        """The running nodes."""
        return [SharedNode(node) for node in super().nodes]

    def client_config(self, user: str | None = None, client: str | None = None) -> dict[str, Any]:
        """As :meth:`chronik.Cluster.client_config`. The shared cluster does not authenticate clients."""
        identity = auth.ClientIdentity(
            bootstrap_servers=self.bootstrap_servers,
            protocol="PLAINTEXT",
            user=user or "ANONYMOUS",
            password=None,
            mechanism="PLAIN",
            token=None,
            ca_certificate=None,
            certified_key=None,
            revocation_list=None,
            write_file=Path,
        )
        library = choice("client", "confluent-kafka" if client is None else client, tuple(auth.CLIENTS))
        return auth.CLIENTS[library](identity)

    def __repr__(self) -> str:
        return f"<chronik cluster of the pytest-xdist controller at {self.bootstrap_servers}>"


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
    shared = os.environ.pop(_ADDRESS_VARIABLE, None)
    if arguments.chronik_bootstrap is not None:
        external = ExternalCluster(arguments.chronik_bootstrap)
        try:
            pool.create_missing_topics(external, options.get("topics"))
        except ChronikError as error:
            raise pytest.UsageError(f"cannot create chronik_topics at {external.bootstrap_servers}: {error}") from None
        return external
    if shared is not None and "PYTEST_XDIST_WORKER" in os.environ:
        return SharedCluster(*shared.split())
    pool.free_ports_and_data_dirs()
    cluster = pool.start(**options)
    config.add_cleanup(lambda: pool.leave_running(cluster))
    return cluster


def share_with_workers(cluster: Cluster | ExternalCluster) -> None:
    """Passes the addresses to the workers that this process is about to start."""
    addresses = [cluster.bootstrap_servers]
    if isinstance(cluster, Cluster) and runtime_of(cluster).options.schema_registry is not None:
        addresses.append(cluster.schema_registry_url)
    os.environ[_ADDRESS_VARIABLE] = " ".join(addresses)
