"""Generates the reference of the control API from its table of routes."""

import inspect
import json
import re

import chronik
from chronik._control import limits
from chronik._control.routes import ROUTES, Route
from tests.support.paths import DOCS

PATH = DOCS / "reference" / "control-api.md"
PREFIXES = {
    chronik.Cluster: "",
    chronik.Node: "/nodes/ID",
    chronik.Interception: "/handles/ID",
    chronik.Fault: "/handles/ID",
}
PAGES = {chronik.Cluster: "cluster", chronik.Node: "node", chronik.Interception: "cluster", chronik.Fault: "node"}

INTRODUCTION = f"""# Control API

The control API offers the methods of a test cluster over HTTP. [The guide](../testing/other-languages.md) shows how to
start it, with examples. `chronik-server` does not have it.

## Requests

Every call is `POST $CHRONIK_CONTROL_URL/METHOD`, with a JSON object of the method's keyword arguments as the body. An
empty body means no arguments, and `Content-Type` is ignored. Calls can run concurrently.

- A node is given by its id, and a duration as a number of seconds, unless its name is `ms`.
- A key or value that is a string is written as UTF-8, `null` as null, and anything else as JSON. For other bytes, pass
  `key_base64`, `value_base64` or `values_base64`.
- Instead of `values`, `/produce_many` takes `records`, in the form that results have, and copies their keys, values
  and headers.
- `timestamp` is milliseconds since the Unix epoch, or ISO 8601 text.
- `headers` is an object, or a list in the form that records have.
- `schema` is the text or the JSON of a schema, a subject, or a schema id. It is never a path.
- `where` is an object with the `key`, the `value` or both that a record must have, byte for byte.
- `offsets` has the form that `/committed` returns, such as `{{"orders": {{"0": 2}}}}`.
- An ACL is an object with the fields of [`Acl`](python/cluster.md#chronikacl).

## Responses

A successful call has the status 200 and the body `{{"result": ...}}`. If it has issued warnings, the field `warnings`
lists them, and they are also printed to standard error.

A record has the fields of [`chronik consume --json`](chronik.md#consume), except `served_by`: `topic`, `partition`,
`offset`, `timestamp`, `key`, `value` and `headers`. Bytes that are not UTF-8 are in `key_base64` or `value_base64`
instead. A key or value with a schema is also decoded, as `key_decoded` or `value_decoded`.

A failed call has the body `{{"error": {{"type": ..., "message": ...}}}}`. The type is the name of
[an exception](python/errors.md), or `RequestError` if the request itself is not acceptable. A `KafkaError` also has
`code`. A request that is rejected for its form or its arguments changes nothing. Like any producer, `/produce` first
creates a missing topic, which remains if the broker then rejects the record for its partition or its size.

| Status | Cause |
|---|---|
| 400 | Malformed HTTP or JSON, or an unknown, missing or invalid argument |
| 403 | The token is missing or wrong, the request comes from a browser, or its `Host` is not loopback |
| 404 | The method, node, handle, topic or group does not exist |
| 405 | The HTTP method is not POST |
| 409 | The current state does not allow the call, the topic exists, or {limits.OPEN_HANDLES_MAX:,} handles are open |
| 413 | The body is larger than {limits.BODY_BYTES_MAX >> 20} MiB |
| 422 | A wait has timed out, or the cluster has responded with a Kafka error |
| 429 | {limits.CONNECTIONS_MAX} connections are open |

## Handles

A method whose result is a handle returns a number, the `ID` in `/handles/ID/METHOD`. `/handles/ID/remove` does what
the end of a `with` block does in Python: it ends a fault, or frees a snapshot.
The {limits.ENDED_HANDLES_MAX:,} most recently ended faults can still be read.
`/restore` takes the handle of a snapshot.

The handle of a scope has all methods of the cluster, as in `/handles/ID/records` and `/handles/ID/nodes/2/kill`. It
shows only the records that were committed after `/scope`, and its removal ends the faults that were injected through
it.

## Methods

Each method links to its full description. An argument without a default value is required.
"""


def arguments_of(route: Route) -> str:
    def show(parameter: inspect.Parameter) -> str:
        if parameter.kind == parameter.VAR_KEYWORD:
            return f"the {parameter.name} by name"
        default = "" if parameter.default is parameter.empty else f"={json.dumps(parameter.default)}"
        return f"`{parameter.name}{default}`"

    return ", ".join(map(show, route.parameters().values()))


def row(route: Route) -> str:
    path = f"`{PREFIXES[route.owner]}/{route.name}`"
    if route.function is None:
        path = f"[{path}](python/{PAGES[route.owner]}.md#{route.owner.__name__.lower()}{route.name})"
    first_sentence = re.split(r"(?<=\.)\s", inspect.getdoc(route.definition()))[0]
    summary = re.sub(r":\w+:`|``", "`", first_sentence).removesuffix(".")
    return f"| {path} | {summary} | {arguments_of(route)} | {route.result} |\n"


def render() -> str:
    """Returns the whole page."""
    header = "| Path | Description | Arguments | Result |\n|---|---|---|---|\n"
    return INTRODUCTION + "".join(
        f"\n### {title}\n\n{header}{''.join(map(row, rows))}" for title, rows in ROUTES.items()
    )
