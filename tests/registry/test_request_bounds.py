"""Request bodies that would exceed the stack or the memory of a node are rejected."""

import json

import pytest

import chronik
from tests.support.web import WebClient

RESERVED_KEY = "$serde_json::private::RawValue"
LONG_REFERENCE = {"name": "n" * 1025, "subject": "other", "version": 1}


@pytest.mark.parametrize(
    ("method", "path", "body", "message"),
    [
        ("PUT", "/config", {"defaultRuleSet": {RESERVED_KEY: 1}}, "is not allowed"),
        ("POST", "/subjects/a/versions", {"schema": '"int"', "ruleSet": {"a": {RESERVED_KEY: "[]"}}}, "is not allowed"),
        ("POST", "/subjects/a/versions", {"schema": '"int"', "references": [LONG_REFERENCE]}, "longer than 1024 bytes"),
    ],
    ids=["reserved key in a config", "reserved key in a rule set", "long reference name"],
)
def test_body_is_rejected(method, path, body, message):
    with chronik.Cluster(1, schema_registry=True) as cluster:
        client = WebClient(cluster.schema_registry_url)
        status, _, text = client.request(path, method, {"Content-Type": "application/json"}, json.dumps(body))
    assert status in {400, 422}
    assert message in json.loads(text)["message"]
