"""Delegation tokens at a broker that has no key for them."""

from __future__ import annotations

from typing import Any

from ..broker import Broker
from ..secured import BY_PASSWORD, user
from ..tokens import every_request

SETTINGS = BY_PASSWORD


def after_a_login(broker: Broker) -> Any:
    with user(broker) as client:
        return every_request(client)


def without_a_login(broker: Broker) -> Any:
    return every_request(broker)
