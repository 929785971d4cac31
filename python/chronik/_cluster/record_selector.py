"""Applies the ``where=`` of an interception to the records of Produce requests."""

from collections.abc import Callable, Iterator

from .. import _chronik
from .._kafka.protocol.messages import FieldDict
from ..errors import DecodeError
from ..record import Record
from .holding import HolderThread
from .intercept_options import InterceptOptions
from .runtime import Runtime


class RecordSelector:
    """Holds each Produce request, and selects the partitions that have a matching record.

    Attributes:
        error: The first exception of the predicate. The brokers cannot raise it, so the interception does.
    """

    def __init__(
        self,
        runtime: Runtime,
        rule: _chronik.Interception,
        filters: InterceptOptions,
        matching: Callable[[list[Record]], list[Record]],
    ) -> None:
        """``matching`` returns the records that the predicate accepts."""
        self._rule, self._filters, self._matching = rule, filters, matching
        self.error: Exception | None = None
        engine = runtime.running_engine()
        HolderThread(
            engine, ["Produce"], (), self._on_request, is_needed=lambda: runtime.engine is engine and rule.is_active()
        )

    def _on_request(self, held: _chronik.HeldRequest) -> None:
        selected = []
        try:
            selected = list(self._select(held))
        except Exception as error:
            self.error = self.error or error
        held.release(selection=(self._rule, selected) if selected else None)

    def _select(self, held: _chronik.HeldRequest) -> Iterator[tuple[str, int]]:
        if self._filters.client_id not in (None, held.client_id):
            return
        for topic in held.request()["topic_data"]:
            name = topic.get("name") or held.topic_name(topic["topic_id"]) or ""
            for data in topic["partition_data"] if self._filters.topic in (None, name) else ():
                if self._filters.partition in (None, data["index"]) and self._has_match(name, data):
                    yield name, data["index"]

    def _has_match(self, topic: str, data: FieldDict) -> bool:
        try:
            records = _chronik.decode_records(data["records"] or b"", topic, data["index"])
        except DecodeError:
            # The broker rejects the batch.
            return False
        return bool(self._matching(records))
