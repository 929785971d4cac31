"""The client's side of a login, token by token, mistakes included."""

from __future__ import annotations

import hashlib
import hmac
import json
import struct
import time
from base64 import b64decode, b64encode, urlsafe_b64encode
from collections.abc import Callable
from typing import Any

from kafka.protocol.metadata import MetadataRequest
from kafka.protocol.sasl import SaslAuthenticateRequest, SaslHandshakeRequest

from .broker import Broker, error_name

PLAIN, SHA_256, SHA_512, BEARER = "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"
HASHES = {SHA_256: "sha256", SHA_512: "sha512"}
HOUR_MS = 3_600_000
# What to send, or how to make it of the broker's last token.
Token = bytes | Callable[[bytes], bytes]


def plain_token(user: str, password: str, authorization_id: str = "") -> bytes:
    """RFC 4616."""
    return f"{authorization_id}\0{user}\0{password}".encode()


def salt_password(mechanism: str, password: str, salt: bytes, iterations: int) -> bytes:
    return hashlib.pbkdf2_hmac(HASHES[mechanism], password.encode(), salt, iterations)


def scram_tokens(
    user: str, password: str, mechanism: str = SHA_256, *, header: str = "n,,", extensions: str = "", nonce: str = "{}"
) -> tuple[Token, Token]:
    """Both tokens of RFC 5802; `nonce` is the format in which the broker's is said again."""
    first = f"n={user.replace('=', '=3D').replace(',', '=2C')},r=parity{extensions}"
    digest = HASHES[mechanism]

    def final(challenge: bytes) -> bytes:
        attributes = dict(part.split("=", 1) for part in challenge.decode().split(","))
        key = hmac.digest(
            salt_password(mechanism, password, b64decode(attributes["s"]), int(attributes["i"])), b"Client Key", digest
        )
        text = f"c={b64encode(header.encode()).decode()},r={nonce.format(attributes['r'])}"
        signature = hmac.digest(
            hashlib.new(digest, key).digest(), f"{first},{challenge.decode()},{text}".encode(), digest
        )
        return f"{text},p=".encode() + b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))

    return (header + first).encode(), final


def unsecured_jwt(algorithm: str = "none", **claims: Any) -> str:
    """A JWT without a signature, for alice and two hours unless the claims say otherwise; None leaves one out."""
    claims = {"sub": "alice", "iat": int(time.time()) - 5, "exp": int(time.time()) + 7200} | claims
    parts = ({"alg": algorithm}, {name: value for name, value in claims.items() if value is not None})
    return "".join(urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") + "." for part in parts)


def bearer_token(jwt: str, *, header: str = "n,,", scheme: str = "Bearer", extensions: str = "") -> bytes:
    """RFC 7628."""
    return f"{header}\x01auth={scheme} {jwt}\x01{extensions}\x01".encode()


def authenticate(client: Broker, mechanism: str | None, *tokens: Token, version: int = 2) -> list[str]:
    """What is said to the handshake, if there is a mechanism, and to each token, up to the first error."""
    statuses, challenge, remaining = [], b"", list(tokens)
    try:
        if mechanism is not None:
            statuses.append(error_name(client.ask(SaslHandshakeRequest, 1, mechanism=mechanism)))
            if statuses != ["NONE"]:
                return statuses
        while remaining:
            token = remaining.pop(0)
            response = client.ask(SaslAuthenticateRequest, version, auth_bytes=_resolve_token(token, challenge))
            challenge = bytes(response.auth_bytes or b"")
            statuses.append(error_name(response))
            if response.error_code:
                break
            if response.session_lifetime_ms:
                statuses.append(f"for {round(response.session_lifetime_ms / HOUR_MS)} h")
            if mechanism == BEARER and challenge:
                # The refusal is a challenge, which the client has to acknowledge.
                statuses.append(json.loads(challenge)["status"])
                remaining = [b"\x01"]
    except ConnectionError:
        statuses.append("closed")
    return statuses


def authenticate_raw(client: Broker, mechanism: str, *tokens: Token) -> list[str]:
    """The same as before KIP-152, with tokens that have a length and no header."""
    statuses, challenge = [], b""
    try:
        statuses.append(error_name(client.ask(SaslHandshakeRequest, 0, mechanism=mechanism)))
        for token in tokens:
            data = _resolve_token(token, challenge)
            challenge = client.exchange(struct.pack(">i", len(data)) + data)
            statuses.append("answered")
    except ConnectionError:
        statuses.append("closed")
    return statuses


def is_served(client: Broker) -> bool:
    """Whether this very connection gets an answer to an ordinary request."""
    try:
        return client.is_connected() and bool(client.ask(MetadataRequest, topics=[]).brokers)
    except ConnectionError:
        return False


def authentication_outcome(client: Broker, statuses: list[str]) -> dict[str, Any]:
    """Two values, so that a refusal that is said otherwise on purpose still has to be one."""
    return {"said": ", ".join(statuses), "served": is_served(client)}


def try_authentication(address: str, mechanism: str | None, *tokens: Token, version: int = 2) -> dict[str, Any]:
    """The outcome of a login on a new connection."""
    with Broker(address) as client:
        return authentication_outcome(client, authenticate(client, mechanism, *tokens, version=version))


def _resolve_token(token: Token, challenge: bytes) -> bytes:
    return token(challenge) if callable(token) else token
