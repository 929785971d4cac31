"""Requests to a node of a cluster in this process, without a socket.

The node treats them as internal requests of the embedding program. They need no authentication, and ACLs, quotas and
interceptions do not apply to them.
"""

import struct
from collections.abc import Callable

from ... import _chronik
from ..._common import clock
from ...errors import AddressError, ClusterTimeoutError
from .. import limits
from ..exceptions import raise_for_error
from ..protocol.messages import FieldDict
from ..protocol.versions import VERSIONS

# The client id under which the timeline shows these requests.
CLIENT_ID = "cluster"
# API key, version, correlation id and the length of the client id.
_HEADER = struct.Struct(">hhih")
_CLIENT_ID_BYTES = CLIENT_ID.encode()
_CORRELATION_ID_BYTES = 4

ResponseWait = Callable[[list[_chronik.PendingResponse], float], bytes | None]
"""Returns the first response to any of the requests, or None if none arrives within a number of seconds."""


class InProcessConnection:
    """The counterpart of ``NegotiatedConnection`` for one node of a cluster in this process."""

    def __init__(self, engine: _chronik.Cluster, node: int, timeout: float, wait: ResponseWait) -> None:
        """A request fails after ``timeout`` seconds."""
        self.address = f"node {node}"
        self.timeout = timeout
        self._engine = engine
        self._node = node
        self._wait = wait

    def close(self) -> None:
        """Does nothing, because the connection holds no resource."""

    def api_versions(self) -> dict[int, tuple[int, int]]:
        """Returns the lowest and highest version of each API key."""
        response = self.ask("ApiVersions", 0)
        raise_for_error(response["error_code"], f"ApiVersions at {self.address}")
        return {api["api_key"]: (api["min_version"], api["max_version"]) for api in response["api_keys"]}

    def version(self, api: str) -> int:
        """Returns the newest version of a request that the client knows. The node supports all of them."""
        return VERSIONS[api][1]

    def request(self, api: str, /, **fields: object) -> FieldDict:
        """Sends a request in the newest version, and returns its response."""
        return self.ask(api, self.version(api), **fields)

    def ask(self, api: str, version: int, /, **fields: object) -> FieldDict:
        """Sends a request in the given version, and returns its response."""
        return self.finish(api, version, self.start(api, version, **fields))

    def start(self, api: str, version: int, /, **fields: object) -> _chronik.PendingResponse:
        """Sends a request without waiting for its response."""
        key, body = _chronik.encode_request(api, version, fields)
        header = _HEADER.pack(key, version, 0, len(_CLIENT_ID_BYTES)) + _CLIENT_ID_BYTES
        return self._engine.send_request(self._node, header + body)

    def finish(self, api: str, version: int, pending: _chronik.PendingResponse) -> FieldDict:
        """Waits for the response to a request that was sent with ``start``."""
        try:
            response = self._wait([pending], self.timeout)
        except AddressError as error:
            raise AddressError(f"no response to {api} from {self.address}: {error}") from None
        if response is None:
            raise ClusterTimeoutError(f"no response to {api} from {self.address} within {self.timeout:g} s")
        return _chronik.decode_response(api, version, response[_CORRELATION_ID_BYTES:])


def first_response(
    requests: list[_chronik.PendingResponse], seconds: float, is_aborted: Callable[[], bool]
) -> bytes | None:
    """Returns the first response to any of the requests, or None if none arrives in time.

    The response ends the wait immediately. The wait is divided into slices only so that signal handlers and other
    greenlets can run.
    """
    deadline = clock.monotonic() + seconds
    is_green = clock.active_greenlet_library() is not None
    slice_ms = limits.GREEN_WAIT_SLICE_MS if is_green else limits.WAIT_SLICE_MS
    while (response := _chronik.first_response(requests, slice_ms)) is None:
        if is_aborted():
            raise AddressError("the request was cancelled")
        if clock.monotonic() >= deadline:
            break
        if is_green:
            clock.sleep(slice_ms / 1000)
    return response
