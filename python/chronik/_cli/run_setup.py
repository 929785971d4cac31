"""The cluster, the variables and the applications that ``chronik run`` gives to its command."""

import contextlib
import os
import shlex
from argparse import Namespace
from collections.abc import Iterator
from typing import Any

from .._cluster import launch
from .._cluster.base import runtime_of
from .._cluster.summaries import output_lines
from ..errors import InvalidValueError
from .control import CONTROL_VARIABLE, serving_control
from .failures import UsageError
from .properties import SERVER_VARIABLE
from .run_cluster import create_cluster, start_options
from .terminal import print_notice
lazy from ..cluster import Cluster

DEFAULT_PORT = "9092"
DEFAULT_REGISTRY_PORT = 8081
# The exit statuses that POSIX shells use for the same failures.
_EXIT_NOT_EXECUTABLE = 126
_EXIT_NOT_FOUND = 127


class Setup:
    """The validated options. An exploration uses them once for each run."""

    def __init__(self, options: Namespace) -> None:
        """Raises ``UsageError`` if an option is invalid."""
        if not options.words:
            raise UsageError("no command to run; put it after --, as in `chronik run -- python -m unittest`")
        if options.data_dir is not None and options.explore is not None:
            raise UsageError("--explore needs a new cluster for each run; use --open instead of --data-dir")
        self._options = options
        self._applications = list(map(_split_command, options.applications))
        try:
            self._templates = launch.parse_variables("--env", options.env or [launch.ADDRESS_VARIABLE])
        except InvalidValueError as error:
            raise UsageError(str(error)) from None
        if options.schema_registry or options.schemas or launch.needs_schema_registry(self._templates):
            options.schema_registry = options.schema_registry or True
            self._templates.setdefault(launch.REGISTRY_VARIABLE, "{schema_registry_url}")

    def has_fixed_ports(self) -> bool:
        """Whether two such clusters would need the same port."""
        return bool(runtime_of(self.create_cluster()).options.fixed_ports)

    def create_cluster(self) -> Cluster:
        """Returns a cluster that has not been started."""
        try:
            return create_cluster(self._options.open, cluster_options(self._options))
        except InvalidValueError as error:
            raise UsageError(str(error)) from None

    @contextlib.contextmanager
    def environment(self, cluster: Cluster) -> Iterator[dict[str, str]]:
        """Starts the control API and the applications for a ``with`` block, and yields the command's variables."""
        with contextlib.ExitStack() as stack:
            variables = {SERVER_VARIABLE: cluster.bootstrap_servers}
            # An inherited URL would control another cluster than the one that the command connects to.
            os.environ.pop(CONTROL_VARIABLE, None)
            if self._options.control:
                variables[CONTROL_VARIABLE] = stack.enter_context(serving_control(cluster))
            variables |= launch.render_variables(self._templates, cluster)
            for argv in self._applications:
                stack.enter_context(cluster.application(argv, env=variables))
            yield {**os.environ, **variables}


def cluster_options(options: Namespace) -> dict[str, Any]:
    """Returns the options of the cluster. With ``--env``, which passes the address on, the port defaults to auto."""
    arguments = start_options(options, "auto" if options.env else DEFAULT_PORT)
    # A suite that expects Kafka on a fixed port expects the registry on its customary one.
    if options.schema_registry is True and any(arguments["ports"]):
        arguments["schema_registry"] = DEFAULT_REGISTRY_PORT
    return arguments | {"timeline": options.control or options.explore is not None}


def describe_applications(cluster: Cluster) -> list[str]:
    """Returns the output of each application, after a heading."""
    return [
        line
        for application in runtime_of(cluster).applications
        for line in (f"--- output of the application {application.name} ---", *output_lines(application.output()))
    ]


def report_start_failure(program: str, error: OSError | ValueError) -> int:
    """Prints why the command did not start, and returns the exit status for that."""
    if isinstance(error, (FileNotFoundError, ValueError)):
        print_notice(f"chronik: command not found: {program!r}; check its name and PATH")
        return _EXIT_NOT_FOUND
    print_notice(f"chronik: cannot run {program!r}: {error.strerror}; check that it is an executable file")
    return _EXIT_NOT_EXECUTABLE


def _split_command(text: str) -> list[str]:
    try:
        # On Windows, a backslash separates directories.
        words = shlex.split(text.replace("\\", "\\\\") if os.name == "nt" else text)
    except ValueError as error:
        raise UsageError(f"--application {text!r}: {str(error).lower()}; quote it as for a shell") from None
    if not words:
        raise UsageError("--application is empty; pass a command, as in --application 'java -jar billing.jar'")
    return words
