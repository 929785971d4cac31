"""Which errors are retriable, and how long to wait between attempts."""

from ..._common import clock
from ...errors import AddressError, ChronikError, ClusterTimeoutError
from .. import limits
from ..exceptions import RetryTimeoutError, kafka_error_name

_RETRIABLE = {
    "BROKER_NOT_AVAILABLE",
    "CONCURRENT_TRANSACTIONS",
    "COORDINATOR_LOAD_IN_PROGRESS",
    "COORDINATOR_NOT_AVAILABLE",
    "FENCED_LEADER_EPOCH",
    "KAFKA_STORAGE_ERROR",
    "LEADER_NOT_AVAILABLE",
    "NETWORK_EXCEPTION",
    "NOT_CONTROLLER",
    "NOT_COORDINATOR",
    "NOT_ENOUGH_REPLICAS",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "NOT_LEADER_OR_FOLLOWER",
    "OFFSET_NOT_AVAILABLE",
    "REPLICA_NOT_AVAILABLE",
    "REQUEST_TIMED_OUT",
    "THROTTLING_QUOTA_EXCEEDED",
    "UNKNOWN_LEADER_EPOCH",
    # Callers look up the topic first, so this error comes from a broker whose metadata is stale.
    "UNKNOWN_TOPIC_OR_PARTITION",
}


def is_retriable(error: ChronikError) -> bool:
    """Whether the request may succeed if it is retried."""
    return isinstance(error, AddressError | ClusterTimeoutError) or kafka_error_name(error) in _RETRIABLE


class Backoff:
    """Exponential backoff between attempts, with a deadline."""

    def __init__(self, seconds: float, remedy: str) -> None:
        """Sets the deadline to ``seconds`` from now. ``remedy`` is appended to the message of the timeout error."""
        self._seconds = seconds
        self._remedy = remedy
        self._deadline = clock.monotonic() + seconds
        self._delay = limits.BACKOFF_SECONDS_MIN

    def is_expired(self) -> bool:
        """Whether the deadline has passed."""
        return clock.monotonic() >= self._deadline

    def next_delay(self, error: ChronikError) -> float:
        """Returns the delay before the next attempt, in seconds.

        Raises ``error`` if it is not retriable, and ``RetryTimeoutError`` if the deadline has passed.
        """
        if not is_retriable(error):
            raise error
        if self.is_expired():
            raise RetryTimeoutError(f"{error}; gave up after {self._seconds:g} s", self._remedy)
        delay, self._delay = self._delay, min(2 * self._delay, limits.BACKOFF_SECONDS_MAX)
        return delay

    def wait(self, error: ChronikError) -> None:
        """Sleeps until the next attempt. Raises the same errors as ``next_delay``."""
        clock.sleep(self.next_delay(error))
