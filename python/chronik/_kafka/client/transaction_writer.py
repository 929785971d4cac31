"""A producer for tests that writes one transaction to one topic."""

from collections.abc import Iterable
from typing import Final

from ...errors import KafkaError
from ...record import Record
from ..exceptions import kafka_error_name, raise_for_error
from ..protocol.messages import FieldDict
from .brokers import Brokers
from .producer import NewRecord
from .writer import TopicWriter

_TRANSACTION_KEY: Final = 1
# The default of `transaction.max.timeout.ms`.
_TIMEOUT_MS: Final = 900_000
# The last error follows once the transactional ID has expired too.
_FENCED: Final = ("PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH", "INVALID_PRODUCER_ID_MAPPING")


class TransactionWriter(TopicWriter):
    """Writes records into a transaction, which stays open until :meth:`end` or its timeout."""

    _outlives_broker_state = False

    def __init__(self, brokers: Brokers, topic: str, owner: str = "testing") -> None:
        """Begins the transaction, and aborts the owner's earlier one in the topic if that is still open."""
        self._transactional_id = f"chronik-{owner}-{topic}"
        self._added: set[int] = set()
        super().__init__(brokers, topic)

    def write_columns(
        self, keys: list[bytes | None] | None, values: list[bytes | None], now_ms: int, partition: int | None = None
    ) -> list[Record]:
        """Writes the values as single records, because only those can be encoded as transactional."""
        rows = enumerate(zip(keys or [None] * len(values), values, strict=True))
        return self.write([NewRecord(number, now_ms, *row, [], partition) for number, row in rows])

    def add_partitions(self, partitions: Iterable[int]) -> None:
        """Makes partitions part of the transaction. Each gets a marker at its end, even without a record."""
        if new := sorted(set(partitions) - self._added):
            self._brokers.retry(lambda: self._add_partitions(new))
            self._added.update(new)

    def is_open(self) -> bool:
        """Whether the coordinator still accepts this transaction. It fences the producer when the timeout expires."""
        try:
            self._brokers.retry(lambda: self._add_partitions(sorted(self._added)))
        except KafkaError as error:
            if kafka_error_name(error) not in _FENCED:
                raise
            return False
        return True

    def flush(self) -> None:
        """Adds the new partitions to the transaction first."""
        self.add_partitions(self._queues)
        super().flush()

    def end(self, *, commits: bool) -> None:
        """Commits or aborts the transaction, and returns when its markers are written."""
        if commits:
            self._brokers.retry(lambda: self._request("EndTxn", committed=True, **self._fields()))
        # This aborts an open transaction. The coordinator rejects it as concurrent until the transaction is complete.
        self._brokers.retry(self._init_producer_id)

    def _init_producer_id(self) -> tuple[int, int]:
        response = self._request(
            "InitProducerId", transactional_id=self._transactional_id, transaction_timeout_ms=_TIMEOUT_MS
        )
        self._identity: tuple[int, int] = response["producer_id"], response["producer_epoch"]
        return self._identity

    def _add_partitions(self, partitions: list[int]) -> None:
        fields = self._fields() | {"topics": [{"name": self._topic, "partitions": partitions}]}
        response = self._request("AddPartitionsToTxn", **{f"v3_and_below_{name}": fields[name] for name in fields})
        for result in response["results_by_topic_v3_and_below"][0]["results_by_partition"]:
            raise_for_error(result["partition_error_code"], f"adding {self._topic!r} to a transaction")

    def _fields(self) -> FieldDict:
        id, epoch = self._identity
        return {"transactional_id": self._transactional_id, "producer_id": id, "producer_epoch": epoch}

    def _request(self, api: str, **fields: object) -> FieldDict:
        action = f"{api} for a transaction in topic {self._topic!r}"
        found = self._brokers.request_any("FindCoordinator", key=self._transactional_id, key_type=_TRANSACTION_KEY)
        raise_for_error(found["error_code"], action)
        with self._brokers.connection_to(self._brokers.address_of(found)) as connection:
            response = connection.request(api, **fields)
        raise_for_error(response.get("error_code", 0), action)
        return response
