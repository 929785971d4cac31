"""The checks of `make chaos` detect each kind of fault, and distinguish it from an artefact of the client."""

from contextlib import closing
from logging import Logger

import pytest

from chronik.testing import wait_for
from tests.support.tiers import slow
from tests.tools.chaos.acknowledgements import (
    Kind,
    Report,
    Stored,
    compare,
    find_inferred_successes,
)
from tests.tools.chaos.coordinated import PARTITIONS, Committer, TransactionWriter
from tests.tools.chaos.producer import ReportingProducer
from tests.tools.chaos.reassignments import read_replica

TIMEOUT = 60
REPORTS = [Report(value, offset) for offset, value in enumerate("abc")]


def stored(values: str) -> list[Stored]:
    return [Stored(offset, value) for offset, value in enumerate(values)]


def kinds(*arguments) -> set[Kind]:
    return {difference.kind for difference in compare(*arguments)}


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        (stored("ab"), {Kind.LOST}),
        ([], {Kind.LOST}),
        (stored("abcc"), {Kind.DUPLICATED}),
        ([*stored("abc"), Stored(3, "c", producer_epoch=1)], {Kind.RESENT}),
        (stored("acb"), {Kind.REORDERED, Kind.WRONG_OFFSET}),
        (stored("abcx"), {Kind.NEVER_SENT}),
        ([*stored("ab"), Stored(3, "c")], {Kind.GAP, Kind.WRONG_OFFSET}),
    ],
)
def test_a_fault_is_detected_in_one_replica_and_in_all(records, expected):
    assert kinds(REPORTS, {1: records, 2: records}) == expected
    differences = compare(REPORTS, {1: stored("abc"), 2: records})
    assert {(kind, node) for kind, node, _ in differences} == {(Kind.DIVERGED, None), *((kind, 2) for kind in expected)}


@pytest.mark.parametrize("values", ["abc", "abcd"])
def test_a_failed_send_is_reported_whether_or_not_it_is_stored(values):
    assert kinds([*REPORTS, Report("d", None, "timed out")], {1: stored(values)}) == {Kind.NOT_ACKNOWLEDGED}


def test_an_inferred_success_explains_only_the_offset_of_its_own_record():
    reports = [*REPORTS, Report("d", None)]
    assert kinds(reports, {1: stored("abcd")}, {3}) == {Kind.OFFSET_NOT_RECEIVED}
    assert kinds(reports, {1: stored("abcd")}, {2}) == {Kind.WRONG_OFFSET}
    assert kinds(reports, {1: stored("abc")}, {3}) == {Kind.LOST}


@slow("delays a response")
@pytest.mark.parametrize("error", ["REQUEST_TIMED_OUT", "DUPLICATE_SEQUENCE_NUMBER"])
def test_librdkafka_reports_a_success_without_its_offset(chronik_cluster, topic, tmp_path, error):
    """A batch is stored but receives an error, while the next batch is in flight."""
    log = tmp_path / "client.log"
    with closing(ReportingProducer(chronik_cluster.bootstrap_servers, topic, 1, log)) as producer:

        def provoke() -> bool:
            with chronik_cluster.intercept(api="Produce", error=error, after=True, delay=0.3, times=1) as first:
                producer.send(0)
                first.wait(timeout=TIMEOUT)
                producer.send(0)
                assert producer.client.flush(TIMEOUT) == 0
            return producer.reports[0][-2].offset is None

        wait_for(provoke, TIMEOUT, "a report without an offset")
    replicas = {node.id: read_replica(node.bootstrap_servers, topic, 0) for node in chronik_cluster.nodes}
    inferred = find_inferred_successes(log.read_text().splitlines())[0]
    assert kinds(producer.reports[0], replicas, inferred) == {Kind.OFFSET_NOT_RECEIVED}
    assert [record.sequence for record in replicas[1]] == list(range(producer.acknowledged))


def test_the_committer_detects_an_offset_that_went_back(chronik_cluster, topic):
    arguments = (chronik_cluster.nodes[0].pinned_bootstrap_servers, topic, Logger(topic), 0)
    with closing(Committer(*arguments)) as committer:
        committer.finish()
        committer.finish()
        topics = [{"name": topic, "partitions": [{"partition_index": 0, "committed_offset": 0}]}]
        committer._connection.ask("OffsetCommit", 7, group_id=topic, topics=topics)
        with pytest.raises(AssertionError, match="the committed offset is 0"):
            committer.finish()


def test_the_transaction_writer_detects_a_visible_aborted_transaction(chronik_cluster, chronik_topic):
    cluster, topic = chronik_cluster, chronik_topic
    cluster.create_topic(topic, partitions=PARTITIONS)
    with closing(TransactionWriter(cluster.bootstrap_servers, topic, Logger(topic), 0)) as writer:
        writer.step(abort_probability=1)
        cluster.produce(topic, "1", partition=2)
        with pytest.raises(AssertionError, match=r"/2: .* aborted or repeated \[1\]"):
            writer.finish()
