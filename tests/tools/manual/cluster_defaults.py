"""Lists the broker defaults that a test cluster changes, as a running cluster reports them."""

from collections.abc import Iterator

import chronik
from chronik.testing import Connection
from tests.support.paths import DOCS

PATH = DOCS / "reference" / "test-defaults.md"
BROKER_RESOURCE = 4
# The sources of a value in a DescribeConfigs response.
STATIC, DEFAULT = 4, 5
# These settings identify the node, so they differ between nodes and runs.
IDENTITY = {"advertised.listeners", "broker.id", "broker.rack", "listeners", "log.dir", "log.dirs", "node.id"}

INTRODUCTION = """# Defaults of test clusters

`chronik.Cluster`, the pytest fixtures, `chronik cluster` and `chronik run` change these [broker settings](settings.md),
so that groups do not wait, leaders stay where a test has put them, and every SASL mechanism works. Your own settings
override them. [Security options](../testing/security.md) and [snapshot files](../testing/snapshots.md#snapshot-files)
change further settings.

| Setting | In a test cluster | Usual default |
|---|---|---|
"""


def changed_defaults() -> Iterator[tuple[str, str, str]]:
    """Yields the name, the value and the usual default of each changed setting."""
    broker = {"resource_type": BROKER_RESOURCE, "resource_name": "1", "configuration_keys": None}
    with chronik.Cluster(1) as cluster, Connection(cluster.bootstrap_servers) as connection:
        (result,) = connection.ask("DescribeConfigs", 4, resources=[broker], include_synonyms=True)["results"]
    for setting in result["configs"]:
        if setting["config_source"] == STATIC and setting["name"] not in IDENTITY:
            (default,) = (synonym["value"] for synonym in setting["synonyms"] if synonym["source"] == DEFAULT)
            if setting["value"] != default:
                yield setting["name"], setting["value"], default


def render() -> str:
    """Returns the whole page."""
    return INTRODUCTION + "".join("| `{}` | `{}` | `{}` |\n".format(*row) for row in sorted(changed_defaults()))
