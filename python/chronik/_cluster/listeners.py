"""Translates the listeners of a Kafka container into the address and the security protocol of a cluster."""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from .. import _chronik
from .._chronik import setting_name, translate_settings
from ..errors import InvalidValueError
from .options import Options

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

LISTENER_SETTINGS: Final = ("listeners", "advertised.listeners")
PROTOCOL_MAP: Final = "listener.security.protocol.map"
_LOCAL_HOSTS: Final = ("localhost", "127.0.0.1", "[::1]", "0.0.0.0", "")
_DEFAULT_HOST: Final = "127.0.0.1"
_CONTROLLERS: Final = "controller.listener.names"


class _Listener(NamedTuple):
    name: str
    host: str
    port: int
    protocol: str


def default_protocol(options: Options) -> tuple[str, str]:
    """Returns the name and the security protocol that apply at ``bootstrap_servers``, given translated options.

    Without ``security``, the default listener has the security of the first entry of ``listeners``.
    """
    if options.security is None and (listeners := _parse_listeners(options.config, "listeners")):
        return listeners[0].name, listeners[0].protocol
    return options.security or "PLAINTEXT", options.security or "PLAINTEXT"


def fits_security_option(config: Mapping[str, str], listener: str, protocol: str) -> bool:
    """Whether ``security`` can describe a listener. With SASL, that option requires the mechanism PLAIN."""
    name = "sasl.enabled.mechanisms"
    mechanisms = config.get(f"listener.name.{listener.lower()}.{name}", config.get(name, "PLAIN"))
    return not protocol.startswith("SASL_") or "PLAIN" in map(str.strip, mechanisms.split(","))


def without_fixed_ports(given: Mapping[str, str], port: int | None, security: object) -> dict[str, str]:
    """Returns the settings of a cluster on ``port`` for a further cluster, which must use other ports.

    The listener for clients on the host keeps its TLS or SASL, unless the further cluster's ``security`` differs.
    """
    config, ignored, spellings, _ = translate_settings(list(given.items()), "PLAINTEXT", {})
    kept = {name: value for name, value in given.items() if setting_name(name) not in LISTENER_SETTINGS}
    if not has_listener_variables(spellings):
        return kept
    selected, others = _select_listener(config | ignored, port)
    if selected is not None and selected.protocol != "PLAINTEXT" and security in (None, selected.protocol):
        # Only certificates need the host. Without one, the listener becomes an option, and the cluster can be reused.
        host = "localhost" if selected.protocol.endswith("SSL") else ""
        # The prefix selects the defaults of Bitnami's image.
        is_bitnami = spellings.get("listeners", spellings.get("advertised.listeners", "")).startswith("KAFKA_CFG_")
        return kept | {f"KAFKA_{'CFG_' if is_bitnami else ''}ADVERTISED_LISTENERS": f"{selected.name}://{host}:0"}
    unused = {listener.name for listener in filter(None, (selected, *others))} - {security or "PLAINTEXT"}
    dropped = {PROTOCOL_MAP, *(name for listener in unused for name in _settings_of_listener(config, listener))}
    return {name: value for name, value in kept.items() if setting_name(name) not in dropped}


def has_listener_variables(spellings: Mapping[str, str]) -> bool:
    """Whether the listeners are those of a container. A protocol map alone describes Kafka's default listener."""
    names = [name for name in LISTENER_SETTINGS if name in spellings] or [PROTOCOL_MAP]
    return any(spellings.get(name, name) != name for name in names)


def _select_listener(config: Mapping[str, str], port: int | None) -> tuple[_Listener | None, list[_Listener]]:
    """Returns the listener that clients on the host use, and all others. ``port`` is the one that is published."""
    source = "advertised.listeners" if "advertised.listeners" in config else "listeners"
    listeners = _parse_listeners({"listeners": "PLAINTEXT://:0", **config}, source)
    preferred = sorted(listeners, key=lambda listener: listener.port != port)
    selected = next((listener for listener in preferred if listener.host in _LOCAL_HOSTS), None)
    if selected is None and len(listeners) == 1 and "listeners" not in config:
        selected = listeners[0]
    if selected is not None:
        return selected, [listener for listener in listeners if listener is not selected]
    # No address is of use on the host, but clients still expect the security of their listener.
    inter_broker = config.get("inter.broker.listener.name", "").strip().upper()
    secured = [listener for listener in preferred if listener.protocol != "PLAINTEXT" and listener.name != inter_broker]
    if not secured or (preferred[0].port == port and preferred[0] is not secured[0]):
        return None, listeners
    others = [listener for listener in listeners if listener is not secured[0]]
    return secured[0]._replace(host="localhost", port=0), others


