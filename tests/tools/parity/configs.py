"""Requests about the configuration of one resource."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from kafka.protocol.admin import AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest

from .broker import Broker, code
from .normalize import normalize

TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32
SET, DELETE, APPEND, SUBTRACT = range(4)
# One of each kind that some setting takes or refuses.
VALUES = ("", "-3", "-2", "-1", "0", "1", "99", "1.5", "abc", "true", "9223372036854775807", "9223372036854775808")


def describe(broker: Broker, kind: int, name: str, keys: Sequence[str] | None = None, **fields: Any) -> Any:
    resource = {"resource_type": kind, "resource_name": name, "configuration_keys": keys}
    return broker.ask(DescribeConfigsRequest, resources=[resource], **fields).results[0]


def alter(broker: Broker, kind: int, name: str, *changes: tuple[str, int, str | None], trial: bool = False) -> str:
    """The error of an incremental change; a change is a key, an operation and a value."""
    configs = [{"name": key, "config_operation": operation, "value": value} for key, operation, value in changes]
    resource = {"resource_type": kind, "resource_name": name, "configs": configs}
    return code(broker.ask(IncrementalAlterConfigsRequest, resources=[resource], validate_only=trial).responses[0])


def replace(broker: Broker, kind: int, name: str, configs: dict[str, str | None], *, trial: bool = False) -> str:
    """The error of a change that forgets what it does not name."""
    resource = {"resource_type": kind, "resource_name": name}
    resource["configs"] = [{"name": key, "value": value} for key, value in configs.items()]
    return code(broker.ask(AlterConfigsRequest, resources=[resource], validate_only=trial).responses[0])


def tried(broker: Broker, kind: int, name: str, values: Mapping[str, Sequence[str]]) -> dict[str, Any]:
    """Which of these values each key takes, and what is said to the others; none of them is set."""
    errors = {
        key: {value: alter(broker, kind, name, (key, SET, value), trial=True) for value in of_key}
        for key, of_key in values.items()
    }
    rejections = {error for of_key in errors.values() for error in of_key.values() if error != "NONE"}
    taken = {key: [value for value in of_key if of_key[value] == "NONE"] for key, of_key in errors.items()}
    return {"taken": taken, "refused_with": sorted(rejections)}


def shown(broker: Broker, kind: int, name: str, *keys: str) -> Any:
    """What a resource tells of some of its keys, with all changes made."""
    broker.settle()
    return normalize(describe(broker, kind, name, keys or None)).get("configs", {})
