"""The client side of SASL authentication, one token at a time, so that scenarios can also send invalid tokens."""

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
# The bytes to send, or a function that computes them from the broker's last challenge.
Token = bytes | Callable[[bytes], bytes]


def plain_token(user: str, password: str, authorization_id: str = "") -> bytes:
    """Returns a SASL/PLAIN token (RFC 4616)."""
    return f"{authorization_id}\0{user}\0{password}".encode()


def salt_password(mechanism: str, password: str, salt: bytes, iterations: int) -> bytes:
    return hashlib.pbkdf2_hmac(HASHES[mechanism], password.encode(), salt, iterations)


def scram_tokens(
    user: str, password: str, mechanism: str = SHA_256, *, header: str = "n,,", extensions: str = "", nonce: str = "{}"
) -> tuple[Token, Token]:
    """Returns the two client tokens of SCRAM (RFC 5802). `nonce` is a format string for echoing the broker's nonce."""
    first = f"n={user.replace('=', '=3D').replace(',', '=2C')},r=parity{extensions}"
    digest = HASHES[mechanism]

    def client_final_message(challenge: bytes) -> bytes:
        attributes = dict(part.split("=", 1) for part in challenge.decode().split(","))
        key = hmac.digest(
            salt_password(mechanism, password, b64decode(attributes["s"]), int(attributes["i"])), b"Client Key", digest
        )
        text = f"c={b64encode(header.encode()).decode()},r={nonce.format(attributes['r'])}"
        signature = hmac.digest(
            hashlib.new(digest, key).digest(), f"{first},{challenge.decode()},{text}".encode(), digest
        )
        return f"{text},p=".encode() + b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))

    return (header + first).encode(), client_final_message


def unsecured_jwt(algorithm: str = "none", **claims: Any) -> str:
    """Returns an unsigned JWT. By default its subject is alice and it expires in two hours; None omits a claim."""
    claims = {"sub": "alice", "iat": int(time.time()) - 5, "exp": int(time.time()) + 7200} | claims
    parts = ({"alg": algorithm}, {name: value for name, value in claims.items() if value is not None})
    return "".join(urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") + "." for part in parts)


def bearer_token(jwt: str, *, header: str = "n,,", scheme: str = "Bearer", extensions: str = "") -> bytes:
    """Returns the initial client token of OAUTHBEARER (RFC 7628)."""
    return f"{header}\x01auth={scheme} {jwt}\x01{extensions}\x01".encode()


def authenticate(client: Broker, mechanism: str | None, *tokens: Token, version: int = 2) -> list[str]:
    """Sends SaslHandshake, unless `mechanism` is None, and then each token, stopping at the first error.

    Returns the error name of each response. The list also has the session lifetime and the OAUTHBEARER error status if
    the broker sends them, and "closed" if the broker closes the connection.
    """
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
                # OAUTHBEARER reports a rejection as a challenge, which the client must acknowledge.
                statuses.append(json.loads(challenge)["status"])
                remaining = [b"\x01"]
    except ConnectionError:
        statuses.append("closed")
    return statuses


def authenticate_raw(client: Broker, mechanism: str, *tokens: Token) -> list[str]:
    """Authenticates as clients did before KIP-152: each token has a length prefix but no request header."""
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
    """Whether this connection, without reconnecting, gets a response to a Metadata request."""
    try:
        return client.is_connected() and bool(client.ask(MetadataRequest, topics=[]).brokers)
    except ConnectionError:
        return False


def authentication_outcome(client: Broker, statuses: list[str]) -> dict[str, Any]:
    """Returns the statuses, and whether the connection is usable afterwards.

    The two are compared separately, so that an intentionally different error cannot hide an accepted authentication.
    """
    return {"said": ", ".join(statuses), "served": is_served(client)}


def try_authentication(address: str, mechanism: str | None, *tokens: Token, version: int = 2) -> dict[str, Any]:
    """Authenticates on a new connection and returns the outcome."""
    with Broker(address) as client:
        return authentication_outcome(client, authenticate(client, mechanism, *tokens, version=version))


def _resolve_token(token: Token, challenge: bytes) -> bytes:
    return token(challenge) if callable(token) else token
