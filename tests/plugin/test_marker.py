"""The options `topics=` and `env=` of `@pytest.mark.chronik`."""

import chronik
from chronik.testing import Connection

TESTS = """
import os
import pytest
from chronik.testing import Connection

def partitions(address):
    with Connection(address) as connection:
        return {topic.name: len(topic.partitions) for topic in connection.metadata().topics}

@pytest.fixture
def application():
    return os.environ["BROKERS"]

@pytest.mark.parametrize("run", [1, 2])
@pytest.mark.chronik(nodes=1, topics={"orders": 3}, env="BROKERS")
def test_variable_is_set_before_other_fixtures(application, chronik_cluster, run):
    assert application == chronik_cluster.bootstrap_servers
    assert partitions(application)["orders"] == 3
    chronik_cluster.delete_topic("orders")

def test_variable_is_removed_afterwards():
    assert "BROKERS" not in os.environ

@pytest.mark.chronik(env=["URL=kafka://{address}", 'JSON={"port": {port}}'])
class TestOuterMarker:
    @pytest.mark.chronik(nodes=1, topics=["kept"])
    def test_no_fixture_is_needed(self):
        address = os.environ["URL"].removeprefix("kafka://")
        assert "kept" in partitions(address)
        assert os.environ["JSON"] == '{"port": %s}' % address.partition(":")[2]

@pytest.mark.chronik(topics={"bills": 2}, env={"BROKERS": "{bootstrap_servers}"})
def test_session_cluster(chronik_session_cluster, application):
    assert application == chronik_session_cluster.bootstrap_servers
    assert partitions(application)["bills"] == 2

@pytest.mark.chronik(env="URL={adress}")
def test_misspelt_placeholder():
    pass
"""


def test_the_marker_creates_topics_and_sets_variables(pytester):
    pytester.makepyfile(TESTS)
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(passed=5, errors=1)
    result.stdout.fnmatch_lines(["*URL has the unknown placeholder {adress}*did you mean 'address'?"])


def test_the_marker_deletes_only_its_own_topics_from_an_external_cluster(pytester):
    pytester.makepyfile(TESTS)
    with chronik.Cluster(1, topics=["kept"]) as external:
        result = pytester.runpytest_subprocess("--chronik-bootstrap", external.bootstrap_servers)
        result.assert_outcomes(passed=5, errors=1)
        with Connection(external.bootstrap_servers) as connection:
            assert [topic.name for topic in connection.metadata().topics] == ["kept"]
