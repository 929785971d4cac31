"""Loss: concurrent jobs each commit their own offset, which also covers an earlier job that is still running.

Modelled on the mechanism of bsm/sarama-cluster#148.
"""

import asyncio
import contextlib
import os
import sys
from pathlib import Path

import pytest
from aiokafka import AIOKafkaConsumer
from aiokafka.errors import KafkaError
from support import TIMEOUT, both_versions


async def render(servers, folder, fixed):
    consumer = AIOKafkaConsumer(
        "jobs", bootstrap_servers=servers, group_id="renderer", auto_offset_reset="earliest", enable_auto_commit=False
    )

    async def commit(partition, record):
        with contextlib.suppress(KafkaError):
            await consumer.commit({partition: record.offset + 1})

    async def run_job(partition, record):
        await asyncio.sleep(float(record.value))
        (folder / record.key.decode()).touch()
        if not fixed:
            await commit(partition, record)

    async with consumer:
        while True:
            for partition, records in (await consumer.getmany(timeout_ms=200)).items():
                await asyncio.gather(*(run_job(partition, record) for record in records))
                if fixed:
                    await commit(partition, records[-1])


@pytest.mark.chronik(topics={"jobs": 1})
@both_versions
def test_all_jobs_are_rendered(chronik_cluster, tmp_path, fixed):
    seconds = {"film": 0.4, "icon": 0.01, "photo": 0.1}
    for name, duration in seconds.items():
        chronik_cluster.produce("jobs", duration, key=name)
    with chronik_cluster.application([sys.executable, __file__, str(tmp_path)], env={"FIXED": str(fixed)}):
        chronik_cluster.wait_for(lambda: all((tmp_path / name).exists() for name in seconds), timeout=TIMEOUT)


if __name__ == "__main__":
    asyncio.run(render(os.environ["KAFKA_BOOTSTRAP_SERVERS"], Path(sys.argv[1]), os.environ["FIXED"] == "True"))
