"""Functions that read a partition with each of the Python clients."""

import asyncio
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from aiokafka import AIOKafkaConsumer
from aiokafka import TopicPartition as AioTopicPartition
from confluent_kafka import Consumer as ConfluentConsumer
from confluent_kafka import TopicPartition as ConfluentTopicPartition
from kafka import KafkaConsumer, TopicPartition

from tests.support.environments import older_python
from tests.support.paths import ROOT

CLIENT_SECONDS = 20.0


def read_all_values(servers: str, topic: str) -> list[bytes]:
    """Returns all values of partition 0, read with kafka-python up to the end offset that the broker reports."""
    consumer = KafkaConsumer(bootstrap_servers=servers, group_id=None)
    partition = TopicPartition(topic, 0)
    consumer.assign([partition])
    consumer.seek_to_beginning(partition)
    end = consumer.end_offsets([partition])[partition]
    seen: list[bytes] = []
    while consumer.position(partition) < end:
        seen.extend(record.value for records in consumer.poll(timeout_ms=50).values() for record in records)
    consumer.close()
    return seen


def read_with_kafka_python(address: str, topic: str, count: int, **options: Any) -> list[bytes]:
    """Reads partition 0 with kafka-python 3 until it has at least ``count`` values or times out."""
    consumer = KafkaConsumer(bootstrap_servers=address, group_id=None, auto_offset_reset="earliest", **options)
    try:
        consumer.assign([TopicPartition(topic, 0)])
        consumer.seek_to_beginning()
        return _poll_for_values(count, lambda: [r.value for rs in consumer.poll(timeout_ms=500).values() for r in rs])
    finally:
        consumer.close()


def read_with_confluent(address: str, topic: str, count: int, **options: Any) -> list[bytes]:
    """Reads partition 0 with confluent-kafka until it has at least ``count`` values or times out.

    The client requires a group id even with manual assignment. Auto-commit is off, so that no group is created.
    """
    settings = {"bootstrap.servers": address, "group.id": "unused", "enable.auto.commit": False, **options}
    consumer = ConfluentConsumer(settings)
    try:
        consumer.assign([ConfluentTopicPartition(topic, 0, 0)])

        def poll() -> list[bytes]:
            # `consume` waits for the whole timeout unless it receives `num_messages`.
            messages = consumer.consume(num_messages=100, timeout=0.02)
            for message in messages:
                assert message.error() is None, message.error()
            return [message.value() for message in messages]

        return _poll_for_values(count, poll)
    finally:
        consumer.close()


def read_with_aiokafka(address: str, topic: str, count: int, **options: Any) -> list[bytes]:
    """Reads partition 0 with aiokafka until it has at least ``count`` values or times out."""
    return asyncio.run(_read_with_aiokafka(address, topic, count, options))


async def _read_with_aiokafka(address: str, topic: str, count: int, options: dict[str, Any]) -> list[bytes]:
    consumer = AIOKafkaConsumer(bootstrap_servers=address, group_id=None, auto_offset_reset="earliest", **options)
    await consumer.start()
    try:
        partition = AioTopicPartition(topic, 0)
        consumer.assign([partition])
        consumer.seek(partition, 0)
        values: list[bytes] = []
        deadline = time.monotonic() + CLIENT_SECONDS
        while len(values) < count and time.monotonic() < deadline:
            for records in (await consumer.getmany(timeout_ms=500)).values():
                values += [record.value for record in records]
        return values
    finally:
        await stop_aiokafka_consumer(consumer)


async def stop_aiokafka_consumer(consumer: AIOKafkaConsumer) -> None:
    """Stops a consumer that may be waiting to retry a failed fetch.

    In that state, aiokafka's `stop` raises the `CancelledError` of the fetch, and leaves its connections open.
    """
    try:
        await consumer.stop()
    except asyncio.CancelledError:
        await consumer._client.close()


def old_kafka_python(version: str) -> Path:
    """Returns the directory of an older kafka-python. Skips the test if that version is missing."""
    folder = ROOT / ".venv" / "clients" / f"kafka-python-{version}"
    if not folder.is_dir():
        pytest.skip(f"kafka-python {version} is not installed; run `make venv`")
    return folder


def run_old_kafka_python(version: str, *arguments: str) -> str:
    """Runs `old_client.py` with an older kafka-python and returns its output."""
    # kafka-python 2.0 bundles a version of six that uses an import hook that Python 3.12 removed.
    python = older_python("3.11") if version.startswith("2.0.") else sys.executable
    command = [python, Path(__file__).with_name("old_client.py"), old_kafka_python(version), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def read_with_kafka_python_2_0(address: str, topic: str, count: int) -> list[bytes]:
    """Like `read_with_kafka_python`, but with kafka-python 2.0.2 in a subprocess."""
    return run_old_kafka_python("2.0.2", "consume", address, topic, str(count)).encode().splitlines()


def read_with_kafka_python_2_2(address: str, topic: str, count: int) -> list[bytes]:
    """Like `read_with_kafka_python`, but with kafka-python 2.2 in a subprocess."""
    return run_old_kafka_python("2.2.21", "consume", address, topic, str(count)).encode().splitlines()


def _poll_for_values(count: int, poll: Callable[[], list[bytes]]) -> list[bytes]:
    values: list[bytes] = []
    deadline = time.monotonic() + CLIENT_SECONDS
    while len(values) < count and time.monotonic() < deadline:
        values += poll()
    return values
