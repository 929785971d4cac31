"""Loss: hexkit commits automatically, so a subscriber whose handler fails commits that event when it shuts down."""

import asyncio
import os
import sys

import pytest
from hexkit.protocols.eventsub import EventSubscriberProtocol
from hexkit.providers.akafka import KafkaConfig, KafkaEventPublisher, KafkaEventSubscriber

TIMEOUT = 30
HEADERS = {"type": "ordered", "correlation_id": "0b1f6f0e-5d0c-4a53-9d3e-7c2a4f8e6b11"}


class Billing(EventSubscriberProtocol):
    topics_of_interest = ("orders",)
    types_of_interest = ("ordered",)

    def __init__(self, publisher):
        self.publisher = publisher

    async def _consume_validated(self, *, payload, type_, topic):
        await self.publisher.publish(payload=payload, type_="billed", key=payload["id"], topic="bills")


async def serve(servers):
    config = KafkaConfig(service_name="billing", service_instance_id="1", kafka_servers=servers.split(","))
    async with (
        KafkaEventPublisher.construct(config=config) as publisher,
        KafkaEventSubscriber.construct(config=config, translator=Billing(publisher)) as subscriber,
    ):
        await subscriber.run()


@pytest.mark.chronik(nodes=3, topics={"orders": 1, "bills": 1})
def test_every_order_is_billed(chronik_cluster):
    for order in "abc":
        chronik_cluster.produce("orders", {"id": order}, key=order, headers=HEADERS)
    with chronik_cluster.application([sys.executable, __file__]):
        chronik_cluster.wait_for(
            lambda: {record.key for record in chronik_cluster.records("bills")} == {b"a", b"b", b"c"}, TIMEOUT
        )


if __name__ == "__main__":
    asyncio.run(serve(os.environ["KAFKA_BOOTSTRAP_SERVERS"]))
