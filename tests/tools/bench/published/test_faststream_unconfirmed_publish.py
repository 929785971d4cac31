"""Loss: FastStream's `publish` returns before the broker has responded, so a failed write appears to succeed."""

import asyncio
import contextlib

import pytest
from aiokafka.errors import KafkaError
from faststream.kafka import KafkaBroker

TIMEOUT = 20


async def drain(servers, outbox):
    """Publishes the orders, and removes each from the outbox only after it was published."""
    async with KafkaBroker(servers.split(","), acks="all") as broker:
        while outbox:
            with contextlib.suppress(KafkaError):
                await broker.publish(outbox[0], "orders")
                outbox.pop(0)


@pytest.mark.chronik(nodes=3, topics={"orders": 1})
def test_the_outbox_reaches_the_topic(chronik_cluster):
    asyncio.run(asyncio.wait_for(drain(chronik_cluster.bootstrap_servers, ["a", "b", "c"]), TIMEOUT))
    assert sorted({record.text for record in chronik_cluster.records("orders")}) == ["a", "b", "c"]
