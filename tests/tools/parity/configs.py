"""Helpers that describe and alter the configuration of a single resource."""

from collections.abc import Mapping, Sequence
from typing import Any

from kafka.protocol.admin import AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest

from .broker import Broker, error_name
from .normalize import normalize

TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32
SET, DELETE, APPEND, SUBTRACT = range(4)
# Values of every type and at the common boundaries, so that each setting accepts some and rejects others.
SAMPLE_VALUES = (
    "",
    "-3",
    "-2",
    "-1",
    "0",
    "1",
    "99",
    "1.5",
    "abc",
    "true",
    "9223372036854775807",
    "9223372036854775808",
)


def describe(broker: Broker, resource_type: int, name: str, keys: Sequence[str] | None = None, **fields: Any) -> Any:
    resource = {"resource_type": resource_type, "resource_name": name, "configuration_keys": keys}
    return broker.ask(DescribeConfigsRequest, resources=[resource], **fields).results[0]


def alter(
    broker: Broker, resource_type: int, name: str, *changes: tuple[str, int, str | None], validate_only: bool = False
) -> str:
    """Sends IncrementalAlterConfigs and returns the error name. Each change is a (key, operation, value) tuple."""
    configs = [{"name": key, "config_operation": operation, "value": value} for key, operation, value in changes]
    resource = {"resource_type": resource_type, "resource_name": name, "configs": configs}
    return error_name(
        broker.ask(IncrementalAlterConfigsRequest, resources=[resource], validate_only=validate_only).responses[0]
    )


def replace(
    broker: Broker, resource_type: int, name: str, configs: dict[str, str | None], *, validate_only: bool = False
) -> str:
    """Sends AlterConfigs, which resets every key that it omits, and returns the error name."""
    resource = {"resource_type": resource_type, "resource_name": name}
    resource["configs"] = [{"name": key, "value": value} for key, value in configs.items()]
    return error_name(broker.ask(AlterConfigsRequest, resources=[resource], validate_only=validate_only).responses[0])


def probe_values(broker: Broker, resource_type: int, name: str, values: Mapping[str, Sequence[str]]) -> dict[str, Any]:
    """Returns the values that each key accepts and the errors for the other values. The changes are only validated."""
    errors = {
        key: {value: alter(broker, resource_type, name, (key, SET, value), validate_only=True) for value in candidates}
        for key, candidates in values.items()
    }
    rejections = {error for candidates in errors.values() for error in candidates.values() if error != "NONE"}
    accepted = {
        key: [value for value in candidates if candidates[value] == "NONE"] for key, candidates in errors.items()
    }
    return {"taken": accepted, "refused_with": sorted(rejections)}


def read_configs(broker: Broker, resource_type: int, name: str, *keys: str) -> Any:
    """Waits for earlier changes to take effect, then describes these keys of a resource, or all of its keys."""
    broker.wait_for_metadata()
    return normalize(describe(broker, resource_type, name, keys or None)).get("configs", {})