def apply_listeners(
    options: Options, config: dict[str, str], inert: dict[str, str], spellings: Mapping[str, str], warnings: list[str]
) -> Options:
    """Reduces a container's listeners to the one that clients on the host use.

    The other listeners have host names and ports that exist only inside the container's network. ``inert`` has the
    settings that a broker ignores, such as the name of the listener between brokers.
    """
    variable = next(spellings[name] for name in ("advertised.listeners", "listeners", PROTOCOL_MAP) if name in config)
    selected, ignored = _select_listener(config | inert, options.ports[0] if options.ports else None)
    if ignored:
        names = [name if protocol in (name, "PLAINTEXT") else f"{name} ({protocol})" for name, *_, protocol in ignored]
        warnings.append(
            f"{variable}: ignoring {', '.join(names)}, because only one listener on localhost is used; "
            'for further listeners, use the setting names "listeners" and "advertised.listeners"'
        )
    unused = {*(listener.name for listener in ignored), *re.findall(r"[\w-]+", config.get(_CONTROLLERS, "CONTROLLER"))}
    if selected is not None and selected.protocol != "PLAINTEXT":
        mapped = re.findall(r"([\w-]+)\s*:", config.get(PROTOCOL_MAP, "").upper())
        unused |= {*mapped} - {selected.name, selected.protocol}
    for name in (*LISTENER_SETTINGS, PROTOCOL_MAP):
        config.pop(name, None)
    for listener in sorted(unused):
        for name in _settings_of_listener(config, listener):
            del config[name]
            if name in spellings:
                warnings.append(f"{spellings[name]} has no effect because the listener {listener} is not used")
    if selected is None:
        return options
    if selected.host in ("", "0.0.0.0"):
        selected = selected._replace(host=options.host)
    if selected.protocol.endswith("SSL") and (selected.host, options.host) == ("localhost", _DEFAULT_HOST):
        # Clients verify the certificate against the host in `bootstrap_servers`.
        options = options._replace(host=selected.host)
    if selected.protocol not in ("PLAINTEXT", options.security):
        options = _apply_secured_listener(options, config, selected, variable)
        if options.security != selected.protocol:
            return options
    # The default listener is named after its security protocol.
    for name, key in _settings_of_listener(config, selected.name).items():
        config[f"listener.name.{(options.security or 'PLAINTEXT').lower()}.{key}"] = config.pop(name)
    if options.ports is None and selected.port:
        config["advertised.listeners"] = f"PLAINTEXT://{selected.host}:{selected.port}"
    elif selected.host != options.host:
        config["advertised.listeners"] = f"PLAINTEXT://{selected.host}"
    if options.ports is not None and selected.port not in (0, options.ports[0]):
        warnings.append(f"{variable}: ignoring port {selected.port}, because the cluster's ports are already set")
    return options


def _apply_secured_listener(options: Options, config: dict[str, str], listener: _Listener, variable: str) -> Options:
    """Gives the default listener the protocol of ``listener`` if that is possible, and otherwise adds ``listener``."""
    ports = [port for port in options.ports or () if port]
    collides = any(listener.port <= port < listener.port + options.nodes for port in ports)
    is_only_listener = options.security is None and (collides or not ports or not listener.port)
    if is_only_listener and fits_security_option(config, listener.name, listener.protocol):
        if listener.protocol == "SSL":
            config.setdefault("ssl.client.auth", "none")  # Kafka's default, unlike that of `security`
        takes_port = listener.port and not ports
        return options._replace(security=listener.protocol, ports=None if takes_port else options.ports)
    if collides and options.security is not None:
        raise InvalidValueError(
            f"{variable} has {listener.protocol} on port {listener.port}, but security={options.security!r} applies to "
            "that port; remove security=, or use another port"
        )
    if collides or not listener.port:
        # The default listener keeps the port, and has the security of the added one.
        listener = listener._replace(port=0)
    config["listeners"] = f"{listener.name}://{options.host}:{listener.port}"
    config["advertised.listeners"] = f"{listener.name}://{listener.host}:{listener.port}"
    config[PROTOCOL_MAP] = f"{listener.name}:{listener.protocol}"
    return options


def _settings_of_listener(config: Mapping[str, str], listener: str) -> dict[str, str]:
    """Maps each setting named ``listener.name.<listener>.<key>`` in ``config`` to its ``<key>``."""
    prefix = f"listener.name.{listener.lower()}."
    return {name: name.removeprefix(prefix) for name in config if name.startswith(prefix)}


def _parse_listeners(config: Mapping[str, str], key: str) -> list[_Listener]:
    parsed = _chronik.parse_listeners({_CONTROLLERS: "CONTROLLER", **config}, key)
    return [_Listener(name, f"[{host}]" if ":" in host else host, port, kind) for name, host, port, kind in parsed]
