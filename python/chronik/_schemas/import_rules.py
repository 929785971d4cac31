"""What chronik's registry requires of names, metadata and settings, so that an import can tell before it writes.

Each function returns the problem as the rest of a sentence, or None.
"""

import reprlib
import unicodedata
from collections.abc import Callable, Mapping
from typing import Any, Final

from .._common.suggestions import did_you_mean
from . import limits
from .export_file import ALL_CONTEXTS, LEVEL_FIELD, Version, context_of
from .registry import LEVELS


def _is_texts(value: object) -> bool:
    return isinstance(value, list) and all(isinstance(item, str) for item in value)


def _is_object_of(value: object, is_valid: Callable[[Any], bool]) -> bool:
    return isinstance(value, dict) and all(map(is_valid, value.values()))


def _is_metadata(value: object) -> bool:
    return (
        isinstance(value, dict)
        and (value.get("tags") is None or _is_object_of(value["tags"], _is_texts))
        and (value.get("properties") is None or _is_object_of(value["properties"], lambda it: isinstance(it, str)))
        and (value.get("sensitive") is None or _is_texts(value["sensitive"]))
    )


_METADATA: Final = 'an object with "tags" (arrays of strings), "properties" (strings) and "sensitive" (an array)'
_CONFIG: Final[dict[str, tuple[str, Callable[[Any], bool]]]] = {
    **dict.fromkeys((LEVEL_FIELD, "compatibility"), ("a compatibility level", lambda it: str(it).upper() in LEVELS)),
    **dict.fromkeys(("alias", "compatibilityGroup"), ("a string", lambda it: isinstance(it, str))),
    **dict.fromkeys(("normalize", "validateNewSchemas"), ("true or false", lambda it: isinstance(it, bool))),
    **dict.fromkeys(("defaultMetadata", "overrideMetadata"), (_METADATA, _is_metadata)),
    **dict.fromkeys(("defaultRuleSet", "overrideRuleSet"), ("an object", lambda it: isinstance(it, dict))),
}


def check_name(scope: str) -> str | None:
    """Checks the name of a subject or a context."""
    name = scope.removeprefix(context_of(scope))
    if any(unicodedata.category(character) in ("Cc", "Cs") for character in scope):
        return "has a control character or a lone surrogate in its name"
    if len(scope.encode()) > limits.NAME_BYTES_MAX:
        return f"has a name of more than {limits.NAME_BYTES_MAX:,} bytes"
    if (
        name in ("__GLOBAL", "__EMPTY")
        or name.startswith((":.", ":*:"))
        or (name and context_of(scope) == ALL_CONTEXTS)
    ):
        return "has a reserved name"
    return None


def check_version(version: Version) -> str | None:
    """Checks everything but the schema's text."""
    if not _is_metadata(metadata := version.definition.get("metadata", {})):
        return f"has the metadata {reprlib.repr(metadata)}; expected {_METADATA}"
    for reference in version.definition.get("references", ()):
        if len(reference["name"].encode(errors="replace")) > limits.NAME_BYTES_MAX:
            return f"has a reference with a name of more than {limits.NAME_BYTES_MAX:,} bytes"
    return check_name(version.subject)


def check_settings(scope: str, config: Mapping[str, Any]) -> str | None:
    """Checks a scope and its configuration. The registry ignores unknown settings, unless there are no others."""
    for name, (expected, is_valid) in _CONFIG.items():
        if name in config and not is_valid(config[name]):
            return f"has the {name} {reprlib.repr(config[name])}; expected {expected}"
    if config and config.keys().isdisjoint(_CONFIG):
        name = min(config)
        return f"has only unknown settings, such as {reprlib.repr(name)}{did_you_mean(name, list(_CONFIG))}"
    return check_name(scope)
