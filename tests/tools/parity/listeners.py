"""Assigns ports to the listeners of a broker that is about to start, and builds its listener settings."""

from __future__ import annotations

from collections.abc import Mapping

from tests.support.ports import free_ports, is_listening

HOST = "127.0.0.1"
PROTOCOL_MAP_KEY = "listener.security.protocol.map"


class Listeners:
    """Assigns a free port to each listener in the settings' protocol map. `plain` has the PLAINTEXT ports by name."""

    def __init__(self, settings: Mapping[str, str], **plain: int) -> None:
        secured = dict(entry.split(":") for entry in settings.get(PROTOCOL_MAP_KEY, "").split(",") if entry)
        protocols = dict.fromkeys(plain, "PLAINTEXT") | secured
        self.ports = plain | dict(zip(secured, free_ports(len(secured)), strict=True))
        self.settings = dict(settings) | {
            "listeners": ",".join(f"{name}://{HOST}:{port}" for name, port in self.ports.items()),
            PROTOCOL_MAP_KEY: ",".join(f"{name}:{protocol}" for name, protocol in protocols.items()),
        }

    def are_listening(self) -> bool:
        return all(map(is_listening, self.ports.values()))
