"""Members of groups with broker-side assignment: consumer groups (KIP-848) and share groups (KIP-932)."""

import uuid
from typing import Any

from kafka.protocol.api_message import ApiMessage

from chronik.testing import wait_for

from .broker import READY_SECONDS, Broker
from .messages import ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest

# The member epochs that leave a group: permanently, and temporarily as a static member.
LEAVE_EPOCH, STATIC_LEAVE_EPOCH = -1, -2


def consumer_heartbeat(broker: Broker, group: str, member: str, epoch: int, **fields: Any) -> Any:
    """Sends ConsumerGroupHeartbeat. Epoch 0 joins the group."""
    return _send_heartbeat(broker, ConsumerGroupHeartbeatRequest, group, member, epoch, fields)


def share_heartbeat(broker: Broker, group: str, member: str, epoch: int, **fields: Any) -> Any:
    return _send_heartbeat(broker, ShareGroupHeartbeatRequest, group, member, epoch, fields)


def _send_heartbeat(
    broker: Broker, kind: type[ApiMessage], group: str, member: str, epoch: int, fields: dict[str, Any]
) -> Any:
    return broker.ask(kind, 1, group_id=group, member_id=member, member_epoch=epoch, **fields)


class Member:
    """A well-behaved group member that tracks its epoch and its assignment."""

    def __init__(self, broker: Broker, group: str, *, in_share_group: bool = False) -> None:
        self.id = str(uuid.uuid4())
        self.epoch = self.previous_epoch = 0
        self.partitions: dict[uuid.UUID, list[int]] = {}
        self._broker, self._group, self._send_heartbeat = (
            broker,
            group,
            share_heartbeat if in_share_group else consumer_heartbeat,
        )
        self._in_share_group = in_share_group

    def join(self, *topics: str, **fields: Any) -> Any:
        if not self._in_share_group:
            fields = {"rebalance_timeout_ms": 30_000, "topic_partitions": []} | fields
        return self.heartbeat(**{"subscribed_topic_names": list(topics)} | fields)

    def heartbeat(self, **fields: Any) -> Any:
        response = self._send_heartbeat(self._broker, self._group, self.id, self.epoch, **fields)
        if response.error_code == 0:
            if response.member_epoch != self.epoch:
                self.previous_epoch, self.epoch = self.epoch, response.member_epoch
            if response.assignment is not None:
                self.partitions = {
                    topic.topic_id: sorted(topic.partitions) for topic in response.assignment.topic_partitions
                }
        return response

    def owned_partitions(self) -> list[dict[str, Any]]:
        """Returns the member's partitions in the format of a heartbeat's `topic_partitions`."""
        return [{"topic_id": topic, "partitions": numbers} for topic, numbers in self.partitions.items()]

    def wait_for_partitions(self, count: int) -> None:
        """Sends heartbeats until the member has `count` partitions, then one more to acknowledge the assignment."""

        def has_partitions() -> bool:
            self.heartbeat(**{} if self._in_share_group else {"topic_partitions": self.owned_partitions()})
            return sum(map(len, self.partitions.values())) == count

        wait_for(has_partitions, READY_SECONDS, f"{count} partitions of {self._group}")
        has_partitions()
