"""Decides what happens to each held request of one cluster. It is a state machine: messages and time in, actions out.

A fault changes the real state of the cluster where it can, and the broker then responds as it always does. An eviction
or a rebalance takes effect only at the client's next heartbeat, and a short test would have ended by then. The group's
records are therefore withheld until it has rejoined.
"""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from . import actions, limits
from .actions import Action, Inject, Release
from .catalogue import COMMITS, PARTITION_APIS, Trait
from .counting import Progress
from .groups import Groups, Member
from .messages import Message
from .tokens import Fault
from .trace import Fired, Partition, Step, namespace_of

_REQUEST_TIMED_OUT: Final = 7
# The error code of a fault, and whether the records are stored nevertheless.
_PRODUCE_ERRORS: Final = {
    "too_few_replicas": (19, False),
    "timeout_after_append": (_REQUEST_TIMED_OUT, True),
    "refuse": (10, False),
}


@dataclass
class _Pause:
    """A time during which a fault keeps a client from making progress.

    Attributes:
        until: When it ends at the latest.
        after_request: Only later requests, and those of ``survivors``, can end it sooner.
        partitions: The partitions whose records are withheld.
        clients: The client IDs from which they are withheld.
        group: With ``awaited``, the group whose assignments end it.
        awaited: The partitions that have not been assigned again.
        application: The application whose next Produce or Fetch ends it.
        survivors: If there are any, the only members of ``group`` that may join before it ends.
        releases: The requests that continue when it ends.
    """

    until: float
    after_request: int = 0
    partitions: frozenset[Partition] = frozenset()
    clients: frozenset[str] = frozenset()
    group: str | None = None
    awaited: frozenset[Partition] = frozenset()
    application: int | None = None
    survivors: frozenset[str] = frozenset()
    releases: list[Release] = field(default_factory=list)


@dataclass
class _Served:
    """What is left to do when a request has been served."""

    steps: list[Step]
    drops_response: bool = False
    kill: Fired | None = None


