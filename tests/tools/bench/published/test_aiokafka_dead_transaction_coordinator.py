"""Stall: the producer keeps connecting to a transaction coordinator that is down, and never looks up the new one."""

import asyncio

import pytest
from aiokafka import AIOKafkaProducer

TIMEOUT = 15


async def book(producer, transfers):
    await producer.start()
    for transfer in transfers:
        await producer.begin_transaction()
        await producer.send("debits", transfer)
        await producer.send("credits", transfer)
        await producer.commit_transaction()


async def run_ledger(servers, transfers):
    producer = AIOKafkaProducer(bootstrap_servers=servers, transactional_id="ledger")
    try:
        await asyncio.wait_for(book(producer, transfers), TIMEOUT)
    finally:
        await asyncio.wait_for(producer.stop(), TIMEOUT)


@pytest.mark.chronik(topics={"debits": 1, "credits": 1})
def test_each_transfer_is_booked_on_both_sides(chronik_cluster):
    transfers = [b"10", b"20", b"30"]
    asyncio.run(run_ledger(chronik_cluster.bootstrap_servers, transfers))
    for topic in ("debits", "credits"):
        records = chronik_cluster.wait_for_records(topic, len(transfers), timeout=TIMEOUT)
        assert [record.value for record in records] == transfers
