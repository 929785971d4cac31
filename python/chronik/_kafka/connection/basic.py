"""Sends requests to one broker over a socket, and reads their responses."""

import contextlib
import socket
import struct
from datetime import timedelta
lazy import ssl

from ... import _chronik
from ..._common.durations import Duration, duration
from ..._platform import system
from ...errors import AddressError, ClusterTimeoutError, DecodeError
from ..exceptions import raise_for_error
from ..protocol.codec import Reader
from ..protocol.messages import FieldDict
from ..protocol.versions import VERSIONS
from . import sasl
from .credential_registry import Credentials, credentials_for

_FRAME_BYTES_MAX = 100 << 20


def parse_address(address: str) -> tuple[str, int]:
    """Returns the host and port of the first address in a comma-separated list of bootstrap servers."""
    host, _, port = address.split(",", maxsplit=1)[0].strip().rpartition(":")
    if not host or not port.isdigit():
        raise AddressError(f"invalid address {address!r}; expected host:port")
    return host.strip("[]"), int(port)


class SocketConnection:
    """The base of ``chronik.testing.Connection`` and ``NegotiatedConnection``. Not thread-safe."""

    def __init__(
        self,
        address: str,
        *,
        timeout: Duration,
        client_id: str,
        source_host: str | None = None,
        user: str | None = None,
    ) -> None:
        """Connects, and authenticates if the address belongs to a secured cluster in this process."""
        self.address = address
        self.client_id = client_id
        self._correlation_id = 0
        if isinstance(timeout, timedelta):
            timeout = duration("timeout", timeout)
        try:
            source = None if source_host is None else (source_host, 0)
            self.socket = socket.create_connection(parse_address(address), timeout=timeout, source_address=source)
        except OSError as error:
            raise AddressError(f"cannot connect to {address}: {error}") from error
        try:
            # On macOS this fails if the node has already reset the connection, which the first request then reports.
            with contextlib.suppress(OSError):
                self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            credentials = credentials_for(address, user)
            if credentials is not None:
                self._secure_with(credentials)
        except BaseException:
            self.close()
            raise

    def _secure_with(self, credentials: Credentials) -> None:
        if credentials.context is not None:
            self._start_tls(credentials.context)
        if (password := credentials.password) is not None:
            identity = sasl.Identity("PLAIN", credentials.user, lambda: password)
            sasl.authenticate(self._request_in_oldest_version, self.address, identity)

    def _request_in_oldest_version(self, api: str, /, **fields: object) -> FieldDict:
        return self.ask(api, VERSIONS[api][0], **fields)

    def _start_tls(self, context: ssl.SSLContext) -> None:
        try:
            self.socket = context.wrap_socket(self.socket, server_hostname=parse_address(self.address)[0])
        except OSError as error:
            raise AddressError(f"TLS handshake with {self.address} failed: {error}") from error

    def close(self) -> None:
        """Closes the connection. Does nothing if it is already closed."""
        self.socket.close()

    def abort(self) -> None:
        """Shuts the connection down from any thread. A thread that waits for a response gets ``AddressError``."""
        system.abort_socket(self.socket)

    def send(self, key: int, version: int, body: bytes) -> int:
        """Sends an encoded request body with the given API key and version, and returns its correlation ID."""
        self._correlation_id += 1
        client_id = self.client_id.encode()
        header = struct.pack(">hhih", key, version, self._correlation_id, len(client_id)) + client_id
        try:
            self.socket.sendall(struct.pack(">i", len(header) + len(body)) + header + body)
        except OSError as error:
            raise AddressError(f"lost the connection to {self.address}: {error}") from error
        return self._correlation_id

    def receive(self, correlation: int) -> Reader:
        """Reads the next response, which must have the given correlation ID, and returns a reader of its body."""
        length = struct.unpack(">i", self._read_exactly(4))[0]
        if not 4 <= length <= _FRAME_BYTES_MAX:
            raise DecodeError(f"invalid response size of {length} bytes from {self.address}")
        reader = Reader(self._read_exactly(length))
        if (received := reader.int32()) != correlation:
            raise DecodeError(f"response from {self.address} has correlation ID {received}; expected {correlation}")
        return reader

    def call(self, key: int, version: int, body: bytes) -> Reader:
        """Sends an encoded request as :meth:`send` does, and returns its response as :meth:`receive` does."""
        return self.receive(self.send(key, version, body))

    def start(self, api: str, version: int, /, **fields: object) -> int:
        """Sends a request as :meth:`ask` does, without waiting. Returns the correlation ID for :meth:`finish`."""
        key, body = _chronik.encode_request(api, version, fields)
        return self.send(key, version, body)

    def finish(self, api: str, version: int, correlation: int) -> FieldDict:
        """Returns the response to a request from :meth:`start`. Responses arrive in the order of the requests."""
        reader = self.receive(correlation)
        return _chronik.decode_response(api, version, reader.take(reader.remaining))

    def ask(self, api: str, version: int, /, **fields: object) -> FieldDict:
        """Sends any Kafka request and waits for its response.

        Args:
            api: The API name, such as ``"DeleteTopics"``.
            version: The request version.
            **fields: The fields of Kafka's schema in snake case. Omitted fields have Kafka's defaults. Structures are
                dicts, and topic IDs are strings.

        Returns:
            The fields of the response, in the same form.

        Raises:
            InvalidValueError: The API, the version or a field is unknown.

        Example:
            responses = connection.ask("DeleteTopics", 3, topic_names=["orders"])["responses"]
        """
        return self.finish(api, version, self.start(api, version, **fields))

    def _read_exactly(self, length: int) -> bytes:
        try:
            data = bytearray(self.socket.recv(length))
            while len(data) < length:
                chunk = self.socket.recv(min(length - len(data), 1 << 20))
                if not chunk:
                    raise AddressError(f"{self.address} closed the connection")
                data += chunk
        except TimeoutError as error:
            seconds = self.socket.gettimeout()
            raise ClusterTimeoutError(f"no response from {self.address} within {seconds} s") from error
        except AddressError:
            raise
        except OSError as error:
            raise AddressError(f"lost the connection to {self.address}: {error}") from error
        return bytes(data)

    def api_versions(self) -> dict[int, tuple[int, int]]:
        """Returns the lowest and highest supported version for each API key."""
        response = self.ask("ApiVersions", 0)
        raise_for_error(response["error_code"], f"ApiVersions at {self.address}")
        return {api["api_key"]: (api["min_version"], api["max_version"]) for api in response["api_keys"]}
