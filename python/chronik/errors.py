"""The exceptions and warnings of chronik.

Every exception derives from :class:`ChronikError`, and most also from the matching built-in class. For example, both
``except chronik.ChronikError`` and ``except TimeoutError`` catch a timeout. The extension module raises these classes
too.
"""

lazy from .verdict import Verdict

__all__ = [
    "AddressError",
    "ChronikError",
    "ChronikWarning",
    "ClusterStateError",
    "ClusterTimeoutError",
    "DecodeError",
    "FalsePassError",
    "ForkError",
    "HistoryError",
    "InternalError",
    "InvalidTypeError",
    "InvalidValueError",
    "KafkaError",
    "NotFoundError",
    "SystemRefusedError",
    "TopicExistsError",
]


class ChronikError(Exception):
    """The base class of all exceptions that chronik raises."""


class InvalidValueError(ChronikError, ValueError):
    """An argument has an invalid value. The message names the argument, the value and what is expected."""


class InvalidTypeError(ChronikError, TypeError):
    """An argument has the wrong type, or an option is unknown."""


class NotFoundError(ChronikError, LookupError):
    """A node, topic, partition or other named resource does not exist."""


class TopicExistsError(ChronikError):
    """A topic with that name already exists."""


class ClusterStateError(ChronikError, RuntimeError):
    """The call is not valid in the current state of the cluster or node, for example because it is stopped."""


class ClusterTimeoutError(ChronikError, TimeoutError):
    """A wait or a request timed out."""


class AddressError(ChronikError, OSError):
    """An address could not be bound or reached, or a connection was lost."""


class SystemRefusedError(ChronikError, OSError):
    """The operating system could not provide a thread or socket, or a file or directory cannot be used."""


class DecodeError(ChronikError):
    """A response or a record batch is malformed."""


class KafkaError(ChronikError):
    """A broker responded with a Kafka error code.

    Attributes:
        code: The error code in the Kafka protocol, for example 6 for NOT_LEADER_OR_FOLLOWER.
    """

    def __init__(self, message: str, code: int = -1) -> None:
        """Creates the error from its message and Kafka error code."""
        super().__init__(message)
        self.code = code


class HistoryError(ChronikError, AssertionError):
    """A recorded history violates a consistency guarantee. The message names the rule and the events involved.

    Attributes:
        verdict: The checker's full result, or None if a client of the workload detected the violation itself.
    """

    def __init__(self, message: str, verdict: Verdict | None = None) -> None:
        """Creates the error from its message and the checker's result."""
        super().__init__(message)
        self.verdict = verdict


class FalsePassError(ChronikError, AssertionError):
    """A call has checked nothing or has had no effect, so the test could pass for the wrong reason.

    The message names the cause and the remedy. In a predicate of ``wait_for``, this error counts as a false result.
    """


class ForkError(ChronikError, RuntimeError):
    """A cluster was used in the child of a ``fork()``, where its threads do not exist."""


class InternalError(ChronikError, RuntimeError):
    """An internal invariant was violated. This is a bug in chronik; please report it."""


class ChronikWarning(UserWarning):
    """An option or call was accepted but may not do what is intended, such as a Kafka setting that has no effect.

    If chronik only suspects that a test passes for the wrong reason, the message begins with ``possible false
    pass``, and names the cause and the remedy. To fail such tests, add
    ``error:possible false pass:chronik.ChronikWarning`` to pytest's ``filterwarnings``.
    """
