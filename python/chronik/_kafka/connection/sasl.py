"""SASL authentication with PLAIN, SCRAM and OAUTHBEARER."""

import re
from collections.abc import Callable
from typing import NamedTuple

# Lazy, because they load OpenSSL.
lazy import base64
lazy import hashlib
lazy import hmac
lazy import secrets

from ...errors import ChronikError
from .. import limits
from ..exceptions import raise_for_error
from ..protocol.messages import FieldDict
from ..protocol.security import OAUTHBEARER


class Identity(NamedTuple):
    """The mechanism and the credentials with which a client authenticates."""

    mechanism: str
    user: str
    # Returns the password, or the token for OAUTHBEARER.
    secret: Callable[[], str]
    is_delegation_token: bool = False


def authenticate(request: Callable[..., FieldDict], address: str, identity: Identity) -> None:
    """Authenticates a new connection to ``address``, on which ``request(api, **fields)`` sends a request."""

    def exchange(message: str) -> str:
        response = request("SaslAuthenticate", auth_bytes=message.encode(errors="surrogateescape"))
        raise_for_error(response["error_code"], f"authenticating to {address}", response["error_message"])
        return str(response["auth_bytes"] or b"", "utf-8", "replace")

    mechanism = identity.mechanism
    response = request("SaslHandshake", mechanism=mechanism)
    offered = ", ".join(response["mechanisms"]) or "none"
    raise_for_error(response["error_code"], f"authenticating to {address} with {mechanism}", f"enabled: {offered}")
    if mechanism == "PLAIN":
        exchange(f"\0{identity.user}\0{identity.secret()}")
    elif mechanism == OAUTHBEARER:
        if exchange(f"n,,\x01auth=Bearer {identity.secret()}\x01\x01"):
            # A non-empty reply is an error challenge. The broker returns the error code after the client has
            # acknowledged it (RFC 7628).
            exchange("\x01")
    else:
        _authenticate_scram(exchange, address, mechanism.replace("SCRAM-SHA-", "sha"), identity)


def _authenticate_scram(exchange: Callable[[str], str], address: str, digest: str, identity: Identity) -> None:
    """Authenticates with SCRAM (RFC 5802). As in Kafka, the password is not normalized with SASLprep."""
    nonce = secrets.token_hex(16)
    user = identity.user.replace("=", "=3D").replace(",", "=2C")
    client_first_bare = f"n={user},r={nonce}{',tokenauth=true' if identity.is_delegation_token else ''}"
    challenge = exchange(f"n,,{client_first_bare}")
    parts = re.match(rf"r=({nonce}[^,]*),s=([A-Za-z0-9+/]+=?=?),i=(\d{{1,9}})", challenge)
    if not parts or len(parts[2]) % 4 or int(parts[3]) not in limits.SCRAM_ITERATIONS:
        raise ChronikError(f"{address} sent an invalid SCRAM challenge; check the broker's address")
    password = identity.secret().encode(errors="surrogateescape")
    salted = hashlib.pbkdf2_hmac(digest, password, base64.b64decode(parts[2]), int(parts[3]))
    client_final = f"c=biws,r={parts[1]}"
    auth_message = f"{client_first_bare},{challenge},{client_final}".encode(errors="surrogateescape")
    client_key = hmac.digest(salted, b"Client Key", digest)
    signature = hmac.digest(hashlib.new(digest, client_key).digest(), auth_message, digest)
    proof = bytes(left ^ right for left, right in zip(client_key, signature, strict=True))
    verifier = exchange(f"{client_final},p={base64.b64encode(proof).decode()}").partition(",")[0]
    expected = base64.b64encode(hmac.digest(hmac.digest(salted, b"Server Key", digest), auth_message, digest))
    if not hmac.compare_digest(verifier.encode(), b"v=" + expected):
        raise ChronikError(f"{address} sent an invalid SCRAM server signature; check the broker's address")
