"""Stall: the exception of a commit that fails in a rebalance ends the task of a FastStream subscriber."""

import asyncio

import pytest
from faststream.kafka import KafkaBroker

TIMEOUT = 20


@pytest.mark.chronik(nodes=3, topics={"orders": 1})
def test_every_order_is_handled_and_committed(chronik_cluster):
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    broker = KafkaBroker(chronik_cluster.bootstrap_servers.split(","))
    handled = set()

    @broker.subscriber("orders", group_id="shipping", auto_commit=False, auto_offset_reset="earliest")
    async def ship(order: str):
        handled.add(order)

    async def serve():
        async with broker:
            await broker.start()
            await chronik_cluster.as_async().wait_for_group("shipping", "orders", timeout=TIMEOUT)

    asyncio.run(serve())
    assert sorted(handled) == ["a", "b", "c"]
