"""A connection to any Kafka-compatible broker, with TLS, version negotiation and SASL authentication."""

lazy import ssl

from ... import _chronik
from ...errors import AddressError, ChronikError, DecodeError
from ..protocol.messages import FieldDict
from ..protocol.security import OAUTHBEARER
from ..protocol.versions import VERSIONS
from . import sasl
from .basic import SocketConnection
from .settings import Settings


class NegotiatedConnection(SocketConnection):
    """A connection that has negotiated request versions, and set up TLS and SASL according to ``Settings``."""

    def __init__(self, address: str, settings: Settings) -> None:
        """Connects, negotiates versions and authenticates."""
        super().__init__(address, timeout=settings.response_timeout, client_id=settings.client_id)
        try:
            if settings.tls is not None:
                self._start_verified_tls(settings.tls)
            self._advertised_versions = super().api_versions()
            if settings.mechanism is not None:
                secret = settings.token if settings.mechanism == OAUTHBEARER else lambda: settings.password
                identity = sasl.Identity(settings.mechanism, settings.user, secret, settings.is_delegation_token)
                sasl.authenticate(self.request, address, identity)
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

    def _start_verified_tls(self, context: ssl.SSLContext) -> None:
        """Starts TLS, and reports an untrusted certificate with an error that is not retried."""
        try:
            self._start_tls(context)
        except AddressError as error:
            if not isinstance(error.__cause__, ssl.SSLCertVerificationError):
                raise
            raise ChronikError(
                f"the certificate of {self.address} is not trusted: {error.__cause__.verify_message.rstrip('.')}; "
                "check it, the host name and ssl.ca.location"
            ) from None
