"""``chronik run``: runs a command while a cluster is running, and exits with the command's status."""

from __future__ import annotations

import contextlib
import os
import sys
from argparse import Namespace
from typing import Any

from .._cluster import launch
from .._platform import system
from ..errors import InvalidValueError
from .control import CONTROL_VARIABLE, serving_control
from .failures import UsageError
from .properties import SERVER_VARIABLE
from .run_cluster import running_cluster
from .terminal import print_notice

DEFAULT_PORT = "9092"
DEFAULT_VARIABLE = "KAFKA_BOOTSTRAP_SERVERS"
DEFAULT_REGISTRY_PORT = 8081
REGISTRY_VARIABLE = "SCHEMA_REGISTRY_URL"
# The exit statuses that POSIX shells use for the same failures.
_EXIT_NOT_EXECUTABLE = 126
_EXIT_NOT_FOUND = 127


def run_command(options: Namespace) -> int:
    """Starts the cluster, runs the command, stops the cluster, and returns the command's exit status."""
    from ..cluster import Cluster

    if not options.words:
        raise UsageError("no command to run; put it after --, as in `chronik run -- python -m unittest`")
    try:
        templates = launch.parse_variables("--env", options.env or [DEFAULT_VARIABLE])
        if options.schema_registry or launch.needs_schema_registry(templates):
            options.schema_registry = options.schema_registry or True
            templates.setdefault(REGISTRY_VARIABLE, "{schema_registry_url}")
        cluster = Cluster(**cluster_options(options))
    except InvalidValueError as error:
        raise UsageError(str(error)) from None
    with system.command_runner() as run, running_cluster(cluster, "--port"), contextlib.ExitStack() as stack:
        if not options.quiet:
            web_ui = f", web UI at {cluster.http_url}" if options.http else ""
            registry = f", Schema Registry at {cluster.schema_registry_url}" if options.schema_registry else ""
            print_notice(f"chronik: listening on {cluster.bootstrap_servers}{registry}{web_ui}")
        environment = {**os.environ, SERVER_VARIABLE: cluster.bootstrap_servers}
        # An inherited URL would control another cluster than the one that the command connects to.
        environment.pop(CONTROL_VARIABLE, None)
        if options.control:
            environment[CONTROL_VARIABLE] = stack.enter_context(serving_control(cluster))
        environment |= launch.render_variables(templates, cluster)
        sys.stderr.flush()
        try:
            return run(options.words, environment)
        except (OSError, ValueError) as error:
            return _report_start_failure(options.words[0], error)


def cluster_options(options: Namespace) -> dict[str, Any]:
    """Returns the options of the cluster. With ``--env``, which passes the address on, the port defaults to auto."""
    port = options.port or ("auto" if options.env else DEFAULT_PORT)
    listen = launch.parse_listen("--port", port, options.nodes)
    # A suite that expects Kafka on a fixed port expects the registry on its customary one.
    uses_default_registry_port = options.schema_registry is True and any(listen["ports"])
    return {
        **listen,
        "schema_registry": DEFAULT_REGISTRY_PORT if uses_default_registry_port else options.schema_registry or False,
        "config": launch.parse_settings("--set", options.settings),
        "topics": launch.parse_topics("--topic", options.topics),
        "http": options.http or False,
        "timeline": options.control,
    }


def _report_start_failure(program: str, error: OSError | ValueError) -> int:
    if isinstance(error, (FileNotFoundError, ValueError)):
        print_notice(f"chronik: command not found: {program!r}; check its name and PATH")
        return _EXIT_NOT_FOUND
    print_notice(f"chronik: cannot run {program!r}: {error.strerror}; check that it is an executable file")
    return _EXIT_NOT_EXECUTABLE
