"""The methods of ``records`` as coroutines, for ``AsyncCluster``."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from .._common.durations import Duration
from .._waiting.asynchronous import AsyncWrapper, as_coroutine, on_thread
from ..record import Record
from ..schema import SchemaLike
from .records import Records, V, create_record_wait
from .serialization import Data

if TYPE_CHECKING:
    from ..cluster import Cluster  # noqa: F401


class AsyncRecords(AsyncWrapper["Cluster"]):
    """Writes and reads records and offsets without a Kafka client."""

    produce = as_coroutine(Records.produce)
    load = as_coroutine(Records.load)
    records = as_coroutine(Records.records)
    topics = as_coroutine(Records.topics)
    end_offsets = as_coroutine(Records.end_offsets)
    committed = as_coroutine(Records.committed)
    lag = as_coroutine(Records.lag)

    async def produce_many(
        self,
        topic: str,
        values: Iterable[V],
        *,
        key: Data | Callable[[V], Data] = None,
        schema: SchemaLike | None = None,
        key_schema: SchemaLike | None = None,
    ) -> list[Record]:
        """As :meth:`chronik.Cluster.produce_many`."""
        return await on_thread(
            lambda: self._blocking.produce_many(topic, values, key=key, schema=schema, key_schema=key_schema)
        )

    async def wait_for_records(
        self, topic: str, count: int = 1, *, where: Callable[[Record], object] | None = None, timeout: Duration = 10
    ) -> list[Record]:
        """As :meth:`chronik.Cluster.wait_for_records`. ``where`` is a plain function, and runs on another thread."""
        wait = create_record_wait(self._blocking, topic, count, where, timeout)
        try:
            while (records := await on_thread(wait.step)) is None:
                pass
            return records
        finally:
            # Closes on another thread, because `close` blocks while a cancelled step is still using the connections.
            await on_thread(wait.close)
