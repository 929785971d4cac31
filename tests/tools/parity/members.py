"""Members of groups whose coordinator assigns: those of KIP-848 and those that share records."""

from __future__ import annotations

import uuid
from typing import Any

from kafka.protocol.api_message import ApiMessage

from chronik.testing import wait_for

from .broker import READY_SECONDS, Broker
from .messages import ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest

LEAVES, LEAVES_FOR_NOW = -1, -2


def beat(broker: Broker, group: str, member: str, epoch: int, **fields: Any) -> Any:
    """A heartbeat; epoch 0 joins."""
    return _beat(broker, ConsumerGroupHeartbeatRequest, group, member, epoch, fields)


def share_beat(broker: Broker, group: str, member: str, epoch: int, **fields: Any) -> Any:
    return _beat(broker, ShareGroupHeartbeatRequest, group, member, epoch, fields)


def _beat(broker: Broker, kind: type[ApiMessage], group: str, member: str, epoch: int, fields: dict[str, Any]) -> Any:
    return broker.ask(kind, 1, group_id=group, member_id=member, member_epoch=epoch, **fields)


class Member:
    """One that does all as it should."""

    def __init__(self, broker: Broker, group: str, *, shares: bool = False) -> None:
        self.id = str(uuid.uuid4())
        self.epoch = self.before = 0
        self.partitions: dict[uuid.UUID, list[int]] = {}
        self._broker, self._group, self._beat = broker, group, share_beat if shares else beat
        self._shares = shares

    def join(self, *topics: str, **fields: Any) -> Any:
        if not self._shares:
            fields = {"rebalance_timeout_ms": 30_000, "topic_partitions": []} | fields
        return self.beat(**{"subscribed_topic_names": list(topics)} | fields)

    def beat(self, **fields: Any) -> Any:
        response = self._beat(self._broker, self._group, self.id, self.epoch, **fields)
        if response.error_code == 0:
            if response.member_epoch != self.epoch:
                self.before, self.epoch = self.epoch, response.member_epoch
            if response.assignment is not None:
                self.partitions = {one.topic_id: sorted(one.partitions) for one in response.assignment.topic_partitions}
        return response

    def owned(self) -> list[dict[str, Any]]:
        """Its partitions as a heartbeat names them."""
        return [{"topic_id": topic, "partitions": numbers} for topic, numbers in self.partitions.items()]

    def owns(self, count: int) -> None:
        """Beats until it has so many partitions, and says that it has them."""

        def has_them() -> bool:
            self.beat(**{} if self._shares else {"topic_partitions": self.owned()})
            return sum(map(len, self.partitions.values())) == count

        wait_for(has_them, READY_SECONDS, f"{count} partitions of {self._group}")
        has_them()
