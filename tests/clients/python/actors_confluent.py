"""The job `actors` for confluent-kafka."""

import threading
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any

from actors import POLL_MS, Actor, label, serve
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, ShareConsumer, TopicPartition

POLL_SECONDS = POLL_MS / 1000
# The limit of one poll in the Java client and in kafka-python.
MAX_POLL_RECORDS = 500
SYSLOG_WARNING = 4


class ConfluentActor(Actor):
    def _settings(self, bootstrap: str) -> dict[str, Any]:
        return {
            "bootstrap.servers": bootstrap,
            "client.id": self.id,
            "log_level": SYSLOG_WARNING,
            "error_cb": self.warn,
        }

    def _warn_unless_fatal(self, error: KafkaError) -> None:
        if error.fatal() or error.code() == KafkaError._FATAL:
            raise KafkaException(error)
        self.warn(error)

    def producer(self, bootstrap: str, kind: str) -> None:
        settings = self._settings(bootstrap) | {"enable.idempotence": kind != "plain"}
        if kind == "transactional":
            settings["transactional.id"] = self.id
        self.client = Producer(settings)
        threading.Thread(target=self._serve_callbacks, daemon=True).start()
        if kind == "transactional":
            self._repeat_while_retriable(self.client.init_transactions)
        self.report("ready", acks=-1)

    def _serve_callbacks(self) -> None:
        while (producer := self.client) is not None:
            try:
                producer.poll(POLL_SECONDS)
            except KafkaException as error:  # `poll` raises only fatal errors
                self.kill(error)

    def _repeat_while_retriable(self, call: Callable[[], None]) -> None:
        while True:
            try:
                return call()
            except KafkaException as error:
                if not error.args[0].retriable():
                    raise
                self.warn(error)

    def send(self, topic: str, partition: str, first: str, count: str, bytes: str) -> None:
        for number, value in self.values(first, count, bytes):
            while True:
                try:
                    on_delivery = partial(self._on_delivery, number)
                    self.client.produce(topic, value, partition=int(partition), on_delivery=on_delivery)
                except BufferError:
                    self.client.poll(POLL_SECONDS)
                    continue
                except KafkaException as error:  # `_serve_callbacks` also receives a fatal error
                    self.report_failure(number, error)
                break

    def _on_delivery(self, number: int, error: KafkaError | None, message: Message) -> None:
        if error is None:
            self.report_delivery(number, message.offset())
        else:
            self.report_failure(number, error)

    def begin(self) -> None:
        self.client.begin_transaction()

    def end(self, commit: str) -> None:
        self.client.flush()
        if commit == "true":
            try:
                self._repeat_while_retriable(self.client.commit_transaction)
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                self.warn(error)
            else:
                self.report("ended", committed=True)
                return
        self._repeat_while_retriable(self.client.abort_transaction)
        self.report("ended", committed=False)

    def _consumer(self, bootstrap: str, rack: str, settings: dict[str, Any]) -> Consumer:
        common = {
            "client.rack": rack,
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed",
        }
        return Consumer(self._settings(bootstrap) | common | settings)

    def member(self, bootstrap: str, rack: str, group: str, protocol: str, topic: str) -> None:
        assignment: set[TopicPartition] = set()
        offsets: dict[int, TopicPartition] = {}

        def on_assign(_: Consumer, partitions: list[TopicPartition]) -> None:
            assignment.update(partitions)
            self.report_assignment(assignment)

        def on_revoke(_: Consumer, partitions: list[TopicPartition]) -> None:  # also receives lost partitions
            assignment.difference_update(partitions)
            for revoked in partitions:
                offsets.pop(revoked.partition, None)
            self.report_assignment(assignment)

        self.client = self._consumer(bootstrap, rack, {"group.id": group, "group.protocol": protocol})
        self.client.subscribe([topic], on_assign=on_assign, on_revoke=on_revoke)
        while True:
            offsets.clear()
            try:
                # `consume` would delay records until its batch is full or its timeout expires.
                for index in range(MAX_POLL_RECORDS):
                    if (message := self.client.poll(0 if index else POLL_SECONDS)) is None:
                        break
                    if self._report_message(message):
                        offsets[message.partition()] = next_offset(message)
                if offsets:
                    for result in self.client.commit(offsets=list(offsets.values()), asynchronous=False):
                        if result.error is None:
                            self.report("committed", partition=result.partition, offset=result.offset)
                        else:
                            self.warn(result.error)
            except KafkaException as error:
                self._warn_unless_fatal(error.args[0])

    def _report_message(self, message: Message, **fields: Any) -> bool:
        """Reports a record or an error, and returns whether the message is a record."""
        if message.error() is not None:
            self._warn_unless_fatal(message.error())
            return False
        position = {"partition": message.partition(), "offset": message.offset()}
        self.report("record", **position, value=label(message.value()), **fields)
        return True

    def scan(self, bootstrap: str, rack: str, topic: str, partition: str, start: str) -> None:
        # The library requires a group id, but a consumer that does not subscribe never joins the group.
        settings, records = {"group.id": self.id, "enable.partition.eof": True}, []
        try:
            with closing(self._consumer(bootstrap, rack, settings)) as consumer:
                consumer.assign([assigned := TopicPartition(topic, int(partition), int(start))])
                while (message := consumer.poll(POLL_SECONDS)) is None or message.error() is None:
                    if message is not None:
                        records.append((message.offset(), label(message.value())))
                        # The event needs an empty fetch, which a busy partition may never return.
                        # The library also caches the -1 of a failed fetch, which means that the end is unknown.
                        _, end = consumer.get_watermark_offsets(assigned, cached=True)
                        if 0 <= end <= message.offset() + 1:
                            break
                if message.error() and message.error().code() != KafkaError._PARTITION_EOF:
                    raise KafkaException(message.error())
        except KafkaException as error:
            self.report("scan_failed", error=repr(error))
        else:
            self.report("scanned", records=records)

    def share(self, bootstrap: str, group: str, topic: str) -> None:
        self.client = ShareConsumer(self._settings(bootstrap) | {"group.id": group})
        self.client.set_acknowledgement_commit_callback(lambda _, error: error is None or self.warn(error))
        self.client.subscribe([topic])
        while True:
            try:
                # By default, a poll accepts the records of the previous poll.
                for message in self.client.poll(POLL_SECONDS):
                    self._report_message(message, deliveries=message.delivery_count())
            except KafkaException as error:
                self._warn_unless_fatal(error.args[0])

    def close(self) -> None:
        client, self.client = self.client, None
        if isinstance(client, Producer):
            # `close` would wait for the queued records. Releasing the last reference destroys the producer.
            client.purge(blocking=False)
        else:
            client.close()


def next_offset(message: Message) -> TopicPartition:
    """Returns the offset to commit after a message."""
    epoch = message.leader_epoch()
    return TopicPartition(
        message.topic(), message.partition(), message.offset() + 1, leader_epoch=-1 if epoch is None else epoch
    )


if __name__ == "__main__":
    serve(ConfluentActor)
