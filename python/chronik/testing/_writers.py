"""The writing clients of a recording: an idempotent producer with several requests in flight, and a plain producer."""

from .._kafka.protocol.batch import encode_batch
from ..errors import AddressError, ClusterTimeoutError
from ._recorded_connection import ACKS_ALL, ACKS_LEADER, INDETERMINATE_ERRORS, RecordedConnection
from ._workload import WRITE_TIMEOUT_SECONDS, SharedState, Target, WorkloadClient
from .operation import Operation
from .responses import ProducerIdentity

REQUEST_TIMEOUT_MS = 1000
IN_FLIGHT_MAX = 5
"""The maximum number of requests that Kafka allows an idempotent producer to have in flight."""
VALUES_MAX = 3
ACKS_LEADER_PROBABILITY = 0.05
NO_IDENTITY = ProducerIdentity(0, -1, -1)
OUT_OF_ORDER_SEQUENCE = 45
RETRIABLE_ERRORS = {3, 5, 6, 19, 56} | INDETERMINATE_ERRORS
"""The errors after which the same batch is sent again.

These are UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, NOT_ENOUGH_REPLICAS,
KAFKA_STORAGE_ERROR, and the errors that leave it unknown whether the batch was written.
"""


class Writer(WorkloadClient):
    """The base class of both writers. It generates unique values and tracks the leader of each partition."""

    request_timeout_seconds = WRITE_TIMEOUT_SECONDS

    def __init__(self, shared: SharedState, name: str, seed: int) -> None:
        """Creates the writer without starting it."""
        super().__init__(shared, name, seed)
        self._written = 0
        self._leaders: dict[int, Target] = {}

    def next_values(self) -> list[str]:
        """Returns one to three values that are unique within the recording."""
        count = self.random.randint(1, VALUES_MAX)
        self._written += count
        return [f"{self.client}:{self._written - back}" for back in reversed(range(count))]

    def leader(self, partition: int) -> Target:
        """Returns the cached leader, or else queries a random node. If that node knows no leader, it is used itself."""
        known = self._leaders.get(partition)
        if known is None:
            known = self._discover_leader(partition)
            self._leaders[partition] = known
        return known

    def invalidate_leader(self, partition: int) -> None:
        """Forgets the cached leader and closes the connection to it, so that the next send looks it up again."""
        target = self._leaders.pop(partition, None)
        if target is not None:
            self.disconnect(target)

    def _discover_leader(self, partition: int) -> Target:
        queried = self.random.choice(self.shared.targets)
        try:
            topics = self.connection(queried).metadata([self.shared.topic]).topics
        except AddressError, ClusterTimeoutError:
            self.disconnect(queried)
            raise
        leaders = [part.leader for topic in topics for part in topic.partitions if part.index == partition]
        return next((target for target in self.shared.targets if target.node in leaders), queried)

    def on_acknowledged(self, partition: int, end: int) -> None:
        """Counts a successful send, which shows that the partition extends at least to the offset ``end``."""
        self.shared.observe_end_offset(partition, end)
        self.shared.increment("writes")

    def on_rejected(self, partition: int) -> None:
        """Counts a rejected send, forgets the leader in case it has changed, and backs off."""
        self.shared.increment("writes refused")
        self.invalidate_leader(partition)
        self.back_off()


class PlainWriter(Writer):
    """A non-idempotent producer. It never retries, so the outcome of a send without a response stays unknown."""

    def step(self) -> None:
        """Sends one batch to a random partition, usually with ``acks=all`` and occasionally with ``acks=1``."""
        partition = self.random.choice(self.shared.partitions)
        acks = ACKS_LEADER if self.random.random() < ACKS_LEADER_PROBABILITY else ACKS_ALL
        values = [value.encode() for value in self.next_values()]
        target = self.leader(partition)
        connection = RecordedConnection(self.connection(target), self.shared.history, self.client, target.node)
        try:
            response = connection.produce(
                self.shared.topic, values, partition=partition, acks=acks, timeout_ms=REQUEST_TIMEOUT_MS
            )
        except AddressError, ClusterTimeoutError:
            self.invalidate_leader(partition)
            raise
        if response.error_code == 0:
            self.on_acknowledged(partition, response.base_offset + len(values) if acks == ACKS_ALL else 0)
        else:
            self.on_rejected(partition)


