"""Translates broker settings that were written for a container or for a single broker into cluster options.

Kafka's container images read ``num.partitions`` from the variable ``KAFKA_NUM_PARTITIONS``. Like those images, chronik
does not reject a variable that it does not know. Unlike them, it warns about each variable that has no effect.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from .. import _chronik
from ..errors import InvalidValueError
from .options import NODE_ID_MAX, Options

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

LISTENER_SETTINGS: Final = ("listeners", "advertised.listeners")
_PROTOCOL_MAP: Final = "listener.security.protocol.map"
_SECURE_PROTOCOLS: Final = ("SSL", "SASL_PLAINTEXT", "SASL_SSL")
_LOCAL_HOSTS: Final = ("localhost", "127.0.0.1", "[::1]", "0.0.0.0", "")
_DEFAULT_FIRST_NODE_ID: Final = 1
# Setting names share long prefixes, so even unrelated names reach difflib's default similarity cutoff of 0.6.
_SIMILARITY_MIN: Final = 0.85

_VARIABLE: Final = re.compile(r"[A-Z][A-Z0-9_-]*")
# Bitnami's image uses KAFKA_CFG_; the images of Apache and Confluent use KAFKA_.
_PREFIX: Final = re.compile(r"KAFKA_(?:CFG_)?")
_SEPARATORS: Final = {"___": "-", "__": "_", "_": "."}
_LISTENER_PREFIX: Final = re.compile(r"^listener\.name\.[^.]+\.(?:(?:plain|scram-sha-\d+|oauthbearer)\.)?")
_LISTENER: Final = re.compile(r"([\w-]+)://(.*):(\d+)")
# Why well-known variables of the container images have no effect. The keys are patterns for variable names.
_REASONS: Final = {
    r"ZOOKEEPER": "chronik does not use ZooKeeper",
    r"_OPTS$|_JMX_|_LOG4J_": "chronik does not run on a JVM",
    r"SCHEMA_REGISTRY": "enable the registry with schema_registry=, chronik_schema_registry or --schema-registry",
    r"^KAFKA_CREATE_TOPICS$": "create topics with topics=, chronik_topics or --topic",
    r"^KAFKA_(CFG_)?(ADVERTISED_)?(HOST_NAME|PORT)$": "set the address with host= and ports=, chronik_listen or --port",
}


class _Listener(NamedTuple):
    name: str
    host: str
    port: int


def setting_name(name: str) -> str:
    """Returns the dotted name of a ``KAFKA_*`` variable. Any other name is returned unchanged."""
    prefix = _PREFIX.match(name)
    if prefix is None or not _VARIABLE.fullmatch(name):
        return name
    return re.sub(r"_{1,3}", lambda match: _SEPARATORS[match[0]], name[prefix.end() :]).lower()


def translate(options: Options, *, has_snapshot: bool) -> tuple[Options, list[str]]:
    """Returns options whose ``config`` has dotted names only, and a warning for each setting without an effect."""
    warnings: list[str] = []
    config, spellings = _translate_variables(options.config, warnings)
    if any(_VARIABLE.fullmatch(spellings.get(name, "")) for name in LISTENER_SETTINGS):
        _select_host_listener(config, spellings, options, warnings)
    for name in ("log.dir", "log.dirs"):
        if config.pop(name, None) is not None:
            warnings.append(f"{spellings[name]} has no effect in a test cluster; pass data_dir= to store data in files")
    if has_snapshot:
        for name in ("node.id", "broker.id", "broker.rack"):
            if config.pop(name, None) is not None:
                warnings.append(f"{spellings[name]} has no effect because the snapshot defines the nodes; remove it")
    options = _apply_node_id(options, config, spellings, warnings)
    if rack := config.pop("broker.rack", "").strip():
        if options.racks is None:
            options = options._replace(racks=[rack] * options.nodes)
        elif set(options.racks) != {rack}:
            warnings.append(f"{spellings['broker.rack']} has no effect because racks= is set; remove one of the two")
    return options._replace(config=config), warnings


def _translate_variables(given: Mapping[str, str], warnings: list[str]) -> tuple[dict[str, str], dict[str, str]]:
    """Returns the settings by dotted name, and how the user spelled each name. The last value of a setting is used."""
    has_effect = _chronik.broker_settings() if any(map(_VARIABLE.fullmatch, given)) else {}
    config, spellings = {}, {}
    for spelling, value in given.items():
        name = setting_name(spelling)
        if _VARIABLE.fullmatch(spelling) and not has_effect.get(_LISTENER_PREFIX.sub("", name)):
            warnings.append(f"{spelling} has no effect in chronik; {_no_effect_reason(spelling, has_effect)}")
        else:
            config[name], spellings[name] = value, spelling
    return config, spellings


def _no_effect_reason(variable: str, has_effect: Mapping[str, bool]) -> str:
    import difflib

    if _LISTENER_PREFIX.sub("", setting_name(variable)) in has_effect:
        return "it is accepted and ignored"
    for pattern, reason in _REASONS.items():
        if re.search(pattern, variable):
            return reason
    prefix = _PREFIX.match(variable)
    name = setting_name(variable if prefix else f"KAFKA_{variable}")
    for match in difflib.get_close_matches(name, has_effect, 1, _SIMILARITY_MIN):
        return f"did you mean {prefix[0] if prefix else 'KAFKA_'}{match.upper().replace('.', '_')}?"
    return "it is not a broker setting"


def _select_host_listener(
    config: dict[str, str], spellings: Mapping[str, str], options: Options, warnings: list[str]
) -> None:
    """Reduces a container's listeners to the one that clients on the host use.

    The other listeners have host names and ports that exist only inside the container's network.
    """
    source = "advertised.listeners" if "advertised.listeners" in config else "listeners"
    variable = spellings[source]
    controllers = {name.strip().upper() for name in config.get("controller.listener.names", "CONTROLLER").split(",")}
    listeners = [
        listener for listener in _parse_listeners(variable, config[source]) if listener.name not in controllers
    ]
    selected = next((listener for listener in listeners if listener.host in _LOCAL_HOSTS), None)
    if selected is None and len(listeners) == 1 and "listeners" not in config:
        selected = listeners[0]
    if ignored := [listener.name for listener in listeners if listener is not selected]:
        warnings.append(
            f"{variable}: ignoring {', '.join(ignored)}, because only the first listener on localhost is used; "
            'for clients in containers, use the setting names "listeners" and "advertised.listeners"'
        )
    protocols = dict(re.findall(r"([\w-]+)\s*:\s*(\w+)", config.pop(_PROTOCOL_MAP, "").upper()))
    for name in LISTENER_SETTINGS:
        config.pop(name, None)
    for unused in (*ignored, *controllers):
        for name in _settings_of_listener(config, unused):
            del config[name]
            warnings.append(f"{spellings[name]} has no effect because the listener {unused} is not used")
    if selected is None:
        return
    host = options.host if selected.host in ("", "0.0.0.0") else selected.host
    protocol = protocols.get(selected.name, selected.name)
    if protocol in _SECURE_PROTOCOLS and protocol != options.security:
        # The default listener does not use this security protocol, so the selected listener is kept as a separate one.
        config["listeners"] = f"{selected.name}://{options.host}:{selected.port}"
        config["advertised.listeners"] = f"{selected.name}://{host}:{selected.port}"
        config[_PROTOCOL_MAP] = f"{selected.name}:{protocol}"
        return
    # The default listener is named after its security protocol.
    for name, key in _settings_of_listener(config, selected.name).items():
        config[f"listener.name.{(options.security or 'PLAINTEXT').lower()}.{key}"] = config.pop(name)
    if options.ports is None:
        config["advertised.listeners"] = f"PLAINTEXT://{host}:{selected.port}"
    else:
        config["advertised.listeners"] = f"PLAINTEXT://{host}"
        if options.ports[0] != selected.port:
            warnings.append(f"{variable}: ignoring port {selected.port}, because the cluster's ports are already set")


def _settings_of_listener(config: Mapping[str, str], listener: str) -> dict[str, str]:
    """Maps each setting named ``listener.name.<listener>.<key>`` in ``config`` to its ``<key>``."""
    prefix = f"listener.name.{listener.lower()}."
    return {name: name.removeprefix(prefix) for name in config if name.startswith(prefix)}


def _parse_listeners(variable: str, text: str) -> list[_Listener]:
    listeners = []
    for entry in filter(None, map(str.strip, text.split(","))):
        match = _LISTENER.fullmatch(entry)
        if match is None:
            raise InvalidValueError(f"{variable}: {entry!r} is not a listener; expected NAME://HOST:PORT")
        listeners.append(_Listener(match[1].upper(), match[2], int(match[3])))
    return listeners


def _apply_node_id(
    options: Options, config: dict[str, str], spellings: Mapping[str, str], warnings: list[str]
) -> Options:
    """Uses ``node.id``, or its older name ``broker.id``, as the id of the first node."""
    decided_by = None if options.first_node_id == _DEFAULT_FIRST_NODE_ID else "first_node_id="
    for name in ("node.id", "broker.id"):
        value = config.pop(name, "-1").strip()
        if value == "-1":  # Kafka's value for "not set"
            continue
        if not (value.isdecimal() and int(value) <= NODE_ID_MAX):
            raise InvalidValueError(f"{spellings[name]}={value!r} is not a node id; expected 0 to {NODE_ID_MAX}")
        if decided_by is None:
            options, decided_by = options._replace(first_node_id=int(value)), spellings[name]
        elif int(value) != options.first_node_id:
            warnings.append(f"{spellings[name]} has no effect because {decided_by} is set; remove one of the two")
    return options
