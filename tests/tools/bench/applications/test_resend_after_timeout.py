"""Duplicates: a write is sent again after a timeout, although the leader may have appended it.

Modelled on the mechanism of TableProApp/TablePro#3023 and aio-libs/aiokafka#197.
"""

import pytest
from aiokafka import AIOKafkaProducer
from aiokafka.errors import KafkaError
from support import both_versions

ATTEMPTS = 3


async def transfer(servers, amounts, fixed):
    async with AIOKafkaProducer(bootstrap_servers=servers, acks="all", enable_idempotence=fixed) as producer:
        for amount in amounts:
            # An idempotent producer retries by itself, with the same sequence number.
            for remaining in reversed(range(1 if fixed else ATTEMPTS)):
                try:
                    await producer.send_and_wait("transfers", b"%d" % amount)
                    break
                except KafkaError:
                    if not remaining:
                        raise


@pytest.mark.anyio
@pytest.mark.chronik(topics={"transfers": 1})
@both_versions
async def test_each_transfer_is_booked_once(chronik_async_cluster, fixed):
    await transfer(chronik_async_cluster.bootstrap_servers, [10, 20, 30], fixed)
    assert [record.text for record in await chronik_async_cluster.records("transfers")] == ["10", "20", "30"]
