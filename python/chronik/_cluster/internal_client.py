"""Creates the Kafka client through which methods such as ``records`` and ``wait_for_group`` reach the brokers."""

import functools
from typing import Final

from .. import _chronik
from .._kafka.client.brokers import Brokers
from .._kafka.client.in_process import InProcessBrokers
from .._kafka.connection.settings import Settings
from .._kafka.exceptions import Hints

# How long a call without a `timeout` argument retries, for example during an election.
CALL_SECONDS: Final = 30.0
# The timeout for a single response during a wait or a failure report, and for the retries of the report. It is short so
# that an isolated broker cannot use up the timeout of the whole wait.
WAIT_RESPONSE_SECONDS: Final = 2.0
_SETTINGS_CACHED_MAX: Final = 32

_HINTS: Final = Hints(
    servers_option="the bootstrap address",
    record_unit="record",
    timed_out="check that a majority of the nodes is running and connected",
    unknown_topic="create it with create_topic()",
    unreadable_batch="read the topic with a Kafka client",
)


def connect_in_process(
    engine: _chronik.Cluster, timeout: float, kind: type[InProcessBrokers] = InProcessBrokers
) -> Brokers:
    """Returns a client for a cluster in this process. It opens no socket and bypasses injected client faults."""
    return kind(engine, _settings("localhost", timeout))


def connect_over_sockets(bootstrap_servers: str, timeout: float, failed_addresses: dict[str, float]) -> Brokers:
    """Returns an ordinary client, for a cluster in another process."""
    return Brokers(_settings(bootstrap_servers, timeout), failed_addresses)


@functools.lru_cache(_SETTINGS_CACHED_MAX)
def _settings(bootstrap_servers: str, timeout: float) -> Settings:
    return Settings([("bootstrap.servers", bootstrap_servers), ("client.id", "chronik-testing")], timeout, _HINTS)
