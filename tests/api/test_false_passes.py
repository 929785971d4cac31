"""Calls that could let a wrong test pass warn or raise, and stay silent in the correct tests that resemble them."""

import asyncio
import datetime
from contextlib import AbstractContextManager, closing

import pytest
from confluent_kafka import Consumer, TopicPartition

import chronik
from chronik._cluster.members import client_requests
from chronik._plugin.data_report import DataReport
from chronik.testing import Connection, History, fetch_at
from tests.support.applications import SECONDS, member, open_transaction

pytestmark = [
    pytest.mark.filterwarnings("error::chronik.ChronikWarning"),
    pytest.mark.chronik(nodes=1, topics=["orders"]),
]
OLD_DATE = datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC)


def warns(pattern: str) -> AbstractContextManager[pytest.WarningsRecorder]:
    return pytest.warns(chronik.ChronikWarning, match=f"^possible false pass: .*{pattern}")


def raises(pattern: str) -> AbstractContextManager[object]:
    return pytest.raises(chronik.FalsePassError, match=pattern)


def times_out(pattern: str) -> AbstractContextManager[object]:
    return pytest.raises(chronik.ClusterTimeoutError, match=pattern)


def commit(cluster: chronik.Cluster, offset: int) -> None:
    with closing(Consumer(cluster.client_config() | {"group.id": "billing"})) as consumer:
        consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)


# Records.


def test_only_committed_records_behind_an_open_transaction_raise(chronik_cluster):
    servers = chronik_cluster.bootstrap_servers
    slow = open_transaction(servers, "slow", "orders", "open")
    open_transaction(servers, "aborted", "orders", "aborted").abort_transaction(SECONDS)
    chronik_cluster.wait_for(lambda: chronik_cluster.end_offsets("orders") == {0: 3}, SECONDS)
    assert chronik_cluster.records("orders") == []
    chronik_cluster.produce("orders", "plain")
    open_transaction(servers, "quick", "orders", "committed").commit_transaction(SECONDS)
    chronik_cluster.wait_for(lambda: chronik_cluster.end_offsets("orders") == {0: 6}, SECONDS)
    with raises("omit 2 committed records behind an open transaction"):
        chronik_cluster.records("orders")
    with times_out("behind an open transaction"):
        chronik_cluster.wait_for(lambda: chronik_cluster.records("orders") == [], 0.01)
    with times_out("behind an open transaction"):
        asyncio.run(chronik_cluster.as_async().wait_for(lambda: chronik_cluster.records("orders") == [], 0.01))
    assert len(chronik_cluster.records("orders", isolation="read_uncommitted")) == 4
    with chronik_cluster.scope() as scoped:
        assert scoped.records("orders") == []
    slow.abort_transaction(SECONDS)


def test_records_that_retention_deletes_for_their_old_date_are_explained(chronik_cluster):
    chronik_cluster.produce("orders", "old", timestamp=OLD_DATE)
    chronik_cluster.advance(1)
    with pytest.raises(TimeoutError, match=r"retention or an admin client has deleted 1 earlier record.*retention\.ms"):
        chronik_cluster.wait_for_records("orders", timeout=0)
    with warns("is empty because its records were deleted"):
        assert chronik_cluster.records("orders") == []


def test_records_that_expire_after_their_retention_do_not_warn(chronik_cluster):
    chronik_cluster.produce("orders", "new")
    chronik_cluster.advance(datetime.timedelta(days=8))
    assert chronik_cluster.records("orders") == []


def test_a_missing_topic_warns_if_only_its_spelling_differs(chronik_cluster):
    assert chronik_cluster.records("orders.dlq", missing_ok=True) == []
    chronik_cluster.produce("orders-DLQ", "dead")
    with warns("does not exist, but 'orders-DLQ' does"):
        chronik_cluster.records("orders.dlq", missing_ok=True)
    chronik_cluster.create_topic("orders.dlq")
    with warns("'orders-DLQ' also exists"):
        chronik_cluster.records("orders.dlq")
    chronik_cluster.create_topic("Orders")
    assert chronik_cluster.records("orders") == []


def test_the_warning_of_an_awaited_call_points_at_the_test(chronik_cluster):
    async def scenario():
        await chronik_cluster.as_async().records("Orders", missing_ok=True)

    with warns("does not exist") as caught:
        asyncio.run(scenario())
    assert (caught[0].filename, caught[0].lineno) == (__file__, scenario.__code__.co_firstlineno + 1)


