"""Points and faults, and their text form: ``evict@Fetch:orders/0#3+slow@JoinGroup:billing#2``."""

import re
from typing import Final, NamedTuple
from urllib.parse import quote, unquote

from .._common.suggestions import did_you_mean
from ..errors import InvalidTypeError, InvalidValueError
from . import limits
from .catalogue import KINDS, KINDS_WITH_ERROR
from .roles import ERRORS, LEADER_APIS, Trait

type Name = str | int
"""A name, or for one that differs between runs its position in the order of first use, written ``$1``."""

ANY_PARTITION: Final = -1
"""Counts the records of all partitions of a topic, written ``*``."""

_NAME: Final = r"\$[1-9]\d{0,8}|(?:[\w.~-]|%[0-9A-Fa-f]{2})*"
_FAULT: Final = re.compile(
    rf"(?P<kind>\w+)(?:\.(?P<error>\w+))?@(?P<api>\w+):(?P<name>{_NAME})(?:/(?P<partition>\d{{1,9}}|\*))?"
    rf"(?:\[(?P<client>{_NAME})\])?#(?P<number>[1-9]\d{{0,17}})",
    re.ASCII,
)
_SHOWN_CHARACTERS_MAX: Final = 200


class Point(NamedTuple):
    """A moment in a test's progress.

    Attributes:
        api: The API of the request.
        name: The topic, the group or the transactional ID.
        partition: The partition or ``ANY_PARTITION``, if ``name`` is a topic.
        client: The only client ID that counts, or None for all.
        number: Counts from 1: records for Produce and Fetch, and requests otherwise.
    """

    api: str
    name: Name
    partition: int | None
    client: Name | None
    number: int

    def __str__(self) -> str:
        partition = "" if self.partition is None else "/*" if self.partition == ANY_PARTITION else f"/{self.partition}"
        client = "" if self.client is None else f"[{_format_name(self.client)}]"
        return f"{self.api}:{_format_name(self.name)}{partition}{client}#{self.number}"


class Fault(NamedTuple):
    """A kind of ``catalogue.KINDS`` at a point. Some kinds also name one of ``roles.ERRORS``."""

    kind: str
    point: Point
    named_error: str = ""

    @property
    def error(self) -> str:
        """The error that the fault causes, or ``""``."""
        return self.named_error or KINDS[self.kind].error

    @property
    def needs(self) -> Trait:
        """The traits that the request must have."""
        return KINDS[self.kind].needs | (ERRORS[self.named_error].needs if self.named_error else Trait.NONE)

    def __str__(self) -> str:
        return f"{self.kind}{self.named_error and '.'}{self.named_error}@{self.point}"


type Schedule = tuple[Fault, ...]


def format_token(schedule: Schedule) -> str:
    """Returns the token of a schedule."""
    return "+".join(map(str, schedule))


def parse_token(origin: str, token: object) -> Schedule:
    """Returns the schedule of a token. ``origin`` is the option as the user wrote it, for error messages."""
    if not isinstance(token, str):
        raise InvalidTypeError(f"{origin}: the token must be a str, not {type(token).__name__}")
    parts = token.strip().split("+", limits.FAULTS_PER_TOKEN_MAX)
    if len(parts) > limits.FAULTS_PER_TOKEN_MAX:
        raise InvalidValueError(f"{origin}: the token has more than {limits.FAULTS_PER_TOKEN_MAX} faults; remove some")
    schedule = tuple(_parse_fault(origin, part) for part in parts)
    if len(set(schedule)) < len(schedule):
        raise InvalidValueError(f"{origin}: the token has the same fault twice; remove one, or change its number")
    return schedule


def check_kind(origin: str, kind: str) -> None:
    """Raises InvalidValueError unless ``kind`` is in the catalogue."""
    if kind not in KINDS:
        remedy = did_you_mean(kind, KINDS) or f"; expected one of {', '.join(KINDS)}"
        raise InvalidValueError(f"{origin}: unknown fault {kind[:_SHOWN_CHARACTERS_MAX]!r}{remedy}")


def _parse_fault(origin: str, text: str) -> Fault:
    shown = repr(text[:_SHOWN_CHARACTERS_MAX])
    match = _FAULT.fullmatch(text)
    if match is None:
        raise InvalidValueError(
            f"{origin}: {shown} is not a fault; expected KIND@API:SUBJECT#NUMBER, such as 'evict@Fetch:orders/0#3', "
            "in single quotes on a command line"
        )
    kind, api = match["kind"], match["api"]
    check_kind(origin, kind)
    if api not in KINDS[kind].apis:
        raise InvalidValueError(
            f"{origin}: {kind} cannot fall at the API in {shown}; expected one of {', '.join(KINDS[kind].apis)}"
        )
    errors = [name for name, error in ERRORS.items() if api in error.versions] if kind in KINDS_WITH_ERROR else [None]
    if match["error"] not in errors:
        expected = ", ".join(kind if name is None else f"{kind}.{name}" for name in errors)
        raise InvalidValueError(f"{origin}: {shown} has the wrong error for {api}; expected {expected}")
    if (match["partition"] is not None) != (api in LEADER_APIS):
        subject = "TOPIC/PARTITION" if api in LEADER_APIS else "a name without a partition"
        raise InvalidValueError(f"{origin}: {shown} has the wrong subject for {api}; expected {subject}")
    partition = None if match["partition"] is None else int(match["partition"].replace("*", str(ANY_PARTITION)))
    client = None if match["client"] is None else _parse_name(match["client"])
    point = Point(api, _parse_name(match["name"]), partition, client, int(match["number"]))
    return Fault(kind, point, match["error"] or "")


def _format_name(name: Name) -> str:
    return f"${name}" if isinstance(name, int) else quote(name, safe="")


def _parse_name(text: str) -> Name:
    return int(text[1:]) if text.startswith("$") else unquote(text)
