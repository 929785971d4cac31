"""The job `actors` for aiokafka. All clients share one event loop."""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from actors import POLL_MS, Actor, label, serve
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener, TopicPartition
from aiokafka.errors import CommitFailedError, KafkaError, KafkaTimeoutError

LOOP = asyncio.new_event_loop()


def on_loop(method: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    """Makes a coroutine method run on the event loop, while the actor's thread waits for it."""
    return lambda self, **arguments: asyncio.run_coroutine_threadsafe(method(self, **arguments), LOOP).result()


class AiokafkaActor(Actor):
    @on_loop
    async def producer(self, bootstrap: str, kind: str) -> None:
        self.client = AIOKafkaProducer(
            bootstrap_servers=bootstrap.split(","),
            client_id=self.id,
            enable_idempotence=kind != "plain",
            transactional_id=self.id if kind == "transactional" else None,
        )
        await self.client.start()
        self.report("ready", acks=self.client._sender._acks)

    @on_loop
    async def send(self, topic: str, partition: str, first: str, count: str, bytes: str) -> None:
        for number, value in self.values(first, count, bytes):
            while True:
                try:
                    future = await self.client.send(topic, value, partition=int(partition))
                    future.add_done_callback(partial(self._on_result, number))
                except KafkaTimeoutError as error:  # the queue is still full
                    self.warn(error)
                    continue
                except KafkaError as error:
                    self._on_failure(number, error)
                break

    def _on_result(self, number: int, future: asyncio.Future[Any]) -> None:
        if error := future.exception():
            self._on_failure(number, error)
        else:
            self.report_delivery(number, future.result().offset)

    def _on_failure(self, number: int, error: Any) -> None:
        self.report_failure(number, error)
        if self._has_fatal_error():
            self.kill(error)

    def _has_fatal_error(self) -> bool:
        # The public API does not distinguish fatal errors from others. A fatal error ends the sender task.
        return self.client._sender.sender_task.done()

    @on_loop
    async def begin(self) -> None:
        await self.client.begin_transaction()

    @on_loop
    async def end(self, commit: str) -> None:
        # These calls have no timeout, and the library itself repeats requests after retriable errors.
        await self.client.flush()
        if self._has_fatal_error():
            raise self.client._sender.sender_task.exception()
        if commit == "true":
            try:
                await self.client.commit_transaction()
            except KafkaError as error:
                if self._has_fatal_error():
                    raise
                self.warn(error)
            else:
                self.report("ended", committed=True)
                return
        await self.client.abort_transaction()
        self.report("ended", committed=False)

    def _consumer(self, bootstrap: str, rack: str, group: str | None = None) -> AIOKafkaConsumer:
        return AIOKafkaConsumer(
            bootstrap_servers=bootstrap.split(","),
            client_id=self.id,
            client_rack=rack or None,
            group_id=group,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            isolation_level="read_committed",
        )

    @on_loop
    async def member(self, bootstrap: str, rack: str, group: str, protocol: str, topic: str) -> None:
        if protocol != "classic":
            raise ValueError(f"aiokafka does not support the group protocol {protocol!r}; use 'classic'")
        self.client = self._consumer(bootstrap, rack, group)
        self.client.subscribe([topic], listener=Listener(self))
        await self.client.start()
        while True:
            try:
                if offsets := self.report_poll(await self.client.getmany(timeout_ms=POLL_MS)):
                    await self.client.commit(offsets)
                    self.report_commit(offsets)
            except KafkaError as error:
                if not (error.retriable or isinstance(error, CommitFailedError)):
                    raise
                self.warn(error)

    @on_loop
    async def scan(self, bootstrap: str, rack: str, topic: str, partition: str, start: str) -> None:
        scanned, records = TopicPartition(topic, int(partition)), []
        consumer = self._consumer(bootstrap, rack)
        try:
            try:
                await consumer.start()
                consumer.assign([scanned])
                consumer.seek(scanned, int(start))
                while (end := consumer.highwater(scanned)) is None or await consumer.position(scanned) < end:
                    polled = (await consumer.getmany(timeout_ms=POLL_MS)).get(scanned, [])
                    records += [(record.offset, label(record.value)) for record in polled]
            finally:
                await consumer.stop()
        # `stop` can pass on the cancellation of one of the library's own tasks.
        except (Exception, asyncio.CancelledError) as error:
            self.report("scan_failed", error=repr(error))
        else:
            self.report("scanned", records=records)

    @on_loop
    async def close(self) -> None:
        await self.client.stop()


class Listener(ConsumerRebalanceListener):
    def __init__(self, actor: Actor) -> None:
        self._actor = actor

    def on_partitions_revoked(self, revoked: Any) -> None:
        self._actor.report_assignment([])  # the library supports only eager rebalances

    def on_partitions_assigned(self, assigned: Any) -> None:
        self._actor.report_assignment(assigned)


if __name__ == "__main__":
    threading.Thread(target=LOOP.run_forever, daemon=True).start()
    serve(AiokafkaActor)