def test_predicates_that_are_always_true_are_reported(chronik_cluster):
    chronik_cluster.produce("orders", "a")
    with pytest.raises(chronik.InvalidTypeError, match="where= returned a generator"):
        chronik_cluster.wait_for_records("orders", where=lambda record: (name for name, _ in record.headers))
    with pytest.raises(chronik.InvalidTypeError, match="where= returned a method object"):
        chronik_cluster.wait_for_records("orders", where=lambda record: record.json)
    with pytest.raises(chronik.InvalidTypeError, match="predicate returned a filter object"):
        chronik_cluster.wait_for(lambda: filter(None, []))


# Groups.


def test_the_lag_of_a_group_that_left_without_a_commit_needs_a_topic(chronik_cluster):
    chronik_cluster.produce("orders", "a")
    with member("confluent-kafka", chronik_cluster.bootstrap_servers, "billing", "orders") as consumer:
        chronik_cluster.wait_for(lambda: consumer.records, SECONDS)
        assert chronik_cluster.lag("billing") == 1
    chronik_cluster.wait_for(lambda: "0 members" in DataReport(chronik_cluster).groups()[0], SECONDS)
    with pytest.raises(chronik.InvalidValueError, match="pass topic="):
        chronik_cluster.lag("billing")
    assert chronik_cluster.lag("billing", "orders") == 1
    assert DataReport(chronik_cluster).groups() == ["billing: Empty, 0 members, lag unknown"]


def test_the_lag_in_topics_that_do_not_exist_raises(chronik_cluster):
    settings = {"group.id": "billing", "group.protocol": "consumer"}
    with closing(Consumer(chronik_cluster.client_config() | settings)) as consumer:
        consumer.subscribe(["ordres"])
        chronik_cluster.wait_for(lambda: consumer.poll(0.01) or consumer.memberid(), SECONDS)
        chronik_cluster.wait_for(lambda: "1 member" in "".join(DataReport(chronik_cluster).groups()), SECONDS)
        with raises(r"reads no topic that exists; its topics are \['ordres'\]"):
            chronik_cluster.lag("billing")


def test_an_unknown_group_has_no_lag_in_an_empty_topic(chronik_cluster):
    commit(chronik_cluster, 0)
    with pytest.raises(chronik.NotFoundError, match="group 'biling' does not exist"):
        chronik_cluster.lag("biling", "orders")
    with times_out("group 'biling' does not exist.*'billing'"):
        chronik_cluster.wait_for_group("biling", "orders", timeout=0)


def test_a_commit_beyond_the_end_is_not_a_lag_of_zero(chronik_cluster):
    chronik_cluster.produce("orders", "a")
    commit(chronik_cluster, 1)
    assert chronik_cluster.lag("billing") == 0
    commit(chronik_cluster, 2)
    with raises("committed offset 2 of orders/0, which ends at 1"):
        chronik_cluster.lag("billing")
    with times_out("committed offset 2 of orders/0, which ends at 1"):
        chronik_cluster.wait_for_group("billing", timeout=0)


def test_records_that_are_deleted_before_the_group_reads_them_do_not_count_as_read(chronik_cluster):
    commit(chronik_cluster, 0)
    chronik_cluster.produce("orders", "old", timestamp=OLD_DATE)
    chronik_cluster.advance(1)
    with times_out("no lag in orders/0 only because records were deleted"):
        chronik_cluster.wait_for_group("billing", timeout=0)


@pytest.mark.parametrize("call", ["restore", "reset"])
def test_moving_offsets_back_under_a_running_group_warns_first(chronik_cluster, call):
    arguments = [chronik_cluster.snapshot()] if call == "restore" else []
    with Connection(chronik_cluster.bootstrap_servers) as producer:
        producer.produce("orders", [b"a"])
        getattr(chronik_cluster, call)(*arguments)
    with member("confluent-kafka", chronik_cluster.bootstrap_servers, "billing", "orders"):
        chronik_cluster.wait_for_members("billing")
        chronik_cluster.produce("orders", "b")
        with pytest.raises(chronik.ChronikWarning, match=rf"{call}\(\) .* of group 'billing'.*scope\(\)"):
            getattr(chronik_cluster, call)(*arguments)
        assert len(chronik_cluster.records("orders")) == 1


