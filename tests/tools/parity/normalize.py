"""Converts responses to JSON values that are the same in every run, so that they can be recorded and compared."""

import re
from typing import Any

from kafka.protocol.api_message import ApiMessage

from .batches import batch_headers
from .broker import Broker, error_name

# Patterns for the suffix that `Broker.unique_name` adds, and for generated member ids and topic ids.
UNIQUE_SUFFIX = re.compile(r"-[0-9a-f]{6}-\d+")
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
SHORT_UUID = re.compile(r"[\w-]{22}")
IGNORED_FIELDS = {"documentation", "error_message", "status_detail", "throttle_time_ms"}
# The broker chooses these values freely, so only their presence is compared.
BROKER_CHOSEN_FIELDS = {"cluster_id", "leader_epoch", "port", "producer_id", "session_id"}


def ask_normalized(
    broker: Broker, kind: type[ApiMessage], version: int | None = None, *omitted: str, **fields: Any
) -> Any:
    """Sends a request and returns the normalized response, or "closed" if the broker closes the connection."""
    try:
        return normalize(broker.ask(kind, version, **fields), *omitted)
    except ConnectionError:
        return "closed"


def normalize(part: Any, *omitted: str) -> Any:
    """Converts a response or a nested structure to JSON, without `IGNORED_FIELDS`, `omitted` fields and default values.

    An array of structures becomes a dict keyed by the first identifying field of each, so that every difference has its
    own path. A structure with only an error code becomes the error name; otherwise a NONE error code is dropped. A null
    array is treated as empty.
    """
    result = {}
    for name, field in part.fields.items():
        value = getattr(part, name)
        if name in IGNORED_FIELDS or name in omitted or not field.for_version_q(part.version):
            continue
        if name.endswith("error_code"):
            result[name] = error_name(value)
        elif field.is_struct():
            result |= {name: inner} if value is not None and (inner := normalize(value, *omitted)) else {}
        elif value == field.default or (value is None and field.is_array()):
            continue
        elif value is None:
            result[name] = None
        elif name == "records":
            result[name] = [f"{header['count']} from {header['base_offset']}" for header in batch_headers(value)]
        elif field.is_struct_array():
            result[name] = _index_by_key(value, omitted)
        else:
            result[name] = _mask_varying(name, sorted(value) if isinstance(value, set) else field.to_json(value))
    if list(result) == ["error_code"]:
        return result["error_code"]
    return {name: value for name, value in result.items() if not (name.endswith("error_code") and value == "NONE")}


def _index_by_key(parts: list[Any], omitted: tuple[str, ...]) -> Any:
    """Returns the structures as a dict by their key field, or as a list if keys are missing or not unique."""
    by_key = {}
    for part in parts:
        key_fields = (
            name
            for name, field in part.fields.items()
            if name not in IGNORED_FIELDS and _can_be_key(field, part.version)
        )
        if (key := next(key_fields, None)) is None:
            break
        by_key[_mask_varying(key, str(getattr(part, key)))] = {
            name: value for name, value in _normalized_items(part, omitted) if name != key
        }
    return dict(sorted(by_key.items())) if len(by_key) == len(parts) else [normalize(part, *omitted) for part in parts]


def _can_be_key(field: Any, version: int) -> bool:
    return field.name != "error_code" and field.for_version_q(version) and not field.is_struct_array()


def _normalized_items(part: Any, omitted: tuple[str, ...]) -> list[tuple[str, Any]]:
    result = normalize(part, *omitted)
    if result == "NONE":
        return []
    return list(result.items()) if isinstance(result, dict) else [("error_code", result)]


def _mask_varying(name: str, value: Any) -> Any:
    """Replaces values that vary between runs or brokers with placeholders."""
    if name in BROKER_CHOSEN_FIELDS and value not in (-2, -1, ""):
        return "given"
    if name == "member_id" and SHORT_UUID.fullmatch(value):
        return "UUID"
    if isinstance(value, list):
        return [_mask_varying(name, item) for item in value]
    return UUID.sub("UUID", UNIQUE_SUFFIX.sub("", value)) if isinstance(value, str) else value
