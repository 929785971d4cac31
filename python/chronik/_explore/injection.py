"""Decides what happens to each held request of one cluster. It is a state machine: messages and time in, actions out.

A fault changes the real state of the cluster where it can, and the broker then responds as it always does.
"""

import dataclasses
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

from . import limits
from .catalogue import APPENDS
from .changes import Change, Changes
from .counting import Progress
from .effects import Effect, effect_of
from .messages import SEQUENCE, Message, Release
from .pauses import Pause, Restart
from .roles import COMMITS, HEARTBEATS, LEADER_APIS, Trait
from .tokens import Fault
from .trace import Fired, Partition, Step, namespace_of


class Inject(NamedTuple):
    """Announces a fault, and makes its change to the cluster if it has one."""

    fired: Fired
    change: Change | None


type Action = Inject | Release | Change


@dataclass
class _Served:
    """What is left to do when a request has been served."""

    steps: list[Step]
    kill: tuple[Fired, Effect] | None = None


class Injector:
    """Injects the faults of a run into one cluster, and records the steps of its clients."""

    def __init__(self, progress: Progress, changes: Changes) -> None:
        """The caller makes the ``changes`` that are among the returned actions."""
        self._progress, self._trace = progress, progress.trace
        self._changes, self._groups = changes, changes.groups
        self._now = self._fired_at = self._waiting_until = 0.0
        self._newest_request = 0
        self._pauses: list[Pause] = []
        self._denied: list[tuple[float, Release]] = []
        # The broker cancels the requests of a closed connection, so an entry of these two may never be removed.
        self._in_flight: dict[int, _Served] = {}
        self._positions: dict[tuple[int, int], dict[Partition, int]] = {}
        self._committed: dict[tuple[str, Partition], int] = {}
        self._delivered_ends: dict[tuple[str, Partition], int] = {}
        self._delivered_counts = Counter[tuple[str, Partition]]()
        self._member_clients: set[str] = set()

    @property
    def is_pausing(self) -> bool:
        """Whether a fault keeps a client from making progress."""
        return bool(self._pauses)

    def on_time(self, now: float) -> list[Action]:
        """Ends what has expired."""
        self._now = now
        return self._take_due()

    def on_message(self, message: Message, now: float) -> list[Action]:
        """Handles a held request. Its ``Release`` is among the returned actions, or those of a later call."""
        self._now, self._newest_request = now, max(self._newest_request, message.id)
        self._trace.has_requests = True
        self._trace.has_share_groups |= message.api == "ShareGroupHeartbeat"
        if message.api in ("ApiVersions", "ShareGroupHeartbeat"):
            return [Release(message.id)]
        self._note_names(message)
        drop_oldest_if_full(self._in_flight)
        drop_oldest_if_full(self._positions)
        if not message.is_served:
            return self._on_arrival(message)
        revoked = frozenset[Partition]()
        if message.assignment is not None and (member := self._groups.member_of(message, None)):
            revoked = member.partitions - message.assignment
        for pause in self._pauses:
            pause.on_served(message, revoked, now)
        due = self._take_due()
        if message.errors or message.assignment is not None:
            self._trace.is_noticed = True
        result = self._on_fetch(message) if message.api == "Fetch" else self._on_response(message, revoked)
        return due + result

    def close(self, now: float) -> None:
        """Ends the pauses, and notes whether a client was still waiting."""
        self._trace.is_held_back |= now < self._waiting_until or any(pause.held for pause in self._pauses)
        self._pauses = []

    def _note_names(self, message: Message) -> None:
        """Numbers the names. Tokens rely on which requests take part."""
        if message.api != "FindCoordinator" and (message.is_served or message.api != "Fetch"):
            self._trace.note_names("client", [message.client])
            partitions = (*message.partitions, *message.offsets, *(message.assignment or ()))
            self._trace.note_names("topic", {topic for topic, _ in partitions})
        if message.api not in LEADER_APIS:
            self._trace.note_names(namespace_of(message.api), [message.subject or message.client])

    # Requests that have not been served.

    def _on_arrival(self, message: Message) -> list[Action]:
        release, served = Release(message.id), _Served(list(self._steps_at_arrival(message)))
        result: list[Action] = []
        for pause in self._pauses:
            pause.on_arrival(message, release, self._now)
        is_denied = bool(release.error)
        holder = next((pause for pause in self._pauses if pause.holds(message)), None)
        for step in served.steps:
            if step.api == "ListOffsets":
                result += self._append_early(step)
            for _, fault in self._progress.due(step, step.points):
                fired, effect = self._fire(fault, step, message)
                if fault.kind == "kill_after":
                    served.kill = fired, effect
                else:
                    result.append(self._apply(fired, effect))
                if effect.error:
                    release.error, release.is_served_anyway = effect.error, fault.kind == "timeout_after_append"
                    release.error_partition = None if effect.drops_response else step.partition_key
                holder = effect.pause if effect.holds_request else holder
            self._progress.add(step)
        if served.steps:
            self._in_flight[message.id] = served
        if holder is not None:
            holder.held.append(release)
        elif is_denied:
            self._denied.append((self._now + limits.DENIAL_SECONDS, release))
            # A client that gives up after a few quick retries has not been waiting.
            if self._now - self._fired_at > limits.BACKOFF_SECONDS:
                self._keep_waiting(limits.BACKOFF_SECONDS)
        else:
            result.append(release)
        return result

    def _steps_at_arrival(self, message: Message) -> Iterator[Step]:
        if message.api in LEADER_APIS:
            for partition, records in message.partitions.items():
                sequence = message.batches.get(partition, b"")[SEQUENCE]
                yield dataclasses.replace(self._step(message, partition), points=len(records), sequence=sequence)
        elif message.api in COMMITS:
            # Clients commit on a timer, so only the commits that change an offset are the same in every run.
            changes = any(self._committed.get((message.subject, key)) != at for key, at in message.offsets.items())
            yield dataclasses.replace(self._step(message), points=int(changes), commits=message.offsets)
        elif message.api not in HEARTBEATS or message.joins:
            yield dataclasses.replace(self._step(message), points=1, aborts=message.aborts)

    def _append_early(self, lookup: Step) -> list[Action]:
        """Appends to the input before a client looks up the end offset, if the input is complete by then."""
        result: list[Action] = []
        for fault in self._progress.pending_at(dataclasses.replace(lookup, api="Fetch")):
            if fault.kind in APPENDS and lookup.partition_key is not None:
                append = partial(self._changes.append, fault.kind, lookup.partition_key, fault.point.number)
                result.append(self._apply(self._progress.fire(fault, lookup), Effect(append)))
        return result

    # Responses.

    def _on_response(self, message: Message, revoked: frozenset[Partition]) -> list[Action]:
        served = self._in_flight.pop(message.id, _Served([]))
        if not served.steps and (None in message.errors or message.leaves or revoked):
            served.steps = [self._step(message)]
            self._progress.add(served.steps[0])
        is_lost = any(step.is_lost for step in served.steps)
        for step in served.steps:
            step.is_served, step.is_lost, step.revoked = True, is_lost, revoked
            step.error = message.errors.get(step.partition_key) or message.errors.get(None)
        if message.api in COMMITS and not message.errors:
            self._committed.update({(message.subject, key): offset for key, offset in message.offsets.items()})
        if revoked and self._pauses:
            self._keep_waiting(limits.DISCOVERY_SECONDS)
        elif message.assignment and not self._pauses:
            self._waiting_until = 0
        self._groups.update(message)
        release = Release(message.id, drops_response=is_lost)
        return [self._apply(*served.kill), release] if served.kill else [release]

    def _on_fetch(self, message: Message) -> list[Action]:
        # A request of a fetch session lists only the offsets that have changed.
        positions = self._positions.setdefault(message.connection, {})
        positions.update(message.offsets)
        self._note_positions(message)
        release, result = Release(message.id), list[Action]()
        fetched = {}
        for partition in sorted({*message.partitions, *filter(None, message.errors)}):
            step = self._step(message, partition)
            step.is_served, step.error = True, message.errors.get(partition)
            # The broker returns whole batches, and the client skips the records before its position.
            offsets = [
                offset for offset in message.partitions.get(partition, ()) if offset >= positions.get(partition, 0)
            ]
            fetched[partition] = step, offsets
            if self._is_withheld(message, partition) and partition in message.partitions:
                release.fetch_ends[partition] = 0
        earlier = Counter[str]()
        for partition, (step, offsets) in fetched.items():
            if partition in release.fetch_ends or release.drops_response:
                continue
            due = self._progress.due(step, len(offsets), earlier[step.name])
            earlier[step.name] += len(offsets)
            for index, fault in due[:1]:
                fired, effect = self._fire(fault, step, message, offsets[index])
                result.append(self._apply(fired, effect))
                release.drops_response = effect.drops_response
                if fault.kind == "kill_busy":
                    release.fetch_ends[partition] = offsets[index] + 1
                elif effect.pause is not None and partition in effect.pause.partitions and not effect.drops_response:
                    release.fetch_ends[partition] = offsets[index] if index else 0
        has_content = bool(message.errors)
        for partition, (step, offsets) in fetched.items():
            end = 0 if release.drops_response else release.fetch_ends.get(partition)
            self._deliver(step, partition, [offset for offset in offsets if end is None or offset < end])
            has_content |= end != 0
        if release.fetch_ends:
            self._keep_waiting(limits.BACKOFF_SECONDS)
        if has_content or not release.fetch_ends:
            return [*result, release]
        self._denied.append((self._now + limits.DENIAL_SECONDS, release))
        return result

    def _note_positions(self, message: Message) -> None:
        for partition, position in message.offsets.items():
            member = self._groups.member_of(message, partition)
            self._member_clients.update([message.client] if member else [])
            # A member that has lost its partition still fetches, but the position is no longer that of its group.
            if member is not None or message.client not in self._member_clients:
                reader = (member.group if member else message.client, partition)
                self._trace.skipped[reader] = max(0, position - self._delivered_counts[reader])

    def _deliver(self, step: Step, partition: Partition, offsets: Sequence[int]) -> None:
        if offsets:
            reader = (step.group or step.client, partition)
            known_end = self._delivered_ends.get(reader, 0)
            step.points = len(offsets)
            step.repeated = range(offsets[0], min(known_end, offsets[-1] + 1))
            self._delivered_ends[reader] = max(known_end, offsets[-1] + 1)
            new = sum(offset >= known_end for offset in offsets)
            self._trace.delivered[step.name] += new
            self._delivered_counts[reader] += new
        if offsets or step.error or step.is_lost:
            self._progress.add(step)

    def _step(self, message: Message, partition: Partition | None = None) -> Step:
        name, number = partition or (message.subject or message.client, None)
        member = self._groups.member_of(message, partition)
        followers = self._changes.count_followers(None if partition is None else name)
        traits = message.traits
        for trait, is_present in (
            (Trait.MEMBER, member is not None),
            (Trait.CLASSIC, member is not None and member.is_classic),
            (Trait.COORDINATED, member is not None or bool(message.subject)),
            (Trait.APPLICATION, message.application is not None),
            (Trait.REPLICAS, followers >= 1),
            (Trait.MAJORITY, followers >= 2),
        ):
            traits |= trait if is_present else Trait.NONE
        group = member.group if member else name if namespace_of(message.api) == "group" else ""
        sender = (message.client, message.library, group)
        return Step(message.id, message.api, name, number, *sender, traits, version=message.version)

    # Faults, and the pauses that follow them.

    def _fire(self, fault: Fault, step: Step, message: Message, offset: int | None = None) -> tuple[Fired, Effect]:
        effect = effect_of(fault, step, message, self._changes)
        self._fired_at, step.is_lost = self._now, step.is_lost or effect.drops_response
        return self._progress.fire(fault, step, offset), effect

    def _apply(self, fired: Fired, effect: Effect) -> Inject:
        is_stop = fired.fault.kind.startswith("stop_")
        self._trace.is_noticed = effect.drops_response or effect.holds_request or is_stop or fired.fault.kind in APPENDS
        if is_stop:
            self._keep_waiting(limits.DISCOVERY_SECONDS)
        self._begin(effect.pause)
        return Inject(fired, effect.change)

    def _take_due(self) -> list[Action]:
        now = self._now
        due: list[Action] = [action for pause in self._pauses for action in pause.on_time(now)]
        ended = [pause for pause in self._pauses if pause.until <= now]
        self._pauses = [pause for pause in self._pauses if pause.until > now]
        for pause in ended:
            due += [*pause.then, *pause.held]
            self._begin(pause.next)
        due += [release for at, release in self._denied if at <= now]
        self._denied = [entry for entry in self._denied if entry[0] > now]
        return due

    def _begin(self, pause: Pause | None) -> None:
        if pause is not None:
            pause.until, pause.after_request = self._now + pause.seconds, self._newest_request
            self._trace.is_noticed |= isinstance(pause, Restart)
            self._pauses.append(pause)

    def _keep_waiting(self, seconds: float) -> None:
        self._waiting_until = max(self._waiting_until, self._now + seconds)

    def _is_withheld(self, message: Message, partition: Partition) -> bool:
        return any(partition in pause.partitions and message.client in pause.clients for pause in self._pauses)


def drop_oldest_if_full(table: dict[Any, Any]) -> None:
    """Bounds a table that has an entry per connection or per request in flight."""
    if len(table) >= limits.TRACKED_CONNECTIONS_MAX:
        del table[next(iter(table))]
