"""``--control``: serves the control API for the cluster of ``chronik run`` or ``chronik cluster``."""

import contextlib
import warnings
from collections.abc import Iterator

from ..errors import ChronikWarning
from .terminal import print_notice

# Lazy, because the HTTP server would slow down the start of every other command.
lazy from .._control.calls import Calls
lazy from .._control.server import ControlServer, add_warning
lazy from ..cluster import Cluster

CONTROL_VARIABLE = "CHRONIK_CONTROL_URL"


@contextlib.contextmanager
def serving_control(cluster: Cluster) -> Iterator[str]:
    """Serves the control API for a ``with`` block, and yields its URL.

    The warnings of a call are printed, and are added to its response.
    """

    def show(message: Warning | str, *_: object, **__: object) -> None:
        add_warning(str(message))
        print_notice(f"chronik: warning: {message}")

    with warnings.catch_warnings():
        warnings.simplefilter("always", ChronikWarning)
        warnings.showwarning = show
        with contextlib.closing(ControlServer(Calls(cluster).dispatch)) as server:
            yield server.url
