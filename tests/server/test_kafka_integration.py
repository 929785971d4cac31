"""A few classes of Apache Kafka's own integration tests pass. `make kafka-tests` runs all of them."""

import pytest

from tests.support.tiers import long
from tests.tools.kafka_tests.__main__ import main
from tests.tools.kafka_tests.jvm import missing_requirement

# Includes the first download of the jars.
TIMEOUT_SECONDS = 900
# They cover the Java and the Scala harness, and need the jars of only one release.
TESTS = (
    "AuthorizerIntegrationTest.testProduceWith*",
    "DeleteRecordsRequestTest",
    "LeaveGroupRequestTest",
    "OffsetCommitRequestTest",
    "UserScramCredentialsCommandTest",
)

pytestmark = [long("needs a JDK, Maven and unshare"), pytest.mark.timeout(TIMEOUT_SECONDS)]


@pytest.fixture
def kafka_tests(tmp_path):
    if missing := missing_requirement():
        pytest.skip(missing)
    return lambda *arguments: main(["--output", str(tmp_path), "--jobs", "2", *arguments])


def test_kafkas_tests_pass_in_a_rerun_after_a_timeout(kafka_tests, capsys):
    assert kafka_tests("--timeout", "0.01", "--only", "DeleteRecordsRequestTest") == 1
    assert "failed: timed out after 0.01 s" in capsys.readouterr().out
    assert kafka_tests("--rerun", "--only", *TESTS) == 0
