"""``chronik cluster describe``, ``rebalance`` and ``elect``, around the commands that ``chronik-server`` shares."""

import json
import shutil
import sys
import time
from argparse import Namespace

from .. import _chronik
from .._common.counts import format_count
from .._kafka.client.brokers import Brokers
from .._kafka.protocol.messages import FieldDict
from ..errors import ChronikError
from . import limits
from .admin_host import Host
from .background_tasks import fetch_tasks_over_http
from .failures import USAGE_ERRORS, format_error
from .terminal import can_redraw, print_result

_CLEAR_SCREEN = "\x1b[H\x1b[J"


def rebalance(brokers: Brokers, options: Namespace) -> None:
    """Spreads replicas and leaders evenly, or changes the replication factor of topics."""
    with Host(brokers, options.json) as host:
        _chronik.rebalance(host, options)


def elect(brokers: Brokers, options: Namespace) -> None:
    """Holds preferred or unclean leader elections."""
    _chronik.elect(Host(brokers, options.json), options)


def describe(brokers: Brokers, options: Namespace) -> None:
    """Prints the state. With ``--watch``, prints it again whenever it changes, even across a cluster restart."""
    if not options.watch:
        print_result(options.json, *_read_and_format(brokers, options))
        return
    previous = None
    while True:
        try:
            state, lines = _read_and_format(brokers, options)
        except USAGE_ERRORS:
            raise
        except ChronikError as error:
            state, lines = {"error": format_error(error)}, [format_error(error)]
        if (state, lines) != previous:
            previous = state, lines
            lines = [f"as of {time.strftime('%H:%M:%S')}; press Ctrl-C to stop", *lines]
            if can_redraw(sys.stdout) and not options.json:
                sys.stdout.write(_CLEAR_SCREEN)
                max_lines = max(1, shutil.get_terminal_size().lines - 2)
                if len(lines) > max_lines + 1:
                    lines[max_lines:] = [f"({format_count(len(lines) - max_lines, 'more line')} without --watch)"]
            print_result(options.json, state, lines)
            sys.stdout.flush()
        time.sleep(limits.WATCH_SECONDS)


def _read_and_format(brokers: Brokers, options: Namespace) -> tuple[FieldDict, list[str]]:
    host = Host(brokers, options.json)
    if options.url is None:
        text, lines = _chronik.describe_cluster(host)
        return json.loads(text), lines
    state = fetch_tasks_over_http(options.url, brokers.settings)
    if not state["work"]:
        return state, ["no background tasks"]
    try:
        return state, _chronik.format_tasks(host, json.dumps(state["work"]), state["total"])
    except (ValueError, TypeError, OverflowError) as error:
        raise ChronikError(f"{options.url} sent invalid tasks ({error}); use the URL of a chronik node") from None
