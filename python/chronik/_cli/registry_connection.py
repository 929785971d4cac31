"""The HTTP connection of the commands to a Schema Registry."""

import base64
import contextlib
import itertools
import os
from collections.abc import Iterator
from urllib.parse import unquote, urlsplit

# Lazy, because it loads `ssl`.
lazy import http.client

from .._cluster.launch import REGISTRY_VARIABLE
from .._kafka.connection.settings import Settings
from .._schemas.registry import Registry
from ..errors import AddressError, ChronikError
from . import limits
from .background_tasks import authorization_header
from .failures import UsageError
from .run_setup import DEFAULT_REGISTRY_PORT

DEFAULT_URL = f"localhost:{DEFAULT_REGISTRY_PORT}"
_MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"


def configured_url(option: str | None) -> str | None:
    """Returns the value of ``--schema-registry``, or else that of the environment variable."""
    return option or os.environ.get(REGISTRY_VARIABLE) or None


@contextlib.contextmanager
def open_registry(urls: str, settings: Settings) -> Iterator[Registry]:
    """Yields a client for comma-separated URLs, which are tried in order. It connects at its first request.

    Threads may share the client. Each concurrent request has its own connections.
    """

    def create_servers() -> list[_Server]:
        return [_Server(url.strip(), settings) for url in urls.split(",")]

    idle = [create_servers()]

    def send(method: str, target: str, body: bytes) -> tuple[int, bytes]:
        try:
            servers = idle.pop()
        except IndexError:
            servers = create_servers()
        try:
            for _ in servers[1:]:
                with contextlib.suppress(AddressError):
                    return servers[0].send(method, target, body)
                servers.append(servers.pop(0))
            return servers[0].send(method, target, body)
        finally:
            idle.append(servers)

    try:
        yield Registry(send, settings.timeout)
    finally:
        for server in itertools.chain.from_iterable(idle):
            server.close()


class _Server:
    """One URL of a registry, with a persistent connection."""

    def __init__(self, url: str, settings: Settings) -> None:
        self._connection: http.client.HTTPConnection
        try:
            parts = urlsplit(url if "://" in url else f"{'https' if settings.tls else 'http'}://{url}")
            if not parts.hostname or parts.scheme not in ("http", "https") or not url.isascii():
                raise ValueError(parts.scheme)
            self._connection = (
                http.client.HTTPSConnection(parts.hostname, parts.port, timeout=settings.timeout, context=settings.tls)
                if parts.scheme == "https"
                else http.client.HTTPConnection(parts.hostname, parts.port, timeout=settings.timeout)
            )
        except ValueError, http.client.InvalidURL:
            # The URL is not quoted, because it may contain a password.
            raise UsageError(
                f"--schema-registry or {REGISTRY_VARIABLE} is not a valid URL; expected http://HOST:PORT or "
                "https://HOST:PORT"
            ) from None
        user_info, _, address = parts.netloc.rpartition("@")
        self._shown, self._prefix = f"{parts.scheme}://{address}", parts.path.rstrip("/")
        self._headers = {"Accept": _MEDIA_TYPE, "Content-Type": _MEDIA_TYPE, "User-Agent": "chronik"}
        if user_info := unquote(user_info) or settings.registry_user_info:
            self._headers["Authorization"] = f"Basic {base64.b64encode(os.fsencode(user_info)).decode()}"
        elif parts.scheme == "https" or not settings.tls:
            # Credentials that are encrypted on their way to the brokers are never sent unencrypted.
            self._headers |= authorization_header(settings)

    def send(self, method: str, target: str, body: bytes) -> tuple[int, bytes]:
        try:
            if self._connection.sock is not None:
                # The server may have closed the idle connection.
                with contextlib.suppress(ConnectionError):
                    return self._exchange(method, target, body)
                self.close()
            return self._exchange(method, target, body)
        except (OSError, UnicodeError, http.client.HTTPException) as error:
            self.close()
            raise AddressError(
                f"cannot reach the Schema Registry at {self._shown}: {error}; "
                f"check --schema-registry or {REGISTRY_VARIABLE}, and the TLS properties"
            ) from None
        except BaseException:
            # After Ctrl-C, the connection is in the middle of an exchange.
            self.close()
            raise

    def close(self) -> None:
        self._connection.close()

    def _exchange(self, method: str, target: str, body: bytes) -> tuple[int, bytes]:
        self._connection.request(method, self._prefix + target, body or None, self._headers)
        with self._connection.getresponse() as response:
            content = response.read(limits.REGISTRY_BODY_BYTES_MAX + 1)
        if len(content) > limits.REGISTRY_BODY_BYTES_MAX:
            self.close()
            raise ChronikError(f"{self._shown} sent more than {limits.REGISTRY_BODY_BYTES_MAX:,} bytes; check the URL")
        if response.length:
            raise ConnectionError("the connection was closed in the middle of a response")
        return response.status, content
