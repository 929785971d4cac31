"""The client program for aiokafka. `tests/clients/program.py` defines its jobs."""

import asyncio
from typing import Any

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener, TopicPartition
from aiokafka.abc import AbstractTokenProvider
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from reporting import HEARTBEAT_MS, MEMBER_POLL_MS, TRANSACTIONS, parse_arguments, report, report_record, watch_stdin
from users import run_attempts, security_options


async def produce(
    bootstrap: str, topic: str, partitions: str, values: str, defaults: str = "", **security: Any
) -> None:
    options = {} if defaults else {"acks": "all"}
    async with AIOKafkaProducer(bootstrap_servers=bootstrap, **options, **security) as producer:
        sent = [
            await producer.send(topic, value.encode(), partition=number % int(partitions))
            for number, value in enumerate(values.split(","))
        ]
        for future in sent:
            written = await future
            report("produced", partition=written.partition, offset=written.offset)


async def read(
    bootstrap: str, topic: str, count: str, rack: str = "", isolation: str = "read_uncommitted", **security: Any
) -> None:
    consumer = AIOKafkaConsumer(
        bootstrap_servers=bootstrap,
        auto_offset_reset="earliest",
        client_rack=rack or None,
        isolation_level=isolation,
        **security,
    )
    async with consumer:
        consumer.assign([TopicPartition(topic, 0)])
        for _ in range(int(count)):
            report_record(await consumer.getone())


async def member(bootstrap: str, topic: str, group: str) -> None:
    stdin_closed = watch_stdin()
    async with group_consumer(bootstrap, group) as consumer:
        consumer.subscribe([topic], listener=AssignmentReporter())
        while not stdin_closed.is_set():
            polled = await consumer.getmany(timeout_ms=MEMBER_POLL_MS)
            for records in polled.values():
                for record in records:
                    report_record(record)
            if polled:
                await consumer.commit()
                report("committed")


class AssignmentReporter(ConsumerRebalanceListener):
    """Reports the member's assignment after every rebalance."""

    def on_partitions_revoked(self, revoked: Any) -> None:
        report("assigned", partitions=[])

    def on_partitions_assigned(self, assigned: Any) -> None:
        report("assigned", partitions=[partition.partition for partition in assigned])


def group_consumer(bootstrap: str, group: str, **options: Any) -> AIOKafkaConsumer:
    return AIOKafkaConsumer(
        bootstrap_servers=bootstrap,
        group_id=group,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        heartbeat_interval_ms=HEARTBEAT_MS,
        **options,
    )


async def transact(bootstrap: str, topic: str, id: str) -> None:
    async with AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=id) as producer:
        for name, should_commit in TRANSACTIONS:
            await producer.begin_transaction()
            for number in range(2):
                await producer.send_and_wait(topic, f"{name}-{number}".encode(), partition=0)
            await (producer.commit_transaction() if should_commit else producer.abort_transaction())
            report("ended", how="commit" if should_commit else "abort")


async def copy(bootstrap: str, topic: str, target: str, group: str, id: str, count: str, end: str) -> None:
    remaining = int(count)
    producer = AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=id)
    async with group_consumer(bootstrap, group, isolation_level="read_committed") as consumer, producer:
        consumer.subscribe([topic])
        while remaining > 0:
            polled = await consumer.getmany(timeout_ms=MEMBER_POLL_MS)
            records = [record for batch in polled.values() for record in batch]
            if not records:
                continue
            await producer.begin_transaction()
            for record in records:
                await producer.send(target, record.value, partition=0)
            await producer.send_offsets_to_transaction({TopicPartition(topic, 0): records[-1].offset + 1}, group)
            await (producer.commit_transaction() if end == "commit" else producer.abort_transaction())
            remaining -= len(records)
            report("copied", count=len(records))


async def admin(bootstrap: str, topic: str) -> None:
    client = AIOKafkaAdminClient(bootstrap_servers=bootstrap)
    await client.start()
    await client.create_topics(
        [NewTopic(topic, num_partitions=2, replication_factor=3, topic_configs={"retention.ms": "60000"})]
    )
    report("created")
    report("listed", found=topic in await client.list_topics())
    report("config", value=await describe_retention(client, topic))
    await client.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, configs={"retention.ms": "120000"})])
    report("altered")
    report("config", value=await describe_retention(client, topic))
    await client.create_partitions({topic: NewPartitions(4)})
    report("grown")
    report("partitions", count=len((await client.describe_topics([topic]))[0]["partitions"]))
    await client.delete_topics([topic])
    report("deleted")
    report("listed", found=topic in await client.list_topics())
    await client.close()


async def describe_retention(client: AIOKafkaAdminClient, topic: str) -> str:
    described = await client.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
    return next(entry[1] for entry in described[0].resources[0][4] if entry[0] == "retention.ms")


def login(bootstrap: str, folder: str, topics: str) -> None:
    def attempt(topic: str, settings: dict[str, Any]) -> None:
        security = security_options(settings, StaticTokenProvider)
        asyncio.run(produce(bootstrap, topic, "1", topic, **security))
        asyncio.run(read(bootstrap, topic, "1", **security))

    run_attempts(folder, topics, attempt)


class StaticTokenProvider(AbstractTokenProvider):
    """Always returns the same OAuth bearer token."""

    def __init__(self, text: str) -> None:
        self._text = text

    async def token(self) -> str:
        return self._text


JOBS = {"produce": produce, "read": read, "member": member, "transact": transact, "copy": copy, "admin": admin}

if __name__ == "__main__":
    job, arguments = parse_arguments()
    if job == "login":
        login(**arguments)
    else:
        asyncio.run(JOBS[job](**arguments))
