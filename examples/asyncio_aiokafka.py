"""asyncio: AsyncCluster and aiokafka, reading from a follower at its pinned address."""

import asyncio

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

import chronik

TOPIC = "orders"
RECORDS = 20


async def main() -> None:
    async with chronik.AsyncCluster(3) as cluster:
        await cluster.create_topic(TOPIC, partitions=1, replication_factor=3)
        follower = (await cluster.followers(TOPIC))[0]
        producer = AIOKafkaProducer(bootstrap_servers=cluster.bootstrap_servers, enable_idempotence=True)
        consumer = AIOKafkaConsumer(
            TOPIC,
            bootstrap_servers=follower.pinned_bootstrap_servers,
            auto_offset_reset="earliest",
        )
        await producer.start()
        await consumer.start()
        try:
            for number in range(RECORDS):
                await producer.send_and_wait(TOPIC, b"order-%d" % number)
                assert (await asyncio.wait_for(consumer.getone(), 30)).value == b"order-%d" % number
        finally:
            await consumer.stop()
            await producer.stop()
        stats = await follower.stats()
        print(f"node {follower.id} served {stats['fetches_served_as_follower']} fetches")
        print(f"with {stats['read_gate_rounds']} confirmations with the leader")


if __name__ == "__main__":
    asyncio.run(main())
