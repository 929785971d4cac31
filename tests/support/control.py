"""A client of the control API, as a program in another language would write it."""

import contextlib
import json
from collections.abc import Iterator
from http.client import HTTPConnection
from typing import Any
from urllib.parse import urlsplit

import chronik
from chronik._cli.control import serving_control


class Control:
    """Calls the control API at a URL. Calling the object asserts that the request succeeds, and returns its result."""

    def __init__(self, url: str) -> None:
        self.url = urlsplit(url)

    def __call__(self, method: str, /, **arguments: object) -> Any:
        status, content = self.post(method, json.dumps(arguments).encode())
        assert status == 200, content
        return content["result"]

    def post(self, method: str, body: Any = b"", headers: dict[str, str] | None = None) -> tuple[int, Any]:
        return self.send("POST", f"{self.url.path}/{method}", body, headers)

    def send(self, verb: str, path: str, body: Any = b"", headers: dict[str, str] | None = None) -> tuple[int, Any]:
        with contextlib.closing(HTTPConnection(self.url.netloc, timeout=60)) as connection:
            connection.request(verb, path, body, headers or {})
            response = connection.getresponse()
            return response.status, json.loads(response.read())


@contextlib.contextmanager
def control_of(cluster: chronik.Cluster) -> Iterator[Control]:
    """Serves the control API as `--control` does, but in this process."""
    with serving_control(cluster) as url:
        yield Control(url)
