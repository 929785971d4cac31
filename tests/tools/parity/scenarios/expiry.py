"""Timeouts: of group sessions and rebalances, of record locks in share groups, and of transactions."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kafka.protocol.admin import DescribeGroupsRequest, DescribeTransactionsRequest

from chronik.testing import wait_for

from ..broker import Broker, error_name
from ..groups import commit, heartbeat, join, join_and_sync, leave
from ..members import LEAVE_EPOCH, Member, consumer_heartbeat
from ..normalize import normalize
from ..partition import fetch, init_producer_id
from ..share_reader import ShareReader
from ..transactions import TransactionalProducer

SETTINGS = {
    "group.min.session.timeout.ms": "100",
    "group.consumer.min.session.timeout.ms": "1000",
    "group.consumer.session.timeout.ms": "2000",
    "group.consumer.min.heartbeat.interval.ms": "100",
    "group.consumer.heartbeat.interval.ms": "100",
    "group.share.min.record.lock.duration.ms": "1000",
    "group.share.record.lock.duration.ms": "1000",
    "group.share.delivery.count.limit": "2",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "100",
}
WAIT_SECONDS = 15.0
SHARE_FETCHES_MAX = 60
# Each empty fetch waits 500 ms, so this number of fetches takes twice as long as a record lock lasts.
EMPTY_SHARE_FETCHES = 4


def classic_members(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()
    member = join_and_sync(broker, group, session_timeout_ms=1000).member_id
    wait_for(lambda: _group_state(broker, group) == "Empty", WAIT_SECONDS, "a group without members")
    return {
        "beats": heartbeat(broker, group, 1, member),
        "commits": commit(broker, group, topic, member_id=member, generation_id_or_member_epoch=1),
        "leaves": normalize(leave(broker, group, (member, None))),
        "joins_with_the_old_id": normalize(join(broker, group, member)),
    }


def members_that_never_came(broker: Broker) -> Any:
    """Joins with a member id that the broker assigned, but that is no longer pending."""
    group = broker.unique_name()
    member = join(broker, group, session_timeout_ms=1000).member_id
    wait_for(
        lambda: leave(broker, group, (member, None)).members[0].error_code != 0,
        WAIT_SECONDS,
        "the removal of the pending member id",
    )
    return normalize(join(broker, group, member))


def members_that_do_not_join_again(broker: Broker) -> Any:
    """A rebalance waits for members until their rebalance timeout, then completes without them."""
    group = broker.unique_name()
    first = join_and_sync(broker, group, rebalance_timeout_ms=500).member_id
    second = join(broker, group, rebalance_timeout_ms=500).member_id
    with Broker(broker.address) as other, ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(join, other, group, second, rebalance_timeout_ms=500)
        response = waiting.result()
    return {
        "members": len(response.members),
        "generation": response.generation_id,
        "the_first": heartbeat(broker, group, 2, first),
    }


def consumers(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()
    expiring, other = Member(broker, group), Member(broker, group)
    expiring.join(topic)
    expiring.wait_for_partitions(1)
    other.join(topic)
    other.wait_for_partitions(1)
    return {
        "beats": normalize(consumer_heartbeat(broker, group, expiring.id, expiring.epoch)),
        "leaves": normalize(consumer_heartbeat(broker, group, expiring.id, LEAVE_EPOCH)),
    }


def shared_records(broker: Broker) -> Any:
    """Records are delivered again when their lock expires, until the delivery count limit is reached."""
    reader, deliveries, empty_in_a_row = ShareReader(broker), [], 0
    for epoch in range(SHARE_FETCHES_MAX):
        response = reader.fetch(epoch)
        partition = response["responses"]["UUID"]["partitions"]["0"] if "responses" in response else {}
        if "acquired_records" in partition:
            deliveries.append(partition["acquired_records"])
            empty_in_a_row = 0
        else:
            # On a busy machine, even the first fetch can return before the partition is ready.
            empty_in_a_row += 1
        if len(deliveries) >= 2 and empty_in_a_row == EMPTY_SHARE_FETCHES:
            break
    return deliveries


def transactions(broker: Broker) -> Any:
    topic, producer = broker.create_topic(), TransactionalProducer(broker, transaction_timeout_ms=2000)
    producer.write(topic)

    def is_aborted() -> bool:
        response = broker.ask(DescribeTransactionsRequest, transactional_ids=[producer.name])
        return response.transaction_states[0].transaction_state == "CompleteAbort"

    wait_for(is_aborted, WAIT_SECONDS, "an abort by the coordinator")
    return {
        "left": normalize(fetch(broker, topic, isolation_level=1)),
        "ends": producer.end(),
        "aborts": producer.end(committed=False),
        "sends": producer.send(topic),
        "adds": producer.add_partition(topic),
        "begins_anew_with_its_id": error_name(
            init_producer_id(
                broker,
                producer.name,
                producer_id=producer.id,
                producer_epoch=producer.epoch,
                transaction_timeout_ms=2000,
            )
        ),
        "begins_anew": error_name(init_producer_id(broker, producer.name)),
    }


def _group_state(broker: Broker, group: str) -> str:
    return broker.ask(DescribeGroupsRequest, groups=[group]).groups[0].group_state
