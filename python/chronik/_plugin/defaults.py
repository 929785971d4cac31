"""``chronik_config``, ``chronik_topics`` and the options for schemas: the defaults of the plugin's clusters."""

import os
from argparse import Namespace
from collections.abc import Mapping
from typing import Any, Final

import pytest

from .._chronik import setting_name
from .._cluster import initial_topics, launch
from .._cluster.listeners import LISTENER_SETTINGS, without_fixed_ports

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

_INTERNAL_REPLICATION: Final = (
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "share.coordinator.state.topic.replication.factor",
)


def _read_ini(config: pytest.Config, name: str) -> Any:
    try:
        return config.getini(name)
    except TypeError as error:
        raise pytest.UsageError(str(error)) from None


def read_list_option(config: pytest.Config, arguments: Namespace, name: str) -> list[str]:
    """Returns the entries of an ini option, followed by those of its command-line option."""
    return [*_read_ini(config, name), *(getattr(arguments, name) or ())]


def _read_schemas(config: pytest.Config, arguments: Namespace) -> str | None:
    """The flag is relative to the directory in which pytest was started, and the key to its root directory."""
    if arguments.chronik_schemas:
        return os.path.join(config.invocation_params.dir, arguments.chronik_schemas)
    path = _read_ini(config, "chronik_schemas")
    return os.path.join(config.rootpath, str(path)) if path else None


def _read_session_port(config: pytest.Config, arguments: Namespace) -> int | None:
    listen = arguments.chronik_listen or config.getini("chronik_listen") or "off"
    return None if listen == "off" else int(launch.parse_listen("chronik_listen", listen)["ports"][0])


def _is_for_single_broker(name: str, value: str, nodes: object) -> bool:
    """Whether a container's variable only lets one broker start. With more nodes, coordinators could not fail over."""
    return nodes != 1 and value == "1" and name != setting_name(name) and setting_name(name) in _INTERNAL_REPLICATION


def with_defaults(
    config: pytest.Config, arguments: Namespace, options: dict[str, Any], *, is_session: bool = False
) -> dict[str, Any]:
    """Adds the defaults to the options of a cluster. Settings and topics in ``options`` take precedence."""
    settings = launch.parse_settings("chronik_config", read_list_option(config, arguments, "chronik_config"))
    topics = launch.parse_topics("chronik_topics", read_list_option(config, arguments, "chronik_topics"))
    merged = dict(options)
    port_text = arguments.chronik_schema_registry or _read_ini(config, "chronik_schema_registry") or "off"
    if registry := launch.parse_schema_registry("chronik_schema_registry", str(port_text)):
        # Only one cluster can use a fixed port.
        merged.setdefault("schema_registry", registry if is_session else True)
    if schemas := _read_schemas(config, arguments):
        merged.setdefault("schemas", schemas)
    given = options.get("config") or {}
    # A value of another type is left for Cluster to reject.
    if settings and isinstance(given, Mapping):
        excluded = {setting_name(str(name)) for name in given}
        if not is_session and excluded.intersection(LISTENER_SETTINGS):
            excluded.update(LISTENER_SETTINGS)
        elif not is_session:
            port = _read_session_port(config, arguments)
            settings = without_fixed_ports(settings, port, options.get("security"))
        inherited = {
            name: value
            for name, value in settings.items()
            if setting_name(name) not in excluded and not _is_for_single_broker(name, value, options.get("nodes"))
        }
        merged["config"] = {**inherited, **given}
    if topics:
        own = {topic.name: topic._asdict() for topic in initial_topics.validate(options.get("topics"))}
        for topic in own.values():
            del topic["name"]
        merged["topics"] = {**topics, **own}
    return merged
