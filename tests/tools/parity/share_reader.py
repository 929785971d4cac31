"""A member of a share group that asks for records and acknowledges them in any way it is told to."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from .broker import Broker
from .configs import GROUP, SET, alter
from .members import Member
from .messages import ShareAcknowledgeRequest, ShareFetchRequest
from .normalize import reply
from .partition import plain, produce

# The first offset, the last, and what becomes of each record or of all.
Acknowledged = tuple[int, int, Sequence[int]]


class ShareReader:
    """A member with ten records before it, all of one batch."""

    def __init__(self, broker: Broker) -> None:
        self._broker, self.group = broker, broker.name()
        alter(broker, GROUP, self.group, ("share.auto.offset.reset", SET, "earliest"))
        broker.settle()
        self.topic = broker.topic()
        produce(broker, self.topic, plain(10))
        self._topic_id = broker.topic_id(self.topic)
        self._member = Member(broker, self.group, shares=True)
        self._member.join(self.topic)
        self._member.owns(1)

    def fetch(self, epoch: int, *of: Acknowledged, **fields: Any) -> Any:
        limits = {"max_wait_ms": 500, "min_bytes": 1, "max_bytes": 1 << 20, "max_records": 100, "batch_size": 100}
        return self._ask(ShareFetchRequest, epoch, of, limits | {"forgotten_topics_data": []} | fields)

    def acknowledge(self, epoch: int, *of: Acknowledged) -> Any:
        return self._ask(ShareAcknowledgeRequest, epoch, of, {})

    def _ask(self, kind: Any, epoch: int, of: Sequence[Acknowledged], fields: dict[str, Any]) -> Any:
        batches = [{"first_offset": first, "last_offset": last, "acknowledge_types": [*how]} for first, last, how in of]
        partition_entry = {"partition_index": 0, "acknowledgement_batches": batches}
        topics = [{"topic_id": self._topic_id, "partitions": [partition_entry]}]
        session = {"group_id": self.group, "member_id": self._member.id, "share_session_epoch": epoch}
        return reply(self._broker, kind, 2, **{"topics": topics} | session | fields)