def test_moving_offsets_back_under_a_consumer_without_a_group_warns(chronik_cluster):
    settings = {"group.id": "unused", "client.id": "reader", "fetch.wait.max.ms": 30_000}
    with closing(Consumer(chronik_cluster.client_config() | settings)) as consumer:
        consumer.assign([TopicPartition("orders", 0, 0)])
        chronik_cluster.wait_for(lambda: any(sent["api"] == "Fetch" for sent in client_requests(chronik_cluster)), 30)
        with pytest.raises(chronik.ChronikWarning, match="running consumers of client 'reader'"):
            chronik_cluster.reset()


# Faults and histories.


def test_a_fault_that_never_fired_raises_once(chronik_cluster):
    with (
        raises('never fired, because it intercepted no Produce requests to topic "ordres"'),
        chronik_cluster.intercept(api="Produce", topic="ordres", error="NOT_ENOUGH_REPLICAS") as fault,
    ):
        pass
    fault.remove()
    with raises("no client with client_id='shop' has connected"):
        chronik_cluster.intercept(client_id="shop", delay=1).remove()
    with raises("never fired"), chronik_cluster.scope() as scoped:
        scoped.unreachable()
    with raises(r"disconnect\(\) had no effect"):
        chronik_cluster.disconnect()


def test_faults_that_fired_or_were_checked_do_not_raise(chronik_cluster):
    with Connection(chronik_cluster.bootstrap_servers) as connection:
        with chronik_cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS"):
            connection.produce("orders", [b"a"])
        with chronik_cluster.unreachable():
            pass
    with chronik_cluster.intercept(api="Produce"):
        pass
    with chronik_cluster.intercept(api="Produce", drop_response=True) as unused:
        assert unused.count == 0
    with pytest.raises(ZeroDivisionError), chronik_cluster.intercept(delay=1):
        _ = 1 / 0


def test_checks_of_a_history_that_verify_nothing_raise(chronik_cluster):
    with raises("the history is empty"):
        History().check()
    with raises("nodes is empty"):
        chronik_cluster.history().wait_for_reads(1, chronik_cluster.followers("history"))


def test_a_failed_fetch_has_no_values(chronik_cluster):
    assert fetch_at(chronik_cluster.leader("orders"), "orders", wait_ms=0).values == []
    with raises("missing/0 has no values, because it failed with UNKNOWN_TOPIC_OR_PARTITION"):
        _ = fetch_at(chronik_cluster.leader("orders"), "missing").values


def test_a_power_cut_of_files_is_rejected(tmp_path):
    with chronik.Cluster(1, data_dir=tmp_path) as cluster, pytest.raises(chronik.ClusterStateError, match="data_dir"):
        cluster.power_cut()


@pytest.mark.parametrize("security", ["SASL_PLAINTEXT", "SSL"])
def test_a_connection_with_a_user_obeys_acls(security):
    users = {"alice": "secret"} if security != "SSL" else None
    with chronik.Cluster(1, topics=["orders"], security=security, users=users, acls=[]) as cluster:
        for user, code in ((None, 0), ("alice", 29)):
            with Connection(cluster.bootstrap_servers, user=user) as connection:
                assert connection.produce("orders", [b"a"]).error_code == code


def test_a_user_at_a_cluster_without_security_is_an_error(chronik_cluster):
    with pytest.raises(chronik.InvalidValueError, match="user='alice' cannot authenticate"):
        Connection(chronik_cluster.node(1).bootstrap_servers, user="alice")


def test_a_rack_that_no_node_has_is_reported(pytester):
    pytester.makepyfile(
        """
        import pytest
        from chronik.testing import fetch_at

        @pytest.mark.parametrize("rack", ["rack-2", "rack2"])
        def test_read(chronik_cluster, rack):
            chronik_cluster.produce("orders", "a")
            fetch_at(chronik_cluster.leader("orders"), "orders", rack=rack)
        """
    )
    result = pytester.runpytest_subprocess("-W", "error:possible false pass")
    result.assert_outcomes(passed=1, failed=1)
    assert "no node has the client.rack 'rack2'" in result.stdout.str()
