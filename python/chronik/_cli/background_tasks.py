"""Reads the progress of a chronik node's background tasks from its HTTP listener."""

import base64
import contextlib
import json
from urllib.parse import urlsplit
lazy import http.client

from .._kafka.connection.settings import Settings
from .._kafka.protocol.messages import FieldDict
from .._kafka.protocol.security import OAUTHBEARER
from ..errors import ChronikError
from . import limits
from .failures import UsageError

_TASK_FIELDS = ("node", "kind", "topic", "partition", "done", "total", "unit")


def fetch_tasks_over_http(url: str, settings: Settings) -> FieldDict:
    """Queries a node's HTTP listener, which responds even while the node is still opening its logs."""
    try:
        parts = urlsplit(url if "://" in url else f"{'https' if settings.tls else 'http'}://{url}")
        host, port = parts.hostname, parts.port
    except ValueError:
        host = None
    if not host or parts.scheme not in ("http", "https") or parts.username is not None:
        raise UsageError("--http is not a valid URL; expected http://HOST:PORT or https://HOST:PORT")
    if settings.tls and parts.scheme == "http":
        raise UsageError(f"--http would be unencrypted, but security.protocol is {settings.protocol}; use https://")
    try:
        connection = (
            http.client.HTTPSConnection(host, port, timeout=settings.timeout, context=settings.tls)
            if parts.scheme == "https"
            else http.client.HTTPConnection(host, port, timeout=settings.timeout)
        )
        with contextlib.closing(connection):
            connection.request("GET", f"{parts.path.rstrip('/')}/api/progress", headers=authorization_header(settings))
            with connection.getresponse() as response:
                status, body = response.status, json.loads(response.read(limits.HTTP_BODY_BYTES_MAX))
        if status != http.HTTPStatus.OK:
            raise ChronikError(f"{url} returned HTTP {status}: {body['error']}")
        return {"total": body["total"], "work": [{name: task[name] for name in _TASK_FIELDS} for task in body["work"]]}
    except OSError as error:
        raise ChronikError(f"cannot reach {url}: {error}; check that the node was started with --http") from None
    except http.client.HTTPException, ValueError, LookupError, TypeError:
        raise ChronikError(f"{url} is not a chronik node; use the URL of a node's HTTP listener") from None


def authorization_header(settings: Settings) -> dict[str, str]:
    """Returns the HTTP header for the SASL credentials, if there are any."""
    if settings.mechanism is None:
        return {}
    if settings.mechanism == OAUTHBEARER:
        return {"Authorization": f"Bearer {settings.token()}"}
    credentials = f"{settings.user}:{settings.password}".encode(errors="surrogateescape")
    return {"Authorization": f"Basic {base64.b64encode(credentials).decode()}"}
