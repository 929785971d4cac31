"""Follows the members of a cluster's consumer groups, because a Fetch request does not name its group."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

from .messages import Message
from .trace import Partition

_NO_LONGER_MEMBER: Final = ("UNKNOWN_MEMBER_ID", "FENCED_MEMBER_EPOCH", "FENCED_INSTANCE_ID")


@dataclass
class Member:
    """A member that has received an assignment, with the index of the application that it runs in."""

    group: str
    id: str
    client: str
    partitions: frozenset[Partition] = frozenset()
    application: int | None = None
    is_classic: bool = True


class Groups:
    """The current members of all groups."""

    def __init__(self, members: Iterable[Member] = ()) -> None:
        """``members`` had joined before the run began."""
        self._members = {(member.group, member.id): member for member in members}

    def update(self, message: Message) -> None:
        """Applies a served request."""
        for key in [(message.subject, id) for id in message.members]:
            if message.leaves or message.errors.get(None) in _NO_LONGER_MEMBER:
                self._members.pop(key, None)
            elif message.assignment is not None:
                for other in self.members_of(message.subject):
                    other.partitions -= message.assignment
                is_classic = message.api == "SyncGroup"
                self._members[key] = Member(*key, message.client, message.assignment, message.application, is_classic)

    def forget(self, is_gone: Callable[[Member], bool]) -> None:
        """Removes the members that a fault has ended."""
        self._members = {key: member for key, member in self._members.items() if not is_gone(member)}

    def members_of(self, group: str) -> list[Member]:
        """Returns the members of a group."""
        return [member for member in self._members.values() if member.group == group]

    def member_of(self, message: Message, partition: Partition | None) -> Member | None:
        """Returns the member that has fetched a partition, or that a request to a group coordinator is for."""
        if message.api != "Fetch":
            return self._sender_of(message)
        sender = (message.client, message.application)
        readers = (member for member in self._members.values() if partition in member.partitions)
        return next((member for member in readers if (member.client, member.application) == sender), None)

    def _sender_of(self, message: Message) -> Member | None:
        for id in message.members:
            if message.api == "SyncGroup":
                return self._members.get((message.subject, id)) or Member(message.subject, id, message.client)
            return self._members.get((message.subject, id))
        # Before version 3, a transactional commit names no member.
        owners = (member for member in self.members_of(message.subject) if member.partitions & message.offsets.keys())
        return next(owners, None) if message.api == "TxnOffsetCommit" else None
