"""Helpers for delegation token requests. Results show timestamps as hours from now."""

from base64 import b64encode
from typing import Any

from .broker import Broker
from .messages import (
    CreateDelegationTokenRequest,
    DescribeDelegationTokenRequest,
    ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
)
from .normalize import normalize
from .partition import now_ms
from .sasl import HOUR_MS, SHA_256, Token, scram_tokens


def principals(*names: str, kind: str = "User") -> list[dict[str, str]]:
    return [{"principal_type": kind, "principal_name": name} for name in names]


def create(client: Broker, owner: str | None = None, version: int = 3, **fields: Any) -> Any:
    owner_fields = {"owner_principal_type": None if owner is None else "User", "owner_principal_name": owner}
    return client.ask(
        CreateDelegationTokenRequest, version, **owner_fields | {"renewers": [], "max_lifetime_ms": -1} | fields
    )


def renew(client: Broker, hmac: bytes, period_ms: int = -1, version: int = 2) -> Any:
    return normalize_token(client.ask(RenewDelegationTokenRequest, version, hmac=hmac, renew_period_ms=period_ms))


def expire(client: Broker, hmac: bytes, period_ms: int = -1, version: int = 2) -> Any:
    return normalize_token(
        client.ask(ExpireDelegationTokenRequest, version, hmac=hmac, expiry_time_period_ms=period_ms)
    )


def describe(client: Broker, token_id: str, owners: list[dict[str, str]] | None = None, version: int = 3) -> Any:
    """Returns the description of one token, "not listed" if the response omits it, or the error."""
    response = client.ask(DescribeDelegationTokenRequest, version, owners=owners)
    if response.error_code:
        return normalize(response)
    return next((normalize_token(token) for token in response.tokens if token.token_id == token_id), "not listed")


def send_all_token_requests(client: Broker, hmac: bytes = b"x" * 64) -> Any:
    return {
        "create": normalize_token(create(client)),
        "create_for_another": normalize_token(create(client, "another")),
        "renew": renew(client, hmac),
        "expire": expire(client, hmac),
        "describe": describe(client, ""),
        "describe_of_nobody": describe(client, "", []),
    }


def token_scram_messages(
    token: Any, mechanism: str = SHA_256, extensions: str = ",tokenauth=true"
) -> tuple[Token, Token]:
    """Returns the SCRAM client messages that authenticate with a delegation token."""
    return scram_tokens(token.token_id, b64encode(token.hmac).decode(), mechanism, extensions=extensions)


def normalize_token(part: Any) -> Any:
    """Normalizes a response or a listed token.

    The id and the HMAC are random, so only their lengths are kept. Timestamps of 0 and -1 are omitted, because Kafka
    uses both for "none".
    """
    times = {name: getattr(part, name) for name in part.fields if "timestamp" in name}
    result = normalize(part, "hmac", "token_id", "renewers", *times)
    if not isinstance(result, dict):
        result = {"error_code": result}
    result |= {
        name: f"in {round((timestamp - now_ms()) / HOUR_MS)} h" for name, timestamp in times.items() if timestamp > 0
    }
    if "hmac" in part.fields:
        result["lengths_of_id_and_hmac"] = [len(part.token_id), len(part.hmac)]
    if "renewers" in part.fields:
        result["renewers"] = [normalize(renewer) for renewer in part.renewers]
    return result
