"""The methods of ``records`` as coroutines, for ``AsyncCluster``."""

from collections.abc import Callable, Iterable
from typing import Literal

from .._common.durations import Duration
from .._waiting.asynchronous import AsyncWrapper, as_coroutine, on_thread
from ..node import Node
from ..record import Record
from ..schema import SchemaLike
from .records import Records, create_record_wait, select_records
from .serialization import Data


class AsyncRecords[Blocking: Records](AsyncWrapper[Blocking]):
    """Writes and reads records and offsets without a Kafka client."""

    produce = as_coroutine(Records.produce)
    load = as_coroutine(Records.load)
    topics = as_coroutine(Records.topics)
    committed = as_coroutine(Records.committed)
    commit = as_coroutine(Records.commit)
    lag = as_coroutine(Records.lag)

    async def produce_many[V: Data](
        self,
        topic: str,
        values: Iterable[V],
        *,
        key: Data | Callable[[V], Data] = None,
        partition: int | None = None,
        schema: SchemaLike | None = None,
        key_schema: SchemaLike | None = None,
        transaction: Literal["open", "committed", "aborted"] | None = None,
    ) -> list[Record]:
        """As :meth:`chronik.Cluster.produce_many`."""
        return await on_thread(
            lambda: self._blocking.produce_many(
                topic,
                values,
                key=key,
                partition=partition,
                schema=schema,
                key_schema=key_schema,
                transaction=transaction,
            )
        )

    async def records(
        self,
        topic: str,
        *,
        partition: int | None = None,
        where: Callable[[Record], object] | None = None,
        node: AsyncWrapper[Node] | int | None = None,
        isolation: Literal["read_committed", "read_uncommitted"] = "read_committed",
        missing_ok: bool = False,
    ) -> list[Record]:
        """As :meth:`chronik.Cluster.records`. ``where`` is a plain function, and runs on another thread."""
        read, replica = self._blocking.records, _unwrap(node)
        return await on_thread(
            read, topic, partition=partition, where=where, node=replica, isolation=isolation, missing_ok=missing_ok
        )

    async def end_offsets(
        self, topic: str, *, partition: int | None = None, node: AsyncWrapper[Node] | int | None = None
    ) -> dict[int, int]:
        """As :meth:`chronik.Cluster.end_offsets`."""
        return await on_thread(self._blocking.end_offsets, topic, partition=partition, node=_unwrap(node))

    async def wait_for_records(
        self,
        topic: str,
        count: int = 1,
        *,
        partition: int | None = None,
        where: Callable[[Record], object] | None = None,
        node: AsyncWrapper[Node] | int | None = None,
        isolation: Literal["read_committed", "read_uncommitted"] = "read_committed",
        timeout: Duration = 10,
    ) -> list[Record]:
        """As :meth:`chronik.Cluster.wait_for_records`. ``where`` is a plain function, and runs on another thread."""
        selection = select_records(self._blocking, topic, partition, where, _unwrap(node), isolation)
        wait = create_record_wait(self._blocking, selection, count, timeout)
        try:
            while (records := await on_thread(wait.step)) is None:
                pass
            return records
        finally:
            # Closes on another thread, because `close` blocks while a cancelled step is still using the connections.
            await on_thread(wait.close)


def _unwrap(node: AsyncWrapper[Node] | int | None) -> Node | int | None:
    return node._blocking if isinstance(node, AsyncWrapper) else node  # noqa: SLF001
