"""Crash: the producer treats KAFKA_STORAGE_ERROR as permanent, so a failed disk of one broker fails the send."""

import asyncio

import pytest
from aiokafka import AIOKafkaProducer

TIMEOUT = 15


async def publish(servers, orders):
    async with AIOKafkaProducer(bootstrap_servers=servers, enable_idempotence=True) as producer:
        for order in orders:
            await producer.send_and_wait("orders", order)


@pytest.mark.chronik(topics={"orders": 1})
def test_all_orders_are_published(chronik_cluster):
    orders = [b"a", b"b", b"c"]
    asyncio.run(asyncio.wait_for(publish(chronik_cluster.bootstrap_servers, orders), TIMEOUT))
    assert [record.value for record in chronik_cluster.records("orders")] == orders