class Injector:
    """Injects the faults of a run into one cluster, and records the steps of its clients."""

    def __init__(self, progress: Progress, groups: Groups, can_move: Callable[[str | None], bool]) -> None:
        """``can_move`` returns whether a topic, or for None the group coordinators, have more than one replica."""
        self._progress, self._groups, self._can_move = progress, groups, can_move
        self._now = 0.0
        self._newest_request = 0
        self._pauses: list[_Pause] = []
        self._empty_fetches: list[tuple[float, Release]] = []
        # The broker cancels the requests of a closed connection, so an entry of these two may never be removed.
        self._in_flight: dict[int, _Served] = {}
        self._positions: dict[tuple[int, int], dict[Partition, int]] = {}
        self._committed: dict[tuple[str, Partition], int] = {}
        self._delivered_ends: dict[tuple[str, Partition], int] = {}

    @property
    def is_pausing(self) -> bool:
        """Whether a fault keeps a client from making progress."""
        return bool(self._pauses)

    def on_time(self, now: float) -> list[Action]:
        """Ends what has expired."""
        self._now = now
        for pause in self._pauses:
            # The partitions have moved, and their former owner has noticed. The new owner now gets time to read them.
            if pause.survivors and pause.partitions and pause.releases and not pause.awaited:
                pause.partitions, pause.until = frozenset(), now + limits.DELAY_SECONDS
        due: list[Action] = [release for pause in self._pauses if pause.until <= now for release in pause.releases]
        due += [release for at, release in self._empty_fetches if at <= now]
        self._pauses = [pause for pause in self._pauses if pause.until > now]
        self._empty_fetches = [entry for entry in self._empty_fetches if entry[0] > now]
        return due

    def on_message(self, message: Message, now: float) -> list[Action]:
        """Handles a held request. Its ``Release`` is among the returned actions, or those of a later call."""
        self._now, self._newest_request = now, max(self._newest_request, message.id)
        trace = self._progress.trace
        trace.has_requests = True
        trace.has_applications |= message.application is not None
        trace.has_share_groups |= message.api == "ShareGroupHeartbeat"
        if message.api in ("ApiVersions", "ShareGroupHeartbeat"):
            return [Release(message.id)]
        trace.note_names("client", [message.client])
        partitions = (*message.partitions, *message.offsets, *(message.assignment or ()))
        trace.note_names("topic", {topic for topic, _ in partitions})
        if message.api not in PARTITION_APIS:
            trace.note_names(namespace_of(message.api), [message.subject or message.client])
        drop_oldest_if_full(self._in_flight)
        drop_oldest_if_full(self._positions)
        if not message.is_served:
            return self._on_arrival(message)
        self._end_pauses(message)
        result = self._on_fetch(message) if message.api == "Fetch" else self._on_response(message)
        return result + self.on_time(now)

    # Requests that have not been served.

    def _on_arrival(self, message: Message) -> list[Action]:
        member = None if message.api in PARTITION_APIS else self._groups.sender_of(message)
        release, served = Release(message.id), _Served(list(self._steps_at_arrival(message, member)))
        result: list[Action] = []
        pause = next((pause for pause in self._pauses if _delays_join(pause, message)), None)
        for step in served.steps:
            if step.api == "ListOffsets":
                result += self._append_markers_early(step)
            for _, fault in self._progress.due(step, step.points):
                fired = self._progress.fire(fault, step)
                result.append(Inject(fired, self._change(fault, step, message, member)))
                if fault.kind in _PRODUCE_ERRORS:
                    release.error, release.is_error_after_serving = _PRODUCE_ERRORS[fault.kind]
                    release.error_partition = _partition_of(step)
                elif fault.kind == "slow":
                    pause = self._begin(_Pause(self._now + limits.DELAY_SECONDS))
                elif fault.kind == "kill_before":
                    release.error, served.drops_response = _REQUEST_TIMED_OUT, True
                elif fault.kind == "kill_after":
                    served.kill, served.drops_response = fired, True
                    result.pop()
                elif fault.kind == "lose_response":
                    served.drops_response = True
            self._progress.add(step)
        self._in_flight[message.id] = served
        if pause is None:
            return [*result, release]
        pause.releases.append(release)
        return result

    def _steps_at_arrival(self, message: Message, member: Member | None) -> Iterator[Step]:
        if message.api in PARTITION_APIS:
            for partition, records in message.partitions.items():
                step = self._step(message, *partition, None)
                yield dataclasses.replace(step, points=len(records), sequence=message.sequences.get(partition, b""))
        elif message.api in COMMITS:
            # Clients commit on a timer, so only the commits that change an offset are the same in every run.
            changes = any(self._committed.get((message.subject, key)) != at for key, at in message.offsets.items())
            step = self._step(message, message.subject, None, member)
            yield dataclasses.replace(step, points=int(changes), commits=message.offsets)
        elif message.api != "ConsumerGroupHeartbeat" or message.joins:
            step = self._step(message, message.subject or message.client, None, member)
            yield dataclasses.replace(step, points=1, aborts=message.aborts)

    def _append_markers_early(self, lookup: Step) -> list[Action]:
        """Appends a marker before a client looks up the end offset, if the input is complete by then."""
        fetch = dataclasses.replace(lookup, api="Fetch")
        markers = [fault for fault in self._progress.pending_at(fetch) if fault.kind == "marker"]
        return [
            Inject(self._progress.fire(fault, lookup), actions.AppendMarker(_partition_of(lookup), fault.point.number))
            for fault in markers
        ]

    # Responses.

    def _on_response(self, message: Message) -> list[Action]:
        served = self._in_flight.pop(message.id, _Served([]))
        if not served.steps and (None in message.errors or message.leaves):
            served.steps = [self._step(message, message.subject, None, None)]
            self._progress.add(served.steps[0])
        for step in served.steps:
            partition = None if step.partition is None else _partition_of(step)
            step.is_served, step.is_lost = True, served.drops_response
            step.error = message.errors.get(partition) or message.errors.get(None)
            if step.api == "Produce" and Trait.RESPONSE in step.traits:
                step.offsets = _span(message.partitions.get(_partition_of(step), ()))
        if message.api in COMMITS and not message.errors:
            self._committed.update({(message.subject, key): offset for key, offset in message.offsets.items()})
        self._groups.update(message)
        kill = [] if served.kill is None else [Inject(served.kill, self._kill(message))]
        return [*kill, Release(message.id, drops_response=served.drops_response)]

    def _on_fetch(self, message: Message) -> list[Action]:
        # A request of a fetch session lists only the offsets that have changed.
        positions = self._positions.setdefault(message.connection, {})
        positions.update(message.offsets)
        self._progress.trace.positions.update(message.offsets)
        release, result = Release(message.id), list[Action]()
        fetched = {}
        for partition in sorted({*message.partitions, *filter(None, message.errors)}):
            member = self._groups.reader_of(message, partition)
            step = self._step(message, *partition, member)
            step.is_served, step.error = True, message.errors.get(partition)
            # The broker returns whole batches, and the client skips the records before its position.
            offsets = [
                offset for offset in message.partitions.get(partition, ()) if offset >= positions.get(partition, 0)
            ]
            fetched[partition] = step, member, offsets
            if self._is_withheld(message, partition) and partition in message.partitions:
                release.fetch_ends[partition] = 0
        earlier = Counter[str]()
        for partition, (step, member, offsets) in fetched.items():
            if partition in release.fetch_ends or release.drops_response:
                continue
            due = self._progress.due(step, len(offsets), earlier[step.name])
            earlier[step.name] += len(offsets)
            for index, fault in due[:1]:
                fired = self._progress.fire(fault, step, offsets[index])
                result.append(Inject(fired, self._change(fault, step, message, member)))
                if fault.kind == "lose_response":
                    release.drops_response = step.is_lost = True
                elif fault.kind != "marker":
                    release.fetch_ends[partition] = offsets[index] if index else 0
        has_content = bool(message.errors)
        for partition, (step, _, offsets) in fetched.items():
            end = 0 if release.drops_response else release.fetch_ends.get(partition)
            self._deliver(step, [offset for offset in offsets if end is None or offset < end])
            has_content |= end != 0
        if has_content or not release.fetch_ends:
            return [*result, release]
        self._empty_fetches.append((self._now + limits.EMPTY_FETCH_SECONDS, release))
        return result

    def _deliver(self, step: Step, offsets: Sequence[int]) -> None:
        if offsets:
            reader = (step.group or step.client, _partition_of(step))
            known_end = self._delivered_ends.get(reader, 0)
            step.points, step.offsets = len(offsets), _span(offsets)
            step.repeated = range(offsets[0], min(known_end, offsets[-1] + 1))
            self._delivered_ends[reader] = max(known_end, offsets[-1] + 1)
        if offsets or step.error or step.is_lost:
            self._progress.add(step)

    def _step(self, message: Message, name: str, partition: int | None, member: Member | None) -> Step:
        traits = message.traits
        traits |= Trait.NONE if member is None else Trait.MEMBER
        traits |= Trait.NONE if message.application is None else Trait.APPLICATION
        traits |= Trait.REPLICAS if self._can_move(None if partition is None else name) else Trait.NONE
        group = member.group if member else name if namespace_of(message.api) == "group" else ""
        return Step(message.id, message.api, name, partition, message.client, message.library, group, traits)

    # Changes to the cluster, and the pauses that follow them.

    def _change(self, fault: Fault, step: Step, message: Message, member: Member | None) -> actions.Change | None:
        """Returns what a fault changes in the cluster before its request continues."""
        if fault.kind == "evict" and member is not None:
            self._await_assignment(member, member.partitions)
            self._groups.remove(member)
            return actions.Evict(member.group, member.id)
        if fault.kind == "rebalance" and member is not None:
            self._await_assignment(member, None)
            return actions.Rebalance(member.group)
        if fault.kind == "lag":
            partitions, clients = frozenset([_partition_of(step)]), frozenset([step.client])
            self._begin(_Pause(self._now + limits.DELAY_SECONDS, partitions=partitions, clients=clients))
        elif fault.kind == "kill_before":
            return self._kill(message)
        elif fault.kind == "move_leader":
            return actions.MoveLeader(_partition_of(step))
        elif fault.kind == "move_coordinator":
            return actions.MoveCoordinator(step.name)
        elif fault.kind == "marker":
            return actions.AppendMarker(_partition_of(step), 0)
        return None

    def _kill(self, message: Message) -> actions.Kill:
        assert message.application is not None, "a kill needs the trait APPLICATION"
        for member in self._groups.members_in(message.application):
            self._groups.remove(member)
        self._begin(_Pause(self._now + limits.REJOIN_SECONDS_MAX, application=message.application))
        return actions.Kill(message.application)

    def _await_assignment(self, member: Member, lost: frozenset[Partition] | None) -> None:
        """Withholds a group's records until the ``lost`` partitions of a member, or else all, are assigned again."""
        members = self._groups.members_of(member.group)
        partitions = frozenset(partition for other in members for partition in other.partitions)
        awaited = partitions if lost is None else lost
        # An evicted member that rejoined in time would get its partitions back, and they would never move.
        survivors = frozenset(other.id for other in members if lost is not None and other is not member)
        if awaited:
            pause = _Pause(
                self._now + limits.REJOIN_SECONDS_MAX,
                partitions=partitions,
                clients=frozenset(other.client for other in members),
                group=member.group,
                awaited=awaited,
                survivors=survivors,
            )
            self._begin(pause)

    def _begin(self, pause: _Pause) -> _Pause:
        pause.after_request = self._newest_request
        self._pauses.append(pause)
        return pause

    def _end_pauses(self, message: Message) -> None:
        for pause in self._pauses:
            # A survivor's request may have arrived before the eviction and been served after it. Under KIP-848, no
            # later response repeats the assignment.
            if message.id <= pause.after_request and pause.survivors.isdisjoint(message.members):
                continue
            if pause.group == message.subject:
                pause.awaited -= message.assignment or frozenset()
                has_left = message.leaves and len(self._groups.members_of(message.subject)) <= 1
                if has_left or not (pause.awaited or pause.survivors):
                    pause.until = self._now
            elif pause.application is not None and pause.application == message.application:
                pause.until = self._now if message.api in ("Produce", "Fetch") else pause.until

    def _is_withheld(self, message: Message, partition: Partition) -> bool:
        return any(partition in pause.partitions and message.client in pause.clients for pause in self._pauses)


def drop_oldest_if_full(table: dict[Any, Any]) -> None:
    """Bounds a table that has an entry per connection or per request in flight."""
    if len(table) >= limits.TRACKED_CONNECTIONS_MAX:
        del table[next(iter(table))]


def _delays_join(pause: _Pause, message: Message) -> bool:
    is_survivor = not pause.survivors or not pause.survivors.isdisjoint(message.members)
    return message.joins and message.subject == pause.group and not is_survivor


def _partition_of(step: Step) -> Partition:
    assert step.partition is not None, f"{step.api} has no partition"
    return step.name, step.partition


def _span(offsets: Sequence[int]) -> range:
    return range(offsets[0], offsets[-1] + 1) if offsets else range(0)
