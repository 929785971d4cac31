"""The ``topics=`` option: topics that a cluster has when it starts and after every reset."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Final, NamedTuple, TypedDict

from .._common.suggestions import did_you_mean
from ..errors import InvalidTypeError, InvalidValueError, KafkaError, TopicExistsError
from . import options

PARTITIONS_MAX: Final = 100_000
REPLICATION_FACTOR_MAX: Final = 64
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
