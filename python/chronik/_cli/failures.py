"""Which failures pass by themselves, how long they are waited out, and what a user can do about the others."""

from __future__ import annotations

import time

from .. import _chronik
from ..errors import AddressError, ChronikError, ClusterTimeoutError, KafkaError
from . import limits

_RETRIABLE = {
    "BROKER_NOT_AVAILABLE",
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
    # Commands look a topic up first, so this is a broker that has not heard of it yet.
    "UNKNOWN_TOPIC_OR_PARTITION",
}
_NO_RIGHT = "ask for the right, or log in as another user"
_HAS_MEMBERS = "stop the group's consumers first"
_REMEDIES = {
    "CLUSTER_AUTHORIZATION_FAILED": _NO_RIGHT,
    "GROUP_AUTHORIZATION_FAILED": _NO_RIGHT,
    "GROUP_ID_NOT_FOUND": "`chronik groups` lists those that exist",
    "INVALID_CONFIG": "`chronik configs --all` lists names and values",
    "INVALID_REPLICATION_FACTOR": "give at most as many replicas as there are nodes",
    "MESSAGE_TOO_LARGE": "raise max.message.bytes of the topic with `chronik configs set`",
    "NON_EMPTY_GROUP": _HAS_MEMBERS,
    "SASL_AUTHENTICATION_FAILED": "check the credentials and sasl.mechanism",
    "TOPIC_ALREADY_EXISTS": "choose another name, or give --if-not-exists",
    "TOPIC_AUTHORIZATION_FAILED": _NO_RIGHT,
    "UNKNOWN_MEMBER_ID": _HAS_MEMBERS,
    "UNSUPPORTED_SASL_MECHANISM": "set sasl.mechanism to one that the broker offers",
}


class UsageError(ChronikError):
    """The options make no sense; the exit code is 2."""


class GaveUpError(ChronikError):
    """A failure that might have passed did not, within the time allowed."""


def check(code: int, doing: str, message: str | None = None) -> None:
    """Raises KafkaError unless the code is 0; ``message`` is what the broker says about it."""
    if code != 0:
        raise refusal(code, doing, message)


def refusal(code: int, doing: str, message: str | None = None) -> KafkaError:
    """The error for a code of a broker."""
    said = f" ({message.rstrip('.')})" if message else ""
    return KafkaError(f"{doing}: {_chronik.error_name(code)}{said}", code)


def name_of(error: BaseException) -> str:
    """Kafka's name of an error; empty where no broker gave it."""
    return _chronik.error_name(error.code) if isinstance(error, KafkaError) else ""


def is_retriable(error: ChronikError) -> bool:
    """Whether asking again may succeed."""
    return isinstance(error, AddressError | ClusterTimeoutError) or name_of(error) in _RETRIABLE


def explain(error: ChronikError) -> str:
    """The cause, and the remedy where one is known."""
    remedy = _REMEDIES.get(name_of(error))
    return f"{error}; {remedy}" if remedy else str(error)


class Backoff:
    """Growing pauses between attempts, up to a deadline."""

    def __init__(self, seconds: float) -> None:
        """The time counts from now."""
        self._seconds = seconds
        self._deadline = time.monotonic() + seconds
        self._pause = limits.BACKOFF_SECONDS_MIN

    def is_over(self) -> bool:
        """Whether the deadline has passed."""
        return time.monotonic() >= self._deadline

    def pause_after(self, error: ChronikError) -> float:
        """The seconds until the next attempt; raises where there is to be none."""
        if not is_retriable(error):
            raise error
        if self.is_over():
            raise GaveUpError(
                f"{error}; gave up after {self._seconds:g} s: see `chronik cluster describe`, or raise --timeout"
            )
        pause, self._pause = self._pause, min(2 * self._pause, limits.BACKOFF_SECONDS_MAX)
        return pause

    def wait(self, error: ChronikError) -> None:
        """Sleeps until the next attempt; raises where there is to be none."""
        time.sleep(self.pause_after(error))
