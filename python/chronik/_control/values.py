"""Converts the arguments of a call from JSON, and its result to JSON."""

import base64
import dataclasses
import inspect
import reprlib
from collections.abc import Callable, Mapping
from typing import Any, Final

from .._cluster import options
from .._cluster.serialization import all_to_bytes, to_headers, to_list
from .._common.suggestions import did_you_mean
from .._formats import record_json
from .._formats.times import parse_timestamp
from .._schemas.decoded import decode_record
from .._schemas.decoding import Decoder
from .._schemas.encoding import FromJson
from .._schemas.registry import Registry
from ..acl import Acl
from ..errors import InvalidTypeError, InvalidValueError
from ..node import Node
from ..record import Record
from .handles import Handles
from .routes import Route

BASE64_SUFFIX: Final = "_base64"
BINARY_ARGUMENTS: Final = ("key", "value", "values")
"""The arguments that can be given in Base64, under their name with ``BASE64_SUFFIX``."""
# The fields of a record in a result that `produce_many` accepts, but does not copy.
_IGNORED_FIELDS: Final = "topic partition offset timestamp key_decoded key_error value_decoded value_error"


def to_arguments(route: Route, given: Mapping[str, Any], handles: Handles) -> dict[str, Any]:
    """Returns the keyword arguments for a route. The method itself validates what is not specific to JSON."""
    parameters = route.parameters()
    named = {name: parameter for name, parameter in parameters.items() if parameter.kind != parameter.VAR_KEYWORD}
    arguments = dict(given)
    for name in named.keys() & BINARY_ARGUMENTS:
        _decode_base64(arguments, name)
        if name in arguments and arguments.get("key_schema" if name == "key" else "schema") is None:
            arguments[name] = _keep_numbers(name, arguments[name])
        elif name in arguments and named.keys() & {"value", "values"}:
            arguments[name] = _mark_as_json(name, arguments[name])
    if "values" in named and "records" in arguments:
        if "values" in arguments:
            raise InvalidValueError("values and records exclude each other; pass only one of them")
        arguments["values"] = [_to_record(entry, given) for entry in to_list("records", arguments.pop("records"))]
    if len(named) == len(parameters):
        _reject_unknown(route.name, arguments, list(named))
    for name, parameter in named.items():
        if name in arguments:
            arguments[name] = _convert(parameter, arguments[name], handles)
        elif parameter.default is parameter.empty:
            raise InvalidTypeError(f"{route.name} needs the argument {name!r}; its arguments are {', '.join(named)}")
    return arguments


def _keep_numbers(name: str, data: object) -> object:
    """Serializes the JSON of a key or value here, because ``produce`` would round its numbers."""
    if name == "values":
        return [_keep_numbers("value", item) for item in data] if isinstance(data, list) else data
    return record_json.as_exact_bytes(data) if isinstance(data, dict | list | float) else data


def _mark_as_json(name: str, data: object) -> object:
    """Lets the schema of a key or value take Base64 text for bytes."""
    if name == "values":
        return [_mark_as_json("value", item) for item in data] if isinstance(data, list) else data
    return None if data is None else FromJson(data)


def _reject_unknown(owner: str, given: Mapping[str, Any], known: list[str]) -> None:
    for name in given:
        if name not in known:
            expected = f"; expected one of {', '.join(known)}" if known else "; it takes none"
            raise InvalidTypeError(f"{owner} has no argument {name!r}{did_you_mean(name, known) or expected}")


def _convert(parameter: inspect.Parameter, value: Any, handles: Handles) -> object:
    name = parameter.name
    if isinstance(parameter.default, bool):
        # Some methods take any true value, which the text "false" is.
        return options.flag(name, value)
    if name == "timeout":
        return options.duration(name, value, 0, options.TIMEOUT_SECONDS_MAX)
    if name == "timestamp" and isinstance(value, str):
        return parse_timestamp(value)
    if name == "snapshot":
        return handles.get(value)
    if name == "where" and value is not None:
        return _to_predicate(value)
    if name == "offsets":
        return _to_offsets(value)
    if name == "acls" and isinstance(value, list):
        return [_to_acl(entry) for entry in value]
    if name == "headers" and isinstance(value, list):
        return [_to_header(entry) for entry in value]
    return value


def _to_predicate(fields: object) -> Callable[[Record], bool]:
    """JSON cannot represent a function, so a request gives the key or the value that a record must have."""
    if not (isinstance(fields, dict) and fields):
        raise InvalidTypeError(
            f'where={reprlib.repr(fields)} is invalid; expected an object such as {{"key": "alice"}}'
        )
    for name in ("key", "value"):
        _decode_base64(fields, name)
    _reject_unknown("where", fields, ["key", "value"])
    expected = {name: all_to_bytes(name, [_keep_numbers(name, data)])[0] for name, data in fields.items()}
    return lambda record: all(getattr(record, name) == data for name, data in expected.items())


