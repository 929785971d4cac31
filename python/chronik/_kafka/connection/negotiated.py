"""A connection to any Kafka-compatible broker, with TLS, version negotiation and SASL authentication."""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
import secrets
from typing import TYPE_CHECKING

from ... import _chronik
from ...errors import AddressError, ChronikError, DecodeError
from .. import limits
from ..exceptions import raise_for_error
from ..protocol.messages import FieldDict
from ..protocol.security import OAUTHBEARER
from ..protocol.versions import VERSIONS
from .basic import Connection, parse_address
from .settings import Settings

if TYPE_CHECKING:
    import ssl


class NegotiatedConnection(Connection):
    """A ``Connection`` that has negotiated request versions, and set up TLS and SASL according to ``Settings``."""

    def __init__(self, address: str, settings: Settings) -> None:
        """Connects, negotiates versions and authenticates."""
        super().__init__(address, timeout=settings.response_timeout, client_id=settings.client_id)
        try:
            if settings.tls is not None:
                self._start_tls(settings.tls)
            self._advertised_versions = super().api_versions()
            if settings.mechanism is not None:
                self._authenticate(settings.mechanism, settings)
        except DecodeError:
            self.close()
            raise AddressError(f"{address} did not respond in the Kafka protocol") from None
        except BaseException:
            self.close()
            raise

    @property
    def timeout(self) -> float:
        """How many seconds to wait for a response."""
        return self.socket.gettimeout() or 0.0

    @timeout.setter
    def timeout(self, seconds: float) -> None:
        self.socket.settimeout(seconds)

    def api_versions(self) -> dict[int, tuple[int, int]]:
        """Returns the version ranges that the broker advertised when the connection was opened."""
        return self._advertised_versions

    def version(self, api: str) -> int:
        """Returns the newest version of a request that both the client and the broker support."""
        first, last = VERSIONS[api]
        key, _ = _chronik.encode_request(api, first, {})
        oldest, newest = self._advertised_versions.get(key, (0, -1))
        if max(first, oldest) > min(last, newest):
            raise ChronikError(
                f"{self.address} does not support {api} versions {first} to {last}; use that broker's own tools"
            )
        return min(last, newest)

    def request(self, api: str, /, **fields: object) -> FieldDict:
        """Sends a request in the negotiated version, and returns its response."""
        return self.ask(api, self.version(api), **fields)

    def _start_tls(self, context: ssl.SSLContext) -> None:
        import ssl

        try:
            self.socket = context.wrap_socket(self.socket, server_hostname=parse_address(self.address)[0])
        except ssl.SSLCertVerificationError as error:
            raise ChronikError(
                f"the certificate of {self.address} is not trusted: {error.verify_message.rstrip('.')}; "
                "check it, the host name and ssl.ca.location"
            ) from None
        except OSError as error:
            raise AddressError(f"TLS handshake with {self.address} failed: {error}") from None

    def _authenticate(self, mechanism: str, settings: Settings) -> None:
        response = self.request("SaslHandshake", mechanism=mechanism)
        offered = ", ".join(response["mechanisms"]) or "none"
        raise_for_error(
            response["error_code"], f"authenticating to {self.address} with {mechanism}", f"enabled: {offered}"
        )
        if mechanism == "PLAIN":
            self._sasl_exchange(f"\0{settings.user}\0{settings.password}")
        elif mechanism == OAUTHBEARER:
            if self._sasl_exchange(f"n,,\x01auth=Bearer {settings.token()}\x01\x01"):
                # A non-empty reply is an error challenge. The broker returns the error code after the client has
                # acknowledged it (RFC 7628).
                self._sasl_exchange("\x01")
        else:
            self._authenticate_scram(mechanism.replace("SCRAM-SHA-", "sha"), settings)

    def _sasl_exchange(self, message: str) -> str:
        response = self.request("SaslAuthenticate", auth_bytes=message.encode(errors="surrogateescape"))
        raise_for_error(response["error_code"], f"authenticating to {self.address}", response["error_message"])
        return str(response["auth_bytes"] or b"", "utf-8", "replace")

    def _authenticate_scram(self, digest: str, settings: Settings) -> None:
        """Authenticates with SCRAM (RFC 5802). As in Kafka, the password is not normalized with SASLprep."""
        nonce = secrets.token_hex(16)
        user = settings.user.replace("=", "=3D").replace(",", "=2C")
        client_first_bare = f"n={user},r={nonce}{',tokenauth=true' if settings.is_delegation_token else ''}"
        challenge = self._sasl_exchange(f"n,,{client_first_bare}")
        parts = re.match(rf"r=({nonce}[^,]*),s=([A-Za-z0-9+/]+=?=?),i=(\d{{1,9}})", challenge)
        if not parts or len(parts[2]) % 4 or int(parts[3]) not in limits.SCRAM_ITERATIONS:
            raise ChronikError(f"{self.address} sent an invalid SCRAM challenge; check the broker's address")
        password = settings.password.encode(errors="surrogateescape")
        salted = hashlib.pbkdf2_hmac(digest, password, base64.b64decode(parts[2]), int(parts[3]))
        client_final = f"c=biws,r={parts[1]}"
        auth_message = f"{client_first_bare},{challenge},{client_final}".encode(errors="surrogateescape")
        client_key = hmac.digest(salted, b"Client Key", digest)
        signature = hmac.digest(hashlib.new(digest, client_key).digest(), auth_message, digest)
        proof = bytes(left ^ right for left, right in zip(client_key, signature, strict=True))
        verifier = self._sasl_exchange(f"{client_final},p={base64.b64encode(proof).decode()}").partition(",")[0]
        expected = base64.b64encode(hmac.digest(hmac.digest(salted, b"Server Key", digest), auth_message, digest))
        if not hmac.compare_digest(verifier.encode(), b"v=" + expected):
            raise ChronikError(f"{self.address} sent an invalid SCRAM server signature; check the broker's address")
