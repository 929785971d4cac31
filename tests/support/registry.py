"""A client for the Schema Registry's REST API, and schemas for its tests."""

import json
from dataclasses import dataclass

from chronik.testing import wait_for
from tests.support.web import WebClient


def record(*fields, name="Order"):
    """Returns the text of an Avro record. A field is a name, which makes it a required int, or a dict."""
    fields = [{"name": field, "type": "int"} if isinstance(field, str) else field for field in fields]
    return json.dumps({"type": "record", "name": name, "fields": fields}, separators=(",", ":"))


def optional(name):
    return {"name": name, "type": "int", "default": 0}


@dataclass
class Registry:
    web: WebClient

    @classmethod
    def of(cls, target):
        """Returns a client for a cluster or a node."""
        return cls(WebClient(target.schema_registry_url))

    def send(self, method, path, /, **fields):
        """Sends one request with `fields` as its body. Returns the status and the parsed response."""
        body = json.dumps(fields) if method in ("POST", "PUT") else None
        status, _, text = self.web.request(path, method, {"Content-Type": "application/json"}, body)
        return status, json.loads(text) if text else None

    def call(self, method, path, /, **fields):
        """Like `send`, but retries after a 5xx response, as clients do."""
        responses = []
        wait_for(lambda: responses.append(self.send(method, path, **fields)) or responses[-1][0] < 500, 60)
        return responses[-1]

    def ok(self, method, path, /, **fields):
        status, response = self.call(method, path, **fields)
        assert status in (200, 204), response
        return response

    def error(self, method, path, /, **fields):
        """Returns the error of a request as "code message", without its advice."""
        status, response = self.call(method, path, **fields)
        assert status >= 400, response
        assert str(response["error_code"]).startswith(str(status))
        return f"{response['error_code']} {response['message']}"

    def code(self, method, path, /, **fields):
        return int(self.error(method, path, **fields).split()[0])

    def get(self, path):
        return self.ok("GET", path)

    def register(self, subject, schema, query="", **fields):
        """Registers a schema, and returns its id and version."""
        response = self.ok("POST", f"/subjects/{subject}/versions{query}", schema=schema, **fields)
        return response["id"], response["version"]

    def purge(self, path):
        """Deletes a subject or a version permanently."""
        for query in ("", "?permanent=true"):
            status, response = self.send("DELETE", path + query)
            # After a 5xx response the deletion may have taken effect, and then the retry finds nothing to delete.
            assert status == 200 or (status >= 500 and self.call("DELETE", path + query)[0] in (200, 404)), response
