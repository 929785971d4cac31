"""``topics=`` and ``KAFKA_CREATE_TOPICS``: topics that a cluster has when it starts and after every reset."""

import itertools
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Final, NamedTuple, TypedDict

from .._common.suggestions import did_you_mean
from ..errors import InvalidTypeError, InvalidValueError, KafkaError, TopicExistsError
from . import options

PARTITIONS_MAX: Final = 100_000
REPLICATION_FACTOR_MAX: Final = 64
_TOPICS_VARIABLE: Final = "KAFKA_CREATE_TOPICS"
_SEPARATOR_VARIABLE: Final = "KAFKA_CREATE_TOPICS_SEPARATOR"
VARIABLES: Final[tuple[str, ...]] = (_TOPICS_VARIABLE, _SEPARATOR_VARIABLE)
_VARIABLE_ENTRY: Final = r"([\w.-]+)(?::(\d{1,9})(?::(\d{1,9})(?::([a-z,]*))?)?)?"
_CLEANUP_POLICIES: Final = ("compact", "delete")
_TOPIC_ALREADY_EXISTS: Final = 36
_EXAMPLE: Final = 'for example {"orders": 3} or ["orders"]'


class TopicOptions(TypedDict, total=False):
    """The options of one entry of ``topics=``. They are the arguments of :meth:`chronik.Cluster.create_topic`."""

    partitions: int
    replication_factor: int | None
    config: Mapping[str, options.ConfigValue]


Topics = Mapping[str, int | TopicOptions] | Iterable[str]


class InitialTopic(NamedTuple):
    """The validated arguments of one ``create_topic`` call."""

    name: str
    partitions: int
    replication_factor: int | None
    config: dict[str, str]


def validate(topics: object) -> list[InitialTopic]:
    """Validates the value of ``topics=``."""
    if topics is None:
        return []
    if isinstance(topics, (str, bytes)) or not isinstance(topics, Iterable):
        raise InvalidTypeError(f"topics={topics!r} must be a dict or a list, {_EXAMPLE}")
    entries = topics.items() if isinstance(topics, Mapping) else ((name, 1) for name in topics)
    return [_validate_entry(options.text("a name in topics", name), value) for name, value in entries]


def _validate_entry(name: str, value: object) -> InitialTopic:
    argument = f"topics[{name!r}]"
    if not isinstance(value, Mapping):
        return InitialTopic(name, options.integer(argument, value, 1, PARTITIONS_MAX), None, {})
    known = list(TopicOptions.__annotations__)
    for key in value:
        if key not in known:
            remedy = did_you_mean(str(key), known) or '; topic settings belong under the key "config"'
            raise InvalidValueError(f"{argument} has the unknown key {key!r}{remedy}")
    partitions = options.integer(f"{argument}['partitions']", value.get("partitions", 1), 1, PARTITIONS_MAX)
    factor = value.get("replication_factor")
    if factor is not None:
        factor = options.integer(f"{argument}['replication_factor']", factor, 1, REPLICATION_FACTOR_MAX)
    return InitialTopic(name, partitions, factor, options.config(f"{argument}['config']", value.get("config")))


def take_from_variables(config: dict[str, str], nodes: int) -> list[InitialTopic]:
    """Removes the variables with which the wurstmeister/kafka image creates topics, and returns these topics."""
    text = config.pop(_TOPICS_VARIABLE, "").strip().strip("\"'")
    # The image uses the separator as the shell's IFS, so each of its characters separates. Compose files spell a line
    # break as `$$'\n'`.
    separators = config.pop(_SEPARATOR_VARIABLE, ",").replace("\\n", "\n")
    entries = re.split(f"[{re.escape(separators)}]", text) if separators else [text]
    entries = [entry.strip() for entry in entries if entry.strip()]
    for previous, entry in itertools.pairwise(entries):
        if entry in _CLEANUP_POLICIES and previous.rpartition(":")[2] in _CLEANUP_POLICIES and ":" in previous:
            raise InvalidValueError(
                f"{_TOPICS_VARIABLE} would create a topic named {entry!r}, because a separator follows {previous!r}; "
                f"for two cleanup policies, write '{previous},{entry}', set {_SEPARATOR_VARIABLE} to ';' and put ';' "
                f"between topics, or write '{entry}:1:1' for a topic"
            )
    return [_parse_variable_entry(entry, nodes) for entry in entries]


def _parse_variable_entry(entry: str, nodes: int) -> InitialTopic:
    if not (parts := re.fullmatch(_VARIABLE_ENTRY, entry)):
        raise InvalidValueError(
            f"{_TOPICS_VARIABLE} has the invalid entry {entry!r}; expected NAME:PARTITIONS:REPLICAS[:CLEANUP_POLICY], "
            f"with commas or {_SEPARATOR_VARIABLE} between entries"
        )
    name, partitions, replicas, policy = parts.groups()
    argument = f"{_TOPICS_VARIABLE}: the {{}} of {name!r}"
    count = options.integer(argument.format("partitions"), int(partitions or 1), 1, PARTITIONS_MAX)
    factor = None
    if replicas:
        # A compose file with three brokers is often replaced with a cluster of one node.
        factor = options.integer(argument.format("replicas"), min(int(replicas), nodes), 1, REPLICATION_FACTOR_MAX)
    return InitialTopic(name, count, factor, {"cleanup.policy": policy} if policy else {})


def create(topics: Iterable[InitialTopic], create_topic: Callable[..., object]) -> None:
    """Creates the topics. A topic that already exists in the data directory or the snapshot is left unchanged."""
    for topic in topics:
        try:
            create_topic(*topic)
        except TopicExistsError:
            continue
        except KafkaError as error:
            if error.code != _TOPIC_ALREADY_EXISTS:
                raise
