"""The configuration of brokers, groups, loggers and client metrics, and requests with unknown resource types."""

from typing import Any

from kafka.protocol.admin import ListConfigResourcesRequest
from kafka.protocol.metadata import MetadataRequest

from ..broker import Broker, error_name
from ..configs import (
    BROKER,
    CLIENT_METRICS,
    DELETE,
    GROUP,
    LOGGER,
    SET,
    TOPIC,
    alter,
    describe,
    probe_values,
    read_configs,
    replace,
)
from ..normalize import normalize

# Keys whose values depend on how each broker is started, so they are not compared.
DEPLOYMENT_KEYS = {
    *("offsets.topic.num.partitions", "transaction.state.log.num.partitions"),
    *("advertised.listeners", "broker.id", "controller.listener.names", "controller.quorum.voters", "listeners"),
    *("listener.security.protocol.map", "log.dir", "log.dirs", "node.id", "process.roles"),
    *("offsets.topic.replication.factor", "transaction.state.log.replication.factor", "transaction.state.log.min.isr"),
    *("share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr"),
}
# Scenarios change these keys while `broker_keys` runs concurrently, so it omits them.
CHANGED_KEY, TOPIC_DEFAULT_KEY = "log.cleaner.backoff.ms", "log.index.interval.bytes"


def broker_keys(broker: Broker) -> Any:
    configs = normalize(describe(broker, BROKER, _node_id(broker)))["configs"]
    return {
        key: configs[key] for key in sorted(configs) if key not in {CHANGED_KEY, TOPIC_DEFAULT_KEY, *DEPLOYMENT_KEYS}
    }


def broker_values(broker: Broker) -> Any:
    """The values that each dynamically updatable key accepts."""
    configs = describe(broker, BROKER, _node_id(broker)).configs
    keys = sorted(config.name for config in configs if not config.read_only and config.name not in DEPLOYMENT_KEYS)
    return probe_values(broker, BROKER, "", dict.fromkeys(keys, ("", "-1", "0", "1", "x")))


def broker_keys_that_only_count_at_the_start(broker: Broker) -> Any:
    """Changes to read-only broker keys."""
    keys = ("broker.rack", "num.partitions", "auto.create.topics.enable", "log.retention.check.interval.ms", "node.id")
    return {key: alter(broker, BROKER, _node_id(broker), (key, SET, "1"), validate_only=True) for key in keys}


def broker_changes(broker: Broker) -> Any:
    """A per-broker value overrides the cluster-wide default. Both are deleted again."""
    node, key = _node_id(broker), CHANGED_KEY
    steps = {
        "of_all": ("", SET, "16000"),
        "of_one": (node, SET, "17000"),
        "of_one_back": (node, DELETE, None),
        "of_all_back": ("", DELETE, None),
    }
    results = {}
    for name, (target, operation, value) in steps.items():
        results[name] = alter(broker, BROKER, target, (key, operation, value))
        results[name + "_shows"] = [read_configs(broker, BROKER, resource, key) for resource in (node, "")]
    return results


def defaults_of_topics(broker: Broker) -> Any:
    """A cluster-wide broker default applies to topics that do not override it."""
    topic, overriding = broker.create_topic(), broker.create_topic({"index.interval.bytes": "7000"})
    results = {"set": alter(broker, BROKER, "", (TOPIC_DEFAULT_KEY, SET, "5000"))}
    results |= {name: read_configs(broker, TOPIC, name, "index.interval.bytes") for name in (topic, overriding)}
    results["unset"] = alter(broker, BROKER, "", (TOPIC_DEFAULT_KEY, DELETE, None))
    return [*results.values(), read_configs(broker, TOPIC, topic, "index.interval.bytes")]


def brokers_that_are_none(broker: Broker) -> Any:
    """Broker resources whose names are not the id of any broker."""
    names = {"unknown": "99", "negative": "-1", "word": "abc", "number_too_large": "99999999999"}
    key = "log.cleaner.threads"
    return {
        name: {
            "described": normalize(describe(broker, BROKER, node, [key])),
            "changed": alter(broker, BROKER, node, (key, SET, "1"), validate_only=True),
            "replaced": replace(broker, BROKER, node, {key: "1"}, validate_only=True),
        }
        for name, node in names.items()
    }


