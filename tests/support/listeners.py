"""Builds and parses the `listeners` setting, which is the same in chronik and Apache Kafka."""

from collections.abc import Mapping

from tests.support.ports import free_ports

HOST = "127.0.0.1"
PROTOCOL_MAP_KEY = "listener.security.protocol.map"


def with_listeners(settings: Mapping[str, object], plaintext_ports: Mapping[str, int]) -> dict[str, object]:
    """Adds the given PLAINTEXT listeners, and a listener on a free port for each entry of the protocol map."""
    secured = dict(entry.split(":") for entry in str(settings.get(PROTOCOL_MAP_KEY, "")).split(",") if entry)
    protocols = dict.fromkeys(plaintext_ports, "PLAINTEXT") | secured
    ports = dict(plaintext_ports) | dict(zip(secured, free_ports(len(secured)), strict=True))
    return {
        **settings,
        "listeners": format_listeners(ports),
        PROTOCOL_MAP_KEY: ",".join(f"{name}:{protocol}" for name, protocol in protocols.items()),
    }


def format_listeners(ports: Mapping[str, int]) -> str:
    return ",".join(f"{name}://{HOST}:{port}" for name, port in ports.items())


def listener_ports(settings: Mapping[str, object]) -> dict[str, int]:
    return {entry.partition(":")[0]: int(entry.rpartition(":")[2]) for entry in str(settings["listeners"]).split(",")}
