"""Topic configuration: every key, the values that it accepts, and how it is altered."""

from typing import Any

from ..broker import Broker, error_name
from ..configs import (
    APPEND,
    DELETE,
    SAMPLE_VALUES,
    SET,
    SUBTRACT,
    TOPIC,
    alter,
    describe,
    probe_values,
    read_configs,
    replace,
)
from ..normalize import normalize

VALUES_BY_KEY = {
    "cleanup.policy": ("delete", "compact", "compact,delete", "delete,delete", "compact,", "Compact", "none", ""),
    "compression.type": ("gzip", "GZIP", "producer", "uncompressed", "none", "brotli"),
    "message.timestamp.type": ("CreateTime", "LogAppendTime", "createtime", "NoTimestampType"),
    "compression.gzip.level": ("-1", "0", "1", "9", "10"),
    "compression.lz4.level": ("0", "1", "17", "18"),
    "compression.zstd.level": ("-131072", "-131073", "0", "22", "23"),
    "min.cleanable.dirty.ratio": ("0", "0.5", "1", "1.01", "-0.1", "NaN"),
    "leader.replication.throttled.replicas": ("*", "0:1,1:1", "0", "none", "*,0:1"),
    "segment.bytes": ("13", "14", "1048575", "1048576", "2147483647", "2147483648"),
    "retention.ms": (" 5 ", "+5", "1_000", "0x10", "1e3"),
}


def keys(broker: Broker) -> Any:
    """The value, type, source and synonyms of every key."""
    return normalize(describe(broker, TOPIC, broker.create_topic(), include_synonyms=True))["configs"]


def values(broker: Broker) -> Any:
    """Tries the same sample values for every key."""
    topic = broker.create_topic()
    return probe_values(broker, TOPIC, topic, dict.fromkeys(sorted(read_configs(broker, TOPIC, topic)), SAMPLE_VALUES))


def values_of_some_keys(broker: Broker) -> Any:
    return probe_values(broker, TOPIC, broker.create_topic(), VALUES_BY_KEY)


def keys_that_fit_together(broker: Broker) -> Any:
    """Conflicting, unsupported and unknown settings, both at topic creation and as a later change."""
    pairs = {
        "compaction_lags": {"min.compaction.lag.ms": "9", "max.compaction.lag.ms": "5"},
        "local_retention_above": {"retention.ms": "5", "local.retention.ms": "9"},
        "remote_and_compacted": {"remote.storage.enable": "true", "cleanup.policy": "compact"},
        "remote": {"remote.storage.enable": "true"},
        "insync_above_replicas": {"min.insync.replicas": "5"},
        "unclean": {"unclean.leader.election.enable": "true"},
        "unknown": {"no.such.key": "1"},
        "of_the_broker": {"log.retention.ms": "5"},
    }
    return {
        name: {
            "at_creation": error_name(broker.try_create_topic(broker.unique_name(), configs)),
            "later": alter(
                broker, TOPIC, broker.create_topic(), *((key, SET, value) for key, value in configs.items())
            ),
        }
        for name, configs in pairs.items()
    }


def operations(broker: Broker) -> Any:
    """Applies a sequence of IncrementalAlterConfigs operations to one topic, then reads the resulting values."""
    topic = broker.create_topic({"cleanup.policy": "compact"})
    changes = {
        "append": ("cleanup.policy", APPEND, "delete"),
        "append_again": ("cleanup.policy", APPEND, "delete"),
        "subtract": ("cleanup.policy", SUBTRACT, "compact"),
        "subtract_what_is_not_there": ("cleanup.policy", SUBTRACT, "compact"),
        "append_to_a_number": ("retention.ms", APPEND, "5"),
        "subtract_from_a_number": ("retention.ms", SUBTRACT, "5"),
        "set": ("retention.ms", SET, "5"),
        "set_null": ("retention.ms", SET, None),
        "delete_with_a_value": ("retention.ms", DELETE, "7"),
        "delete_again": ("retention.ms", DELETE, None),
        "delete_unknown": ("no.such.key", DELETE, None),
        "set_unknown": ("no.such.key", SET, "1"),
        "set_without_a_name": ("", SET, "1"),
        "operation_4": ("retention.ms", 4, "5"),
    }
    return {name: alter(broker, TOPIC, topic, change) for name, change in changes.items()} | {
        "key_twice": alter(broker, TOPIC, topic, ("retention.ms", SET, "1"), ("retention.ms", SET, "2")),
        "one_good_one_bad": alter(broker, TOPIC, topic, ("retention.ms", SET, "1"), ("segment.ms", SET, "x")),
        "nothing": alter(broker, TOPIC, topic),
        "left": read_configs(broker, TOPIC, topic, "cleanup.policy", "retention.ms", "segment.ms"),
    }


def replacement(broker: Broker) -> Any:
    """The legacy AlterConfigs request, which resets every key that it omits."""
    topic = broker.create_topic({"cleanup.policy": "compact", "segment.ms": "9000"})
    return {
        "trial": replace(broker, TOPIC, topic, {"retention.ms": "5"}, validate_only=True),
        "before": read_configs(broker, TOPIC, topic, "cleanup.policy", "retention.ms"),
        "bad": replace(broker, TOPIC, topic, {"retention.ms": "x"}),
        "null": replace(broker, TOPIC, topic, {"retention.ms": None}),
        "unknown": replace(broker, TOPIC, topic, {"no.such.key": "1"}),
        "good": replace(broker, TOPIC, topic, {"retention.ms": "5"}),
        "after": read_configs(broker, TOPIC, topic, "cleanup.policy", "retention.ms", "segment.ms"),
    }


def topics_that_are_none(broker: Broker) -> Any:
    """Configuration requests for unknown topics and invalid topic names."""
    names = {"unknown": broker.unique_name(), "empty": "", "bad": "a b", "cluster_metadata": "__cluster_metadata"}
    return {
        name: {
            "described": normalize(describe(broker, TOPIC, topic, ["retention.ms"])),
            "changed": alter(broker, TOPIC, topic, ("retention.ms", SET, "5")),
            "replaced": replace(broker, TOPIC, topic, {"retention.ms": "5"}),
        }
        for name, topic in names.items()
    }


def description_of_some_keys(broker: Broker) -> Any:
    topic = broker.create_topic()
    cases = {"one": ["retention.ms"], "unknown": ["no.such.key"], "twice": ["retention.ms"] * 2}
    return {name: normalize(describe(broker, TOPIC, topic, names)) for name, names in cases.items()} | {
        "none": len(describe(broker, TOPIC, topic, []).configs) == len(describe(broker, TOPIC, topic).configs)
    }