def unknown_keys_of_brokers(broker: Broker) -> Any:
    """Unknown broker keys are accepted, because plugins define their own."""
    return {
        "of_all": alter(broker, BROKER, "", ("no.such.key", SET, "1"), validate_only=True),
        "of_one": alter(broker, BROKER, _node_id(broker), ("no.such.key", SET, "1"), validate_only=True),
        "deleted": alter(broker, BROKER, "", ("no.such.key", DELETE, None), validate_only=True),
    }


def group_keys(broker: Broker) -> Any:
    return normalize(describe(broker, GROUP, broker.unique_name(), include_synonyms=True))


def group_values(broker: Broker) -> Any:
    name = broker.unique_name()
    values = ("", "-1", "0", "1", "100", "5000", "45000", "60000", "x", "earliest", "true", "read_committed")
    return probe_values(broker, GROUP, name, dict.fromkeys(sorted(read_configs(broker, GROUP, name)), values))


def group_changes(broker: Broker) -> Any:
    name, key = broker.unique_name(), "consumer.session.timeout.ms"
    return {
        "set": alter(broker, GROUP, name, (key, SET, "50000")),
        "shown": read_configs(broker, GROUP, name, key),
        "unknown": alter(broker, GROUP, name, ("no.such.key", SET, "1")),
        "beats_slower_than_the_session": alter(broker, GROUP, name, ("consumer.heartbeat.interval.ms", SET, "70000")),
        "deleted": alter(broker, GROUP, name, (key, DELETE, None)),
        "without_a_name": alter(broker, GROUP, "", (key, SET, "50000")),
        "description_without_a_name": normalize(describe(broker, GROUP, "")),
    }


def client_metrics(broker: Broker) -> Any:
    name = broker.unique_name()
    return {
        "set": alter(broker, CLIENT_METRICS, name, ("interval.ms", SET, "5000"), ("metrics", SET, "*")),
        "shown": read_configs(broker, CLIENT_METRICS, name),
        "too_often": alter(broker, CLIENT_METRICS, name, ("interval.ms", SET, "1")),
        "bad_match": alter(broker, CLIENT_METRICS, name, ("match", SET, "no_such_thing=1")),
        "unknown_key": alter(broker, CLIENT_METRICS, name, ("no.such.key", SET, "1")),
        "without_a_name": alter(broker, CLIENT_METRICS, "", ("interval.ms", SET, "5000")),
        "deleted": alter(broker, CLIENT_METRICS, name, ("interval.ms", DELETE, None), ("metrics", DELETE, None)),
    }


def loggers(broker: Broker) -> Any:
    node = _node_id(broker)
    return {
        "some": len(describe(broker, LOGGER, node).configs) > 0,
        "level": alter(broker, LOGGER, node, ("root", SET, "WARN"), validate_only=True),
        "no_level": alter(broker, LOGGER, node, ("root", SET, "LOUD"), validate_only=True),
        "unknown": alter(broker, LOGGER, node, ("no.such.logger", SET, "WARN"), validate_only=True),
        "of_all": normalize(describe(broker, LOGGER, "")),
        "of_another": normalize(describe(broker, LOGGER, "99")),
    }


def kinds_that_are_none(broker: Broker) -> Any:
    """Unknown resource types."""
    return {
        kind: {
            "described": normalize(describe(broker, kind, "x")),
            "changed": alter(broker, kind, "x", ("a", SET, "1")),
        }
        for kind in (0, 1, 3, 64, -1)
    }


def lists_of_resources(broker: Broker) -> Any:
    """ListConfigResources. Only the resource types are compared, because the names depend on the other scenarios."""
    broker.create_topic()
    alter(broker, GROUP, broker.unique_name(), ("consumer.session.timeout.ms", SET, "50000"))
    alter(broker, CLIENT_METRICS, broker.unique_name(), ("interval.ms", SET, "5000"))
    broker.wait_for_metadata()
    kinds = {"topics": [TOPIC], "brokers": [BROKER], "loggers": [LOGGER], "groups": [GROUP], "unknown": [3], "all": []}
    results = {}
    for name, resource_types in kinds.items():
        response = broker.ask(ListConfigResourcesRequest, resource_types=resource_types)
        results[name] = [
            error_name(response),
            sorted({resource.resource_type for resource in response.config_resources}),
        ]
    return results


def _node_id(broker: Broker) -> str:
    return str(broker.ask(MetadataRequest, topics=[]).brokers[0].node_id)
