"""Loss: FastStream leaves automatic commits on for a confluent subscriber that should commit after its handler."""

import asyncio
import os
import sys
from pathlib import Path

import pytest

TIMEOUT = 30
RENDER_SECONDS = 0.3


def serve(folder):
    # Only the application process needs this slow import.
    from faststream import AckPolicy, FastStream
    from faststream.confluent import KafkaBroker

    broker = KafkaBroker(os.environ["KAFKA_BOOTSTRAP_SERVERS"])

    # The default interval of 5 s would need a handler, and thus a test, that takes longer than that.
    @broker.subscriber(
        "jobs", group_id="renderer", ack_policy=AckPolicy.ACK, auto_offset_reset="earliest", auto_commit_interval_ms=100
    )
    async def render(job: str):
        await asyncio.sleep(RENDER_SECONDS)
        (folder / job).touch()

    asyncio.run(FastStream(broker).run())


@pytest.mark.chronik(nodes=3, topics={"jobs": 1})
def test_every_job_is_rendered(chronik_cluster, tmp_path):
    jobs = ["a", "b", "c"]
    chronik_cluster.produce_many("jobs", jobs)
    with chronik_cluster.application([sys.executable, __file__, str(tmp_path)]):
        chronik_cluster.wait_for(lambda: all((tmp_path / job).exists() for job in jobs), TIMEOUT)


if __name__ == "__main__":
    serve(Path(sys.argv[1]))
