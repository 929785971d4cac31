"""The errors of the client, and the conversion of Kafka's error codes to exceptions."""

from typing import NamedTuple

from .. import _chronik
from ..errors import ChronikError, KafkaError


class Hints(NamedTuple):
    """The parts of error messages that depend on the user interface, such as the names of command-line options."""

    # The name of the option that sets the bootstrap servers.
    servers_option: str
    # What ``NewRecord.number`` counts, in the singular.
    record_unit: str
    # The remedies for a timeout, an unknown topic and a batch that cannot be decoded.
    timed_out: str
    unknown_topic: str
    unreadable_batch: str


class SettingsError(ChronikError):
    """A client property is invalid or missing, or names a file that cannot be used."""


class RetryTimeoutError(ChronikError):
    """A retriable error persisted until the timeout. ``failure`` is the message without the remedy."""

    def __init__(self, failure: str, remedy: str) -> None:
        """Joins both parts into the message."""
        super().__init__(f"{failure}: {remedy}")
        self.failure = failure


def raise_for_error(code: int, action: str, message: str | None = None) -> None:
    """Raises KafkaError unless the code is 0.

    ``action`` describes what the client was doing, such as ``"creating topic 'orders'"``. ``message`` is the broker's
    error message.
    """
    if code != 0:
        raise kafka_error(code, action, message)


def kafka_error(code: int, action: str, message: str | None = None) -> KafkaError:
    """Returns the exception for a Kafka error code. The arguments are those of ``raise_for_error``."""
    detail = f" ({message.rstrip('.')})" if message else ""
    return KafkaError(f"{action}: {_chronik.error_name(code)}{detail}", code)


def kafka_error_name(error: BaseException) -> str:
    """Returns Kafka's name of an error, or an empty string if it did not come from a broker."""
    return _chronik.error_name(error.code) if isinstance(error, KafkaError) else ""
