"""Converts dataclasses, pydantic models and other objects of an application to dicts, lists and scalars."""

import contextlib
import dataclasses
import sys
from collections.abc import Mapping
from datetime import date, time
from enum import Enum
from typing import Any

from .named import Named, with_name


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
        return for_schema(_with_class_names(value, value.model_dump(by_alias=True)), is_in_model=True)
    if (fields := _expand(value)) is not value:
        value = with_name(type(value).__name__, fields)
    if isinstance(value, Mapping):
        members = {
            _key_for_schema(name, is_in_model=is_in_model): for_schema(member, is_in_model=is_in_model)
            for name, member in value.items()
        }
        return with_name(value.type_name, members) if isinstance(value, Named) else members
    if isinstance(value, list | tuple):
        return [for_schema(item, is_in_model=is_in_model) for item in value]
    is_supported = isinstance(value, str | int | float | bytes | date | time | Enum | None) or _is_uuid_or_decimal(
        value
    )
    # pydantic would write a secret as asterisks. It stays as it is, so that the encoder rejects it.
    if is_in_model and not is_supported and not hasattr(value, "get_secret_value"):
        # For example a URL, a path or a set.
        with contextlib.suppress(ValueError):
            return sys.modules["pydantic_core"].to_jsonable_python(value)
    return value


def _with_class_names(original: Any, dumped: Any) -> Any:
    """Gives the dicts in a model's dump the names of the classes that they were made from."""
    if isinstance(original, list | tuple) and isinstance(dumped, list | tuple) and len(original) == len(dumped):
        return list(map(_with_class_names, original, dumped, strict=True))
    if not isinstance(dumped, dict) or original is None:
        return dumped
    if _is_instance(original, "pydantic.main", "BaseModel"):
        if getattr(original, "__pydantic_root_model__", False):
            return _with_class_names(original.root, dumped)
        fields = type(original).model_fields.items()
        members = {field.serialization_alias or name: getattr(original, name, None) for name, field in fields}
    elif not isinstance(members := _expand(original), Mapping):
        return dumped
    named = {key: _with_class_names(members.get(key), member) for key, member in dumped.items()}
    if isinstance(original, Named):
        return with_name(original.type_name, named)
    return named if members is original else with_name(type(original).__name__, named)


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
