"""A hexkit service that publishes a bill for each order."""

import asyncio
import os

from hexkit.custom_types import JsonObject
from hexkit.protocols.eventsub import EventSubscriberProtocol
from hexkit.providers.akafka import KafkaConfig, KafkaEventPublisher, KafkaEventSubscriber


class Billing(EventSubscriberProtocol):
    topics_of_interest = ("orders",)
    types_of_interest = ("ordered",)

    def __init__(self, publisher: KafkaEventPublisher) -> None:
        self.publisher = publisher

    async def _consume_validated(self, *, payload: JsonObject, type_: str, topic: str) -> None:
        await self.publisher.publish(payload=payload, type_="billed", key=payload["id"], topic="bills")


async def serve(servers: str) -> None:
    config = KafkaConfig(service_name="billing", service_instance_id="1", kafka_servers=servers.split(","))
    async with (
        KafkaEventPublisher.construct(config=config) as publisher,
        KafkaEventSubscriber.construct(config=config, translator=Billing(publisher)) as subscriber,
    ):
        await subscriber.run()


if __name__ == "__main__":
    asyncio.run(serve(os.environ["KAFKA_BOOTSTRAP_SERVERS"]))
