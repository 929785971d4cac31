"""Whole answers as JSON that is the same in every run."""

from __future__ import annotations

import re
from typing import Any

from kafka.protocol.api_message import ApiMessage

from .batches import headers
from .broker import Broker, code

# What `Broker.name` adds, and the ids that members and topics are given.
OWN_NAME = re.compile(r"-[0-9a-f]{6}-\d+")
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
SHORT_UUID = re.compile(r"[\w-]{22}")
TEXTS = {"documentation", "error_message", "status_detail", "throttle_time_ms"}
# Numbers and names that a broker may choose; only whether there is one can be compared.
GIVEN = {
    *("assignment_epoch", "group_epoch", "leader_epoch", "member_epoch"),
    *("cluster_id", "port", "producer_id", "session_id"),
}


def reply(broker: Broker, kind: type[ApiMessage], version: int | None = None, *left_out: str, **fields: Any) -> Any:
    """What a broker tells to a request."""
    try:
        return normalize(broker.ask(kind, version, **fields), *left_out)
    except ConnectionError:
        return "closed"


def normalize(part: Any, *left_out: str) -> Any:
    """An answer or a part of it without texts for people, and without the fields that say nothing.

    Lists of parts become dicts by the name of each, so that a difference has a name of its own. Success is only said
    where there is nothing else to say, and a part with nothing but an error is that error. No list is an empty one.
    """
    found = {}
    for name, field in part.fields.items():
        value = getattr(part, name)
        if name in TEXTS or name in left_out or not field.for_version_q(part.version):
            continue
        if name.endswith("error_code"):
            found[name] = code(value)
        elif field.is_struct():
            found |= {name: inner} if value is not None and (inner := normalize(value, *left_out)) else {}
        elif value == field.default or (value is None and field.is_array()):
            continue
        elif value is None:
            found[name] = None
        elif name == "records":
            found[name] = [f"{one['count']} from {one['base_offset']}" for one in headers(value)]
        elif field.is_struct_array():
            found[name] = _by_name(value, left_out)
        else:
            found[name] = _steady(name, sorted(value) if isinstance(value, set) else field.to_json(value))
    if list(found) == ["error_code"]:
        return found["error_code"]
    return {name: value for name, value in found.items() if not (name.endswith("error_code") and value == "NONE")}


def _by_name(parts: list[Any], left_out: tuple[str, ...]) -> Any:
    named = {}
    for part in parts:
        names = (name for name, field in part.fields.items() if name not in TEXTS and _is_name(field, part.version))
        if (key := next(names, None)) is None:
            break
        named[_steady(key, str(getattr(part, key)))] = {
            name: value for name, value in _fields(part, left_out) if name != key
        }
    return dict(sorted(named.items())) if len(named) == len(parts) else [normalize(part, *left_out) for part in parts]


def _is_name(field: Any, version: int) -> bool:
    return field.name != "error_code" and field.for_version_q(version) and not field.is_struct_array()


def _fields(part: Any, left_out: tuple[str, ...]) -> list[tuple[str, Any]]:
    found = normalize(part, *left_out)
    if found == "NONE":
        return []
    return list(found.items()) if isinstance(found, dict) else [("error_code", found)]


def _steady(name: str, value: Any) -> Any:
    if name in GIVEN and value not in (-2, -1, ""):
        return "given"
    if name == "member_id" and SHORT_UUID.fullmatch(value):
        return "UUID"
    if isinstance(value, list):
        return [_steady(name, one) for one in value]
    return UUID.sub("UUID", OWN_NAME.sub("", value)) if isinstance(value, str) else value
