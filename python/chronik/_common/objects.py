"""Converts dataclasses, pydantic models and other objects of an application to dicts, lists and scalars."""

from __future__ import annotations

import contextlib
import dataclasses
import sys
from collections.abc import Mapping
from datetime import date, time
from enum import Enum
from typing import Any


def for_json(value: Any) -> Any:
    """Returns what ``json`` can encode, if possible. A UUID, a decimal, a date or a time becomes a string."""
    if _is_instance(value, "pydantic.main", "BaseModel") and hasattr(value, "model_dump"):
        # The model's own serializers apply. Aliases are used because its validation expects them.
        return value.model_dump(mode="json", by_alias=True)
    value = _expand(value)
    if isinstance(value, Mapping):
        return {for_json(name): for_json(member) for name, member in value.items()}
    if isinstance(value, list | tuple):
        return [for_json(item) for item in value]
    if isinstance(value, Enum):
        return for_json(value.value)
    if isinstance(value, date | time):
        return value.isoformat()
    return str(value) if _is_uuid_or_decimal(value) else value


def for_schema(value: Any, *, is_in_model: bool = False) -> Any:
    """Returns what the encoders of schemas accept, if possible. Their logical types need UUIDs and dates unchanged."""
    if _is_instance(value, "pydantic.main", "BaseModel") and hasattr(value, "model_dump"):
        return for_schema(value.model_dump(by_alias=True), is_in_model=True)
    value = _expand(value)
    if isinstance(value, Mapping):
        return {
            _key_for_schema(name, is_in_model=is_in_model): for_schema(member, is_in_model=is_in_model)
            for name, member in value.items()
        }
    if isinstance(value, list | tuple):
        return [for_schema(item, is_in_model=is_in_model) for item in value]
    is_supported = isinstance(value, str | int | float | bytes | date | time | Enum | None) or _is_uuid_or_decimal(
        value
    )
    if is_in_model and not is_supported:
        # For example a URL, a path or a set.
        with contextlib.suppress(ValueError):
            return sys.modules["pydantic_core"].to_jsonable_python(value)
    return value


def _key_for_schema(key: object, *, is_in_model: bool) -> object:
    """A pydantic model writes its integer keys as text, and restores them when it reads."""
    is_number = isinstance(key, int) and not isinstance(key, bool | Enum)
    return str(key) if _is_uuid_or_decimal(key) or (is_in_model and is_number) else key


def _expand(value: Any) -> Any:
    """Returns the fields of a dataclass or of a pydantic 1 model as a dict, and any other value unchanged."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if _is_instance(value, "pydantic.main", "BaseModel") or _is_instance(value, "pydantic.v1.main", "BaseModel"):
        return value.dict(by_alias=True)
    return value


def _is_uuid_or_decimal(value: object) -> bool:
    return _is_instance(value, "uuid", "UUID") or _is_instance(value, "decimal", "Decimal")


def _is_instance(value: object, module: str, name: str) -> bool:
    """Tests for a class without importing its module, which must be loaded already if an instance exists."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))