class PendingBatch:
    """A batch of an idempotent producer. All attempts to send it form a single operation in the history."""

    def __init__(self, values: list[str], sequence: int, operation: Operation) -> None:
        """Creates a batch that has not been sent yet."""
        self.values = values
        self.sequence = sequence
        self.is_acknowledged = False
        self._operation = operation

    def acknowledge(self, result: dict[str, int]) -> None:
        """Records that the batch was acknowledged."""
        self.is_acknowledged = True
        self._operation.ok(result)

    def abandon(self) -> None:
        """Records the outcome as unknown, unless the batch was acknowledged. It is not sent again."""
        if not self.is_acknowledged:
            self._operation.info()


class IdempotentWriter(Writer):
    """An idempotent producer with up to five batches in flight. It retries each batch until it is acknowledged."""

    def __init__(self, shared: SharedState, name: str, seed: int) -> None:
        """Creates the writer without starting it."""
        super().__init__(shared, name, seed)
        self._identity = NO_IDENTITY
        self._sequences = dict.fromkeys(shared.partitions, 0)

    def step(self) -> None:
        """Requests a producer ID if there is none yet. Otherwise sends a few batches until all are acknowledged."""
        if self._identity is NO_IDENTITY:
            self._init_producer_id()
            return
        partition = self.random.choice(self.shared.partitions)
        batches = self._new_batches(partition)
        try:
            while batches and not self.shared.abandoned.is_set():
                self._try_to_send(partition, batches)
                batches = [batch for batch in batches if not batch.is_acknowledged]
        finally:
            for batch in batches:
                batch.abandon()

    def _try_to_send(self, partition: int, batches: list[PendingBatch]) -> None:
        try:
            self._send(partition, batches)
        except AddressError, ClusterTimeoutError:
            self.invalidate_leader(partition)
            self.back_off()

    def _init_producer_id(self) -> None:
        target = self.random.choice(self.shared.targets)
        try:
            identity = self.connection(target).init_producer_id()
        except AddressError, ClusterTimeoutError:
            self.disconnect(target)
            raise
        if identity.error_code == 0:
            self._identity = identity
        else:
            self.back_off()

    def _new_batches(self, partition: int) -> list[PendingBatch]:
        batches = []
        for _ in range(self.random.randint(1, IN_FLIGHT_MAX)):
            values, sequence = self.next_values(), self._sequences[partition]
            self._sequences[partition] += len(values)
            identity = self._identity
            producer = {"id": identity.producer_id, "epoch": identity.producer_epoch, "sequence": sequence}
            operation = self.shared.history.begin(
                "send",
                client=self.client,
                key=f"{self.shared.topic}/{partition}",
                args={"values": values, "acks": ACKS_ALL, "producer": producer},
            )
            batches.append(PendingBatch(values, sequence, operation))
        return batches

    def _send(self, partition: int, batches: list[PendingBatch]) -> None:
        """Sends all batches without waiting, then reads the responses and completes the acknowledged batches."""
        connection = self.connection(self.leader(partition))
        correlation_ids = [
            connection.start_produce(
                self.shared.topic, self._encode(batch), partition=partition, timeout_ms=REQUEST_TIMEOUT_MS
            )
            for batch in batches
        ]
        all_acknowledged = True
        for batch, correlation_id in zip(batches, correlation_ids, strict=True):
            response = connection.finish_produce(correlation_id)
            if response.error_code == 0:
                batch.acknowledge({"offset": response.base_offset})
                self.on_acknowledged(partition, response.base_offset + len(batch.values))
                continue
            # OUT_OF_ORDER_SEQUENCE_NUMBER is expected after a rejected batch, but is a broker bug if all earlier
            # batches were acknowledged.
            if response.error_code not in RETRIABLE_ERRORS and (
                all_acknowledged or response.error_code != OUT_OF_ORDER_SEQUENCE
            ):
                raise IdempotenceBrokenError(self.client, batch.sequence, response.error_code)
            all_acknowledged = False
        if not all_acknowledged:
            self.on_rejected(partition)

    def _encode(self, batch: PendingBatch) -> bytes:
        identity = self._identity
        return encode_batch(
            [value.encode() for value in batch.values],
            producer_id=identity.producer_id,
            producer_epoch=identity.producer_epoch,
            base_sequence=batch.sequence,
        )


class IdempotenceBrokenError(Exception):
    """A batch was rejected with an error that is not retriable and that no earlier rejection explains."""

    def __init__(self, client: str, sequence: int, code: int) -> None:
        """Builds the message from the client's name, the batch's base sequence and the Kafka error code."""
        super().__init__(f"{client}: the batch with sequence {sequence} was rejected with error {code}")
