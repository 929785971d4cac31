"""``chronik run``: runs a command while a cluster is running, and exits with the command's status."""

import contextlib
import sys
from argparse import Namespace

from .._platform import system
from .failures import UsageError
from .run_cluster import running_cluster
from .run_setup import Setup, describe_applications, report_start_failure
from .terminal import print_notice

# Lazy, because the search would slow down the start of every other run.
lazy from .run_explore import Replay, explore_command


def run_command(options: Namespace) -> int:
    """Starts the cluster, runs the command, stops the cluster, and returns the command's exit status."""
    setup, replay = Setup(options), None
    if options.explore is not None or options.replay is not None:
        # A replay wins, so that a token can be added to the command that found it.
        if options.replay is None:
            return explore_command(options, setup)
        replay = Replay(options.replay)
    for name, value in vars(options).items():
        if name.startswith(("explore_", "baseline")) and value and replay is None:
            raise UsageError(f"--{name.replace('_', '-')} has no effect without --explore; add it")
    cluster = setup.create_cluster()
    with system.command_runner() as run, running_cluster(cluster), contextlib.ExitStack() as stack:
        if not options.quiet:
            web_ui = f", web UI at {cluster.http_url}" if options.http else ""
            registry = f", Schema Registry at {cluster.schema_registry_url}" if options.schema_registry else ""
            print_notice(f"chronik: listening on {cluster.bootstrap_servers}{registry}{web_ui}")
        if replay is not None:
            replay.begin(cluster)
        environment = stack.enter_context(setup.environment(cluster))
        sys.stderr.flush()
        try:
            status = run(options.words, environment)
        except (OSError, ValueError) as error:
            return report_start_failure(options.words[0], error)
        for line in describe_applications(cluster) if status else ():
            print_notice(line)
        return status if replay is None else replay.finish(status)
