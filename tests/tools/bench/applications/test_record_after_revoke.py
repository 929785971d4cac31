"""Crash: a record that was fetched before a revocation is processed after its partition's state was dropped.

Modelled on the mechanism of reactor/reactor-kafka#181.
"""

import asyncio
import contextlib

import pytest
from aiokafka import AIOKafkaConsumer, ConsumerRebalanceListener
from aiokafka.errors import KafkaError
from support import TIMEOUT, both_versions, running_task

RELEASE_SECONDS, WORK_SECONDS = 0.2, 0.05


async def score(stop, servers, name, scores, fixed):
    consumer = AIOKafkaConsumer(
        bootstrap_servers=servers,
        client_id=name,
        group_id="scorer",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        heartbeat_interval_ms=500,
    )
    models = {}

    class Listener(ConsumerRebalanceListener):
        async def on_partitions_revoked(self, revoked):
            if models:
                models.clear()
                await asyncio.sleep(RELEASE_SECONDS)

        def on_partitions_assigned(self, assigned):
            models.update(dict.fromkeys(assigned, len))

    consumer.subscribe(["texts"], listener=Listener())
    async with consumer:
        while not stop.is_set():
            for partition, records in (await consumer.getmany(timeout_ms=200)).items():
                for record in records:
                    await asyncio.sleep(WORK_SECONDS)
                    if fixed and partition not in models:
                        break
                    scores[record.value] = models[partition](record.value)
                    with contextlib.suppress(KafkaError):
                        await consumer.commit({partition: record.offset + 1})


@pytest.mark.anyio
@pytest.mark.chronik(topics={"texts": 2})
@both_versions
async def test_two_members_score_all_texts(chronik_async_cluster, fixed):
    cluster, scores = chronik_async_cluster, {}
    async with (
        running_task(score, cluster.bootstrap_servers, "scorer-1", scores, fixed),
        running_task(score, cluster.bootstrap_servers, "scorer-2", scores, fixed),
    ):
        await cluster.wait_for_members("scorer", 2, timeout=TIMEOUT)
        await cluster.produce_many("texts", ["a", "bb", "ccc", "dddd"])
        await cluster.wait_for(lambda: len(scores) == 4, timeout=TIMEOUT)
    assert scores == {b"a": 1, b"bb": 2, b"ccc": 3, b"dddd": 4}
