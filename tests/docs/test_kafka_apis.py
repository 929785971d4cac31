"""The table of APIs in docs/reference/kafka-apis.md matches the versions that the broker advertises."""

import re
from typing import get_args

import chronik
from chronik import _chronik
from chronik.testing import Connection
from tests.support.paths import DOCS

ROW = re.compile(r"^\| (\d+) \| (\w+) \| (\d+) \| (\d+) \| ([\d.]+) \|$", re.MULTILINE)


def advertised_versions(**options):
    with chronik.Cluster(1, **options) as cluster, Connection(cluster.bootstrap_servers) as connection:
        return connection.api_versions()


def test_the_table_lists_every_api_with_its_versions_and_first_release():
    by_release = {release: advertised_versions(kafka_version=release) for release in get_args(chronik.KafkaVersion)}
    expected = {}
    for key, (lowest, highest) in advertised_versions().items():
        expected[key] = (lowest, highest, next(release for release, apis in by_release.items() if key in apis))
    rows = ROW.findall((DOCS / "reference/kafka-apis.md").read_text())
    assert {int(key): (int(lowest), int(highest), since) for key, _, lowest, highest, since in rows} == expected
    for key, name, _, highest, _ in rows:
        assert _chronik.encode_request(name, int(highest), {})[0] == int(key)
