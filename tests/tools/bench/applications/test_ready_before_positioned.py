"""Loss: a client sends its request once the reply partition is assigned, before it has looked up the end offset.

Modelled on the mechanism of galax-io/gatling-kafka-plugin#193.
"""

import asyncio

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener
from support import TIMEOUT, both_versions, running_task

SERVICE_SECONDS = 0.3


async def call(stop, servers, request, replies, fixed):
    consumer = AIOKafkaConsumer(bootstrap_servers=servers, group_id="caller", enable_auto_commit=False)
    ready, starts = asyncio.Event(), {}

    class Listener(ConsumerRebalanceListener):
        def on_partitions_revoked(self, revoked):
            pass

        async def on_partitions_assigned(self, assigned):
            if fixed:
                if not starts:
                    starts.update(await consumer.end_offsets(assigned))
                for partition in assigned:
                    consumer.seek(partition, starts[partition])
            if assigned:
                ready.set()

    consumer.subscribe(["replies"], listener=Listener())
    async with consumer, AIOKafkaProducer(bootstrap_servers=servers, enable_idempotence=True) as producer:
        await ready.wait()
        await producer.send_and_wait("requests", request)
        while not stop.is_set():
            for records in (await consumer.getmany(timeout_ms=100)).values():
                replies.update(record.value for record in records)


@pytest.mark.anyio
@pytest.mark.chronik(topics={"requests": 1, "replies": 1})
@both_versions
async def test_a_request_gets_its_reply(chronik_async_cluster, fixed):
    cluster, replies = chronik_async_cluster, set()
    async with running_task(call, cluster.bootstrap_servers, b"ping", replies, fixed):
        await cluster.wait_for_records("requests", timeout=TIMEOUT)
        await asyncio.sleep(SERVICE_SECONDS)
        await cluster.produce("replies", "pong")
        await cluster.wait_for(lambda: replies, timeout=TIMEOUT)
    assert replies == {b"pong"}
