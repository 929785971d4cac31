"""Delegation token requests to a broker without `delegation.token.secret.key`, where tokens are disabled."""

from typing import Any

from ..broker import Broker
from ..secured import PASSWORD_AUTH_SETTINGS, create_user
from ..tokens import send_all_token_requests

SETTINGS = PASSWORD_AUTH_SETTINGS


def after_a_login(broker: Broker) -> Any:
    with create_user(broker) as client:
        return send_all_token_requests(client)


def without_a_login(broker: Broker) -> Any:
    return send_all_token_requests(broker)
