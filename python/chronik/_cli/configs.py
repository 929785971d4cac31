"""``chronik configs``: selects a topic, a group or brokers for the commands that ``chronik-server`` shares."""

from argparse import Namespace

from .. import _chronik
from .._kafka.client.brokers import Brokers
from .admin_host import Host
from .failures import UsageError


def run(action: str, brokers: Brokers, options: Namespace) -> None:
    """Runs ``list``, ``set`` or ``unset``. Without a selection, ``list`` shows the settings of the first broker."""
    selected = sum(name is not None for name in (options.topic, options.group, options.broker)) + options.cluster
    if selected > 1 or not (selected or action == "list"):
        raise UsageError("specify exactly one of --topic, --group, --broker, --cluster")
    # This request is not retried, so the command fails immediately if no bootstrap server responds.
    brokers.metadata([])
    if not selected:
        options.broker = min(brokers.nodes, default=0)
    _chronik.run_configs(Host(brokers, options.json), action, options)
