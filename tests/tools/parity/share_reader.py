"""A share group member that fetches records and sends arbitrary acknowledgements, including invalid ones."""

from collections.abc import Mapping, Sequence
from typing import Any

from .broker import Broker
from .configs import GROUP, SET, alter
from .members import Member
from .messages import ShareAcknowledgeRequest, ShareFetchRequest
from .normalize import ask_normalized
from .partition import produce, valid_batch

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
# The first offset, the last offset, and either one acknowledge type per record or a single type for all.
AcknowledgementBatch = tuple[int, int, Sequence[int]]


class ShareReader:
    """The only member of a new share group. It reads one batch of ten records from `partition` of a new topic."""

    def __init__(self, broker: Broker, settings: Mapping[str, str] | None = None, partition: int = 0) -> None:
        self._broker, self.group, self._partition = broker, broker.unique_name("group"), partition
        settings = {"share.auto.offset.reset": "earliest", **(settings or {})}
        alter(broker, GROUP, self.group, *((key, SET, value) for key, value in settings.items()))
        broker.wait_for_metadata()
        self.topic = broker.create_topic(partitions=partition + 1)
        produce(broker, self.topic, valid_batch(10), partition=partition)
        self._topic_id = broker.topic_id(self.topic)
        self._member = Member(broker, self.group, in_share_group=True)
        self._member.join(self.topic)
        self._member.wait_for_partitions(partition + 1)

    def fetch(self, epoch: int, *acknowledgements: AcknowledgementBatch, **fields: Any) -> Any:
        limits = {"max_wait_ms": 500, "min_bytes": 1, "max_bytes": 1 << 20, "max_records": 100, "batch_size": 100}
        return self._ask(ShareFetchRequest, epoch, acknowledgements, limits | {"forgotten_topics_data": []} | fields)

    def acknowledge(self, epoch: int, *acknowledgements: AcknowledgementBatch) -> Any:
        return self._ask(ShareAcknowledgeRequest, epoch, acknowledgements, {})

    def _ask(
        self, kind: Any, epoch: int, acknowledgements: Sequence[AcknowledgementBatch], fields: dict[str, Any]
    ) -> Any:
        batches = [
            {"first_offset": first, "last_offset": last, "acknowledge_types": [*types]}
            for first, last, types in acknowledgements
        ]
        partition_entry = {"partition_index": self._partition, "acknowledgement_batches": batches}
        topics = [{"topic_id": self._topic_id, "partitions": [partition_entry]}]
        session = {"group_id": self.group, "member_id": self._member.id, "share_session_epoch": epoch}
        return ask_normalized(self._broker, kind, 2, **{"topics": topics} | session | fields)
