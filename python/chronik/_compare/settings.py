"""Which settings are compared, and the form in which equal behaviour has equal values."""

import contextlib

from .inventory import Settings, TopicSettings

_NO_LIMIT = str(2**63 - 1)
# The topic settings that decide which records are accepted, kept and served. Each has the value that describes a broker
# without that setting, or None if every broker has it.
_TOPIC_SETTINGS = {
    "chronik.read.consistency": "linearizable",
    "chronik.schema.validation.content": "false",
    "cleanup.policy": None,
    "compression.type": None,
    "confluent.key.schema.validation": "false",
    "confluent.value.schema.validation": "false",
    "max.message.bytes": None,
    "message.timestamp.after.max.ms": _NO_LIMIT,
    "message.timestamp.before.max.ms": _NO_LIMIT,
    "message.timestamp.type": None,
    "min.insync.replicas": None,
    "remote.storage.enable": "false",
    "segment.ms": None,
    "unclean.leader.election.enable": "false",
}
# The settings that have an effect only if another setting contains a value.
_DEPENDENT_SETTINGS = {
    ("cleanup.policy", "delete"): ("retention.bytes", "retention.ms"),
    ("cleanup.policy", "compact"): (
        "delete.retention.ms",
        "max.compaction.lag.ms",
        "min.cleanable.dirty.ratio",
        "min.compaction.lag.ms",
    ),
    ("confluent.key.schema.validation", "true"): ("confluent.key.subject.name.strategy",),
    ("confluent.value.schema.validation", "true"): ("confluent.value.subject.name.strategy",),
}
# These only tune storage, and their defaults differ between brokers. They are compared if a topic sets them.
_TUNING_SETTINGS = frozenset(("index.interval.bytes", "segment.bytes"))
_TIMESTAMP_LIMITS = ("message.timestamp.after.max.ms", "message.timestamp.before.max.ms")
# The broker settings that decide how long data and positions are kept, and how new topics behave.
BROKER_SETTINGS = (
    "auto.create.topics.enable",
    "compression.type",
    "delete.topic.enable",
    "log.cleanup.policy",
    "log.message.timestamp.type",
    "log.retention.bytes",
    "log.retention.ms",
    "message.max.bytes",
    "min.insync.replicas",
    "num.partitions",
    "offsets.retention.minutes",
    "transaction.max.timeout.ms",
    "transactional.id.expiration.ms",
)
# In order of precedence, with the milliseconds of each unit.
_RETENTION_UNITS = {"log.retention.ms": 1, "log.retention.minutes": 60_000, "log.retention.hours": 3_600_000}


def names_to_compare(source: TopicSettings, target: TopicSettings) -> list[str]:
    """Returns the sorted names of the settings that have an effect on a topic in either cluster."""
    names = {*_TOPIC_SETTINGS, *(_TUNING_SETTINGS & (source.overridden | target.overridden))}
    for (name, value), dependents in _DEPENDENT_SETTINGS.items():
        if any(value in topic.values.get(name, "").lower() for topic in (source, target)):
            names.update(dependents)
    return sorted(names)


def topic_value(values: Settings, name: str) -> str | None:
    """Returns the effective value of a topic setting, or None if the broker did not report it."""
    value = values.get(name, _TOPIC_SETTINGS.get(name))
    # Before 4.0, Apache Kafka falls back to one limit for both directions. chronik only stores that setting.
    if name in _TIMESTAMP_LIMITS and value == _NO_LIMIT and "chronik.read.consistency" not in values:
        value = values.get("message.timestamp.difference.max.ms", value)
    return None if value is None else _normalize(name, value)


def broker_value(values: Settings, name: str) -> str | None:
    """Returns the effective value of a broker setting, or None if the broker did not report it."""
    if name == "log.retention.ms":
        for spelling, unit in _RETENTION_UNITS.items():
            with contextlib.suppress(KeyError, ValueError):
                return _normalize(name, str(int(values[spelling]) * unit))
    return _normalize(name, values[name]) if name in values else None


def _normalize(name: str, value: str) -> str:
    value = value.strip()
    if name.endswith("cleanup.policy"):
        return ",".join(sorted({policy.strip() for policy in value.split(",")}))
    if name.endswith(("retention.ms", "retention.bytes")) and value.startswith("-"):
        return "-1"
    if name.endswith(".ratio"):
        with contextlib.suppress(ValueError):
            return str(float(value))
    return value.lower() if value.lower() in ("true", "false") else value
