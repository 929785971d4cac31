"""How the commands report errors: the remedies that they suggest, and which errors are usage errors."""

from .._formats.records import InputOptionError
from .._kafka.exceptions import Hints, SettingsError, kafka_error_name
from ..errors import ChronikError

_NOT_AUTHORIZED = "grant the user an ACL for this operation, or authenticate as another user"
_HAS_MEMBERS = "stop the group's consumers first"
_REMEDIES = {
    "CLUSTER_AUTHORIZATION_FAILED": _NOT_AUTHORIZED,
    "GROUP_AUTHORIZATION_FAILED": _NOT_AUTHORIZED,
    "GROUP_ID_NOT_FOUND": "list the groups with `chronik groups`",
    "INVALID_CONFIG": "list the settings with `chronik configs --all`",
    "INVALID_REPLICATION_FACTOR": "lower --replication-factor",
    "MESSAGE_TOO_LARGE": "raise max.message.bytes of the topic with `chronik configs set`",
    "NON_EMPTY_GROUP": _HAS_MEMBERS,
    "SASL_AUTHENTICATION_FAILED": "check the credentials and sasl.mechanism",
    "SECURITY_DISABLED": "set authorizer.class.name on the brokers",
    "TOPIC_ALREADY_EXISTS": "choose another name, or use --if-not-exists",
    "TOPIC_AUTHORIZATION_FAILED": _NOT_AUTHORIZED,
    "UNKNOWN_MEMBER_ID": _HAS_MEMBERS,
    "UNSUPPORTED_SASL_MECHANISM": "set sasl.mechanism to one that the broker offers",
}
HINTS = Hints(
    servers_option="--bootstrap-server",
    record_unit="line",
    timed_out="check `chronik cluster describe`, or increase --timeout",
    unknown_topic="create it with `chronik topics create`",
    unreadable_batch="skip it with a later --from",
)


class UsageError(ChronikError):
    """The options are invalid. The exit status is 2."""


# The errors that end a command with exit status 2.
USAGE_ERRORS = (UsageError, InputOptionError, SettingsError)


def format_error(error: ChronikError) -> str:
    """Returns the error message, followed by a remedy if one is known for its Kafka error code."""
    remedy = _REMEDIES.get(kafka_error_name(error))
    return f"{error}; {remedy}" if remedy else str(error)