def _to_offsets(topics: Any) -> dict[tuple[str, int], int]:
    """Accepts offsets in the form that results have."""
    try:
        return {(topic, int(number)): offset for topic, each in topics.items() for number, offset in each.items()}
    except AttributeError, ValueError:
        example = '{"orders": {"0": 2}}'
        raise InvalidTypeError(f"offsets={reprlib.repr(topics)} is invalid; expected one such as {example}") from None


def _decode_base64(fields: dict[str, Any], name: str) -> None:
    """Replaces the Base64 form of a field, if it is present, with the bytes under ``name``."""
    encoded_name = name + BASE64_SUFFIX
    if encoded_name not in fields:
        return
    if name in fields:
        raise InvalidValueError(f"{name} and {encoded_name} exclude each other; pass only one of them")
    encoded = fields.pop(encoded_name)
    try:
        if name == "values":
            fields[name] = [base64.b64decode(item, validate=True) for item in encoded]
        else:
            fields[name] = base64.b64decode(encoded, validate=True)
    except TypeError, ValueError:
        raise InvalidValueError(f"{encoded_name}={reprlib.repr(encoded)} is not Base64; use {name} for text") from None


def _to_header(entry: object) -> object:
    """Accepts a header in the form that results have, in addition to the pairs that ``produce`` takes."""
    if not isinstance(entry, dict):
        return entry
    _decode_base64(entry, "value")
    _reject_unknown("a header", entry, ["name", "value"])
    return entry.get("name"), entry.get("value")


def _to_record(entry: object, arguments: Mapping[str, Any]) -> Record:
    """Converts a record in the form that results have. ``arguments`` are those of the call, with its schemas."""
    if not isinstance(entry, dict):
        example = '{"key": "alice", "value": "paid"}'
        raise InvalidTypeError(f"records contains {reprlib.repr(entry)}; expected objects such as {example}")
    parts: dict[str, Any] = {}
    for name, schema in (("key", "key_schema"), ("value", "schema")):
        _decode_base64(entry, name)
        parts[name] = (_keep_numbers if arguments.get(schema) is None else _mark_as_json)(name, entry.get(name))
    _reject_unknown("a record", entry, ["key", "value", "headers", *_IGNORED_FIELDS.split()])
    headers = entry.get("headers")
    pairs = to_headers([_to_header(header) for header in headers] if isinstance(headers, list) else headers)
    return Record(offset=-1, timestamp_ms=-1, headers=tuple(pairs), **parts)


def _to_acl(entry: object) -> Acl:
    if not (isinstance(entry, dict) and entry.keys() >= {"user", "operation"}):
        example = '{"user": "alice", "operation": "read", "topic": "orders"}'
        raise InvalidTypeError(f"acls contains {reprlib.repr(entry)}; expected objects such as {example}")
    _reject_unknown("an ACL", entry, [field.name for field in dataclasses.fields(Acl)])
    for name, value in entry.items():
        (options.flag if name in ("cluster", "deny") else options.text)(name, value)
    return Acl(**entry)


class ResultEncoder:
    """Converts the result of one call."""

    def __init__(self, registry: Registry | None) -> None:
        """Records that have a schema in ``registry`` are also decoded."""
        self._registry = registry
        self._decoders: dict[str, Decoder] = {}

    def encode(self, value: Any) -> object:
        """Returns a value that JSON can represent."""
        if isinstance(value, str | int | float | None):
            return value
        if isinstance(value, Node):
            return value.id
        if isinstance(value, Record):
            return self._encode_record(value)
        if isinstance(value, tuple) and hasattr(value, "_asdict"):
            return self.encode(value._asdict())
        if isinstance(value, list):
            return [self.encode(item) for item in value]
        if isinstance(value, dict):
            return self._encode_dict(value)
        # Only the settings of Python clients contain such objects.
        raise InvalidValueError(f'the result contains a Python {type(value).__name__}; pass "client": "java"')

    def _encode_dict(self, items: dict[Any, Any]) -> dict[Any, Any]:
        encoded: dict[Any, Any] = {}
        for key, item in items.items():
            if isinstance(key, tuple):
                topic, partition = key
                encoded.setdefault(topic, {})[partition] = self.encode(item)
            else:
                encoded[key] = self.encode(item)
        return encoded

    def _encode_record(self, record: Record) -> dict[str, object]:
        fields = record_json.to_json(record.topic, record.partition, -1, record)
        del fields["served_by"]
        if self._registry is None:
            return fields
        decoder = self._decoders.setdefault(record.topic, Decoder(self._registry, record.topic))
        return fields | decode_record(decoder, record, requires_schema=False).json_fields()
