"""Parses the options with which the pytest plugin and ``chronik run`` give a cluster to an existing test suite.

Each ``parse_*`` function takes ``origin``, the name of the option as the user wrote it, for its error messages.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final, Protocol

from .._common.counts import format_count
from .._common.suggestions import did_you_mean
from ..errors import InvalidTypeError, InvalidValueError

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

PORT_MAX: Final = 65_535
# The variables that give a process the cluster, unless it names others.
ADDRESS_VARIABLE: Final = "KAFKA_BOOTSTRAP_SERVERS"
REGISTRY_VARIABLE: Final = "SCHEMA_REGISTRY_URL"
_PLACEHOLDERS: Final = ("address", "bootstrap_servers", "host", "port", "schema_registry_url")
# Other braces, as in JSON or in a shell's ${NAME}, are literal text.
_PLACEHOLDER: Final = re.compile(r"(?<!\$)\{(\w+)\}")
_ALL_NODES: Final = "{bootstrap_servers}"


class Addresses(Protocol):
    """A cluster, as far as templates refer to it."""

    @property
    def bootstrap_servers(self) -> str:
        """The addresses of all nodes."""

    @property
    def schema_registry_url(self) -> str:
        """The URL of the Schema Registry."""


def parse_listen(origin: str, text: str, nodes: int | None = None) -> dict[str, Any]:
    """Returns the cluster options for a list of ``[HOST:]PORT`` entries, in which a port may be ``auto``.

    If ``nodes`` is given, a single port is that of the first node, and the other nodes use the following ports.
    """
    hosts, ports = set(), []
    for entry in text.split(","):
        host, _, port = entry.strip().rpartition(":")
        if "/" in host or not (port == "auto" or (port.isdecimal() and int(port) <= PORT_MAX)):
            raise InvalidValueError(
                f'{origin}: {entry.strip()!r} is not a port; use "auto", "9092", "localhost:9092", '
                'or "9092,9093,9094" for three nodes'
            )
        ports.append(0 if port == "auto" else int(port))
        hosts.add(host.strip("[]"))
    hosts.discard("")
    if len(hosts) > 1:
        raise InvalidValueError(f"{origin}: {text!r} names several hosts; all nodes must use the same host")
    if nodes is not None and len(ports) == 1:
        ports = [ports[0] and ports[0] + index for index in range(nodes)]
    elif nodes is not None and len(ports) != nodes:
        raise InvalidValueError(
            f"{origin}: {text!r} has {len(ports)} ports for {format_count(nodes, 'node')}; "
            "give one port per node, or only the first"
        )
    return {"nodes": len(ports), "ports": ports, **({"host": hosts.pop()} if hosts else {})}


def parse_schema_registry(origin: str, text: str) -> bool | int:
    """Returns the cluster option ``schema_registry``, given a port, ``auto`` or ``true``, or ``off`` or ``false``."""
    if (word := text.strip().lower()) in ("auto", "true", "off", "false"):
        return word in ("auto", "true")
    if not (word.isdecimal() and 0 < int(word) <= PORT_MAX):
        raise InvalidValueError(f'{origin}: {text!r} is not a port; use "auto" for a free port, "8081" or "off"')
    return int(word)


def parse_variables(origin: str, variables: object) -> dict[str, str]:
    """Returns templates by variable name, given ``NAME[=TEMPLATE]``, a list of those, or a dict of templates."""
    if isinstance(variables, str):
        variables = [variables]
    if isinstance(variables, Mapping):
        templates = dict(variables)
    elif isinstance(variables, Iterable) and not isinstance(variables, bytes):
        templates = dict(map(_split_variable, variables))
    else:
        raise InvalidTypeError(f"{origin}: {variables!r} must be a variable name, a list of names or a dict")
    for name, template in templates.items():
        if not (isinstance(name, str) and re.fullmatch(r"[^\s=,\0]+", name)):
            raise InvalidValueError(f"{origin}: {name!r} is not a variable name; write each as NAME or NAME=TEMPLATE")
        if not isinstance(template, str):
            raise InvalidTypeError(f"{origin}: the value of {name} must be a str, not {type(template).__name__}")
        for placeholder in _PLACEHOLDER.findall(template):
            if placeholder not in _PLACEHOLDERS:
                known = ", ".join(f"{{{known}}}" for known in _PLACEHOLDERS)
                raise InvalidValueError(
                    f"{origin}: {name} has the unknown placeholder {{{placeholder}}}; expected one of {known}"
                    + did_you_mean(placeholder, _PLACEHOLDERS)
                )
    return templates


def _split_variable(entry: object) -> tuple[object, str]:
    if not isinstance(entry, str):
        return entry, _ALL_NODES
    name, equals, template = entry.partition("=")
    return name.strip(), template.strip() if equals else _ALL_NODES


def needs_schema_registry(templates: Mapping[str, str]) -> bool:
    """Whether a template contains ``{schema_registry_url}``."""
    return any("schema_registry_url" in _PLACEHOLDER.findall(text) for text in templates.values())


def render_variables(templates: Mapping[str, str], cluster: Addresses) -> dict[str, str]:
    """Fills in the templates. ``{address}``, ``{host}`` and ``{port}`` refer to the first node."""
    bootstrap_servers = cluster.bootstrap_servers
    address = bootstrap_servers.partition(",")[0].strip()
    host, _, port = address.rpartition(":")
    values = {"address": address, "bootstrap_servers": bootstrap_servers, "host": host.strip("[]"), "port": port}
    if needs_schema_registry(templates):
        values["schema_registry_url"] = cluster.schema_registry_url
    return {name: _PLACEHOLDER.sub(lambda match: values[match[1]], text) for name, text in templates.items()}


def parse_settings(origin: str, entries: Iterable[str]) -> dict[str, str]:
    """Returns broker settings by name, given ``NAME=VALUE`` entries. The last value of a name is used."""
    settings: dict[str, str] = {}
    for entry in entries:
        name, equals, value = (part.strip() for part in entry.partition("="))
        if not (name and equals):
            # The entry may use a wrong separator followed by a secret, so the message shows only the name.
            shown = re.sub(r"(?s)([\w.-])[^\w.-].+", r"\1...", entry, count=1)
            raise InvalidValueError(f"{origin}: {shown!r} is not a setting; expected NAME=VALUE")
        # Move the name to the end. The same setting may also be present in its other spelling (dotted or `KAFKA_*`),
        # and the last one takes precedence.
        settings.pop(name, None)
        settings[name] = value
    return settings


def parse_topics(origin: str, entries: Iterable[str]) -> dict[str, int]:
    """Returns partition counts by topic, given ``NAME[:PARTITIONS]`` entries."""
    topics = {}
    for entry in entries:
        match = re.fullmatch(r"([\w.-]+)(?::([1-9]\d*))?", entry.strip(), re.ASCII)
        if match is None:
            raise InvalidValueError(f"{origin}: {entry!r} is not a topic; expected NAME or NAME:PARTITIONS")
        topics[match[1]] = int(match[2] or 1)
    return topics


def without_remedy(error: Exception) -> str:
    """Returns the message of a ``Cluster`` error without its remedy, which refers to Python arguments."""
    return str(error).partition(";")[0]
