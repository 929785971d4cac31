"""The job `actors` for kafka-python."""

import logging
from contextlib import closing
from typing import Any

from actors import POLL_MS, Actor, label, serve
from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import CommitFailedError, KafkaError, KafkaTimeoutError, RebalanceInProgressError
from kafka.producer.transaction_manager import TransactionState
from kafka.structs import OffsetAndMetadata

FLUSH_CHECK_SECONDS = 5


class KafkaPythonActor(Actor):
    def producer(self, bootstrap: str, kind: str) -> None:
        self.client = KafkaProducer(
            bootstrap_servers=bootstrap,
            client_id=self.id,
            enable_idempotence=kind != "plain",
            transactional_id=self.id if kind == "transactional" else None,
        )
        while kind == "transactional":
            try:
                self.client.init_transactions()
                break
            except KafkaTimeoutError as error:
                self.warn(error)
        self.report("ready", acks=self.client.config["acks"])

    def send(self, topic: str, partition: str, first: str, count: str, bytes: str) -> None:
        for number, value in self.values(first, count, bytes):
            try:
                future = self.client.send(topic, value, partition=int(partition))
            except KafkaError as error:
                self._on_failure(number, error)
            else:
                future.add_callback(lambda number, written: self.report_delivery(number, written.offset), number)
                future.add_errback(self._on_failure, number)

    def _on_failure(self, number: int, error: Exception) -> None:
        self.report_failure(number, error)
        if self._has_fatal_error():
            self.kill(error)

    def _has_fatal_error(self) -> bool:
        # The public API does not distinguish fatal errors from others.
        manager = self.client._transaction_manager
        return manager is not None and manager.has_fatal_error()

    def begin(self) -> None:
        self.client.begin_transaction()

    def _flush(self) -> None:
        """Waits without a timeout, and logs a known fault of the library if that is the cause of the wait."""
        while True:
            try:
                return self.client.flush(FLUSH_CHECK_SECONDS)
            except KafkaTimeoutError:
                # Only a completed epoch bump leaves a transaction in this state before the application has ended it.
                if self.client._transaction_manager._current_state == TransactionState.READY:
                    logging.getLogger(__name__).warning("records are still queued after an epoch bump")

    def end(self, commit: str) -> None:
        # These calls have no timeout, and the library itself repeats requests after retriable errors.
        self._flush()
        if commit == "true":
            try:
                self.client.commit_transaction()
            except KafkaError as error:
                if self._has_fatal_error():
                    raise
                self.warn(error)
            else:
                self.report("ended", committed=True)
                return
        self.client.abort_transaction()
        self.report("ended", committed=False)

    def _consumer(self, bootstrap: str, rack: str, group: str | None = None) -> KafkaConsumer:
        return KafkaConsumer(
            bootstrap_servers=bootstrap,
            client_id=self.id,
            client_rack=rack,
            group_id=group,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            isolation_level="read_committed",
        )

    def member(self, bootstrap: str, rack: str, group: str, protocol: str, topic: str) -> None:
        if protocol != "classic":
            raise ValueError(f"kafka-python does not support the group protocol {protocol!r}; use 'classic'")
        self.client = self._consumer(bootstrap, rack, group)
        self.client.subscribe([topic], listener=Listener(self))
        while True:
            try:
                polled = self.client.poll(timeout_ms=POLL_MS)
                if offsets := self.report_poll(polled):
                    self.client.commit(
                        {key: OffsetAndMetadata(offsets[key], "", polled[key][-1].leader_epoch) for key in offsets}
                    )
                    self.report_commit(offsets)
            except KafkaError as error:
                if not (error.retriable or isinstance(error, CommitFailedError | RebalanceInProgressError)):
                    raise
                self.warn(error)

    def scan(self, bootstrap: str, rack: str, topic: str, partition: str, start: str) -> None:
        scanned, records = TopicPartition(topic, int(partition)), []
        try:
            with closing(self._consumer(bootstrap, rack)) as consumer:
                consumer.assign([scanned])
                consumer.seek(scanned, int(start))
                while (end := consumer.highwater(scanned)) is None or consumer.position(scanned) < end:
                    polled = consumer.poll(timeout_ms=POLL_MS).get(scanned, [])
                    records += [(record.offset, label(record.value)) for record in polled]
        except Exception as error:
            self.report("scan_failed", error=repr(error))
        else:
            self.report("scanned", records=records)

    def close(self) -> None:
        if isinstance(self.client, KafkaProducer):
            self.client.close(timeout=0)
        else:
            self.client.close(timeout_ms=0)


class Listener(ConsumerRebalanceListener):
    def __init__(self, actor: Actor) -> None:
        self._actor = actor

    def on_partitions_revoked(self, revoked: Any) -> None:
        self._actor.report_assignment(self._actor.client.assignment() - set(revoked))

    def on_partitions_assigned(self, assigned: Any) -> None:
        self._actor.report_assignment(self._actor.client.assignment())


if __name__ == "__main__":
    serve(KafkaPythonActor)
