"""Decides what a fault changes in the cluster, and which pause follows it."""

from functools import partial
from typing import NamedTuple

from . import limits
from .catalogue import APPENDS, KINDS
from .changes import OTHER_MEMBER, Change, Changes, Server
from .groups import Member
from .messages import Message
from .pauses import AutoCommit, Busy, Pause, Rebalancing, Recovery, Rejoining, Restart, Takeover
from .roles import HEARTBEATS, Trait
from .tokens import Fault
from .trace import Partition, Step, namespace_of


class Effect(NamedTuple):
    """What happens at the point of a fault.

    Attributes:
        change: The change to the cluster, before the request continues.
        pause: The pause that begins.
        holds_request: Whether the request waits for the end of the pause.
        error: The error that the request gets.
        drops_response: Whether its connection closes.
    """

    change: Change | None = None
    pause: Pause | None = None
    holds_request: bool = False
    error: str = ""
    drops_response: bool = False


def effect_of(fault: Fault, step: Step, message: Message, changes: Changes) -> Effect:
    """Returns the effect of a fault whose step has the traits that it needs."""
    member, members = changes.groups.member_of(message, step.partition_key), changes.groups.members_of(step.group)
    if member is not None and fault.kind == "evict":
        return _evict(member, members, changes)
    if member is not None and (fault.kind in ("rebalance", "revoke") or fault.error == "REBALANCE_IN_PROGRESS"):
        return _rebalance(fault, step, member, members, changes)._replace(error=fault.error)
    if message.application is not None and KINDS[fault.kind].ends_process:
        return _end_application(fault, step, message.application, changes)
    if member is not None and fault.kind == "expire_offsets":
        return _expire_offsets(member, members, changes)
    if fault.kind in ("lag", "slow"):
        return Effect(pause=_withholding_fetch(Pause(limits.DELAY_SECONDS), step), holds_request=True)
    if fault.kind == "lose_response":
        return Effect(drops_response=True)
    if fault.kind in APPENDS and step.partition_key is not None:
        # The next fetch has the last record together with what follows it.
        pause = _withholding_fetch(Pause(limits.DELIVERY_SECONDS), step)
        return Effect(partial(changes.append, fault.kind, step.partition_key), pause)
    effect = _fail_server(fault, step, message, changes)
    if effect.pause is not None and fault.kind == "add_partitions":
        # The error makes the client refresh its metadata, but librdkafka only assigns the partition in a rebalance.
        effect.pause.then.append(partial(changes.rebalance, step.group))
        effect.pause.next = _rejoining(step.group, members)
        return effect._replace(change=partial(changes.add_partition, step.name))
    return effect


def _fail_server(fault: Fault, step: Step, message: Message, changes: Changes) -> Effect:
    """Moves or stops the leader or coordinator that serves a request, or makes it return an error."""
    is_fetch = step.api == "Fetch"
    hits_heartbeat = is_fetch and Trait.COORDINATED in fault.needs
    seconds = {"outage": limits.OUTAGE_SECONDS, "long_outage": limits.LONG_OUTAGE_SECONDS}.get(fault.kind, 0)
    server = Server(namespace_of(step.api), step.name, step.partition)
    pause = Recovery(
        seconds + limits.REJOIN_SECONDS_MAX,
        server=Server("group", step.group) if hits_heartbeat else server,
        apis=HEARTBEATS if hits_heartbeat else (step.api,),
        error_count=limits.BURST_REQUESTS if fault.kind == "burst" else 1,
        error_seconds=seconds,
    )
    _withholding_fetch(pause, step)
    if fault.kind.startswith("stop_"):
        return Effect(partial(changes.stop, pause.server), pause, drops_response=not hits_heartbeat)
    if fault.kind.startswith("move_"):
        # chronik's followers serve all reads, so the former leader needs an injected error.
        error = fault.error if fault.kind == "move_leader" else ""
        pause.error, pause.node = error, message.connection[0] if error else None
        return Effect(partial(changes.move, pause.server), pause if is_fetch else None, error=error)
    pause.error = fault.error
    # The point of a fetch is in its response, so the error goes to the next request.
    return Effect(pause=pause if is_fetch or seconds or fault.kind == "burst" else None, error=fault.error)


def _evict(member: Member, members: list[Member], changes: Changes) -> Effect:
    pause: Pause = Rejoining(group=member.group, awaited=member.partitions, is_alone=True)
    if survivors := frozenset(other.id for other in members if other is not member):
        pause = Takeover(group=member.group, awaited=member.partitions, survivors=survivors)
    evict = partial(changes.evict, member.group, member.id)
    return Effect(evict, _withholding(pause, members) if member.partitions else None)


def _expire_offsets(member: Member, members: list[Member], changes: Changes) -> Effect:
    """Withholds records until the group has committed, and again until it has rejoined without its offsets."""
    pause = Busy(limits.BUSY_SECONDS, application=member.application, next=_rejoining(member.group, members))
    pause.then += [partial(changes.evict, other.group, other.id) for other in members]
    pause.then.append(partial(changes.delete_group, member.group))
    return Effect(pause=_withholding(pause, members))


def _rejoining(group: str, members: list[Member]) -> Pause:
    return _withholding(Rejoining(group=group, awaited=_partitions_of(members), is_alone=len(members) == 1), members)


def _rebalance(fault: Fault, step: Step, member: Member, members: list[Member], changes: Changes) -> Effect:
    change = partial(changes.rebalance, member.group)
    if not member.partitions:
        return Effect(change)
    # Joins rely on the partitions with the same number staying together.
    _, current = min(member.partitions & {step.partition_key, *step.commits} or member.partitions)
    others = {number for _, number in member.partitions} - {current}
    number = current if fault.kind == "revoke" else min(others, default=current)
    pause = Rebalancing(
        group=member.group,
        awaited=_partitions_of(members),
        is_alone=len(members) == 1,
        taken=frozenset(partition for partition in member.partitions if partition[1] == number),
        spares_eager=fault.kind != "revoke" and not others,
        give_back=change if member.is_classic else None,
    )
    _withholding(pause, members)
    topics = sorted({topic for topic, _ in member.partitions})
    # Under KIP-848, a new member gets partitions only if there are enough. A forced rebalance revokes all of them.
    if member.is_classic or len(topics) == len(member.partitions):
        return Effect(change, pause)
    pause.give_back = partial(changes.evict, member.group, OTHER_MEMBER)
    pause.then.append(pause.give_back)
    return Effect(partial(changes.join, member.group, topics), pause)


def _end_application(fault: Fault, step: Step, application: int, changes: Changes) -> Effect:
    end = partial(changes.end_application, application, is_graceful=fault.kind == "terminate")
    restart = Restart(application=application)
    # The error keeps the broker from serving the request. After a kill, the client does not receive it.
    unserved = "NOT_LEADER_OR_FOLLOWER"
    if fault.kind in ("kill_before", "kill_after"):
        return Effect(end, restart, error=unserved if fault.kind == "kill_before" else "", drops_response=True)
    if fault.kind == "terminate":
        # The application has records to handle or a write that needs a retry, when the signal arrives.
        if step.api == "Fetch":
            return Effect(pause=Pause(limits.DELIVERY_SECONDS, then=[end], next=restart))
        return Effect(end, Pause(limits.TERMINATION_SECONDS, next=restart), holds_request=True, error=unserved)
    is_brief = (fault.kind, step.api) == ("kill_busy", "Fetch")
    seconds = limits.BUSY_FETCH_SECONDS if is_brief else limits.BUSY_SECONDS
    pause = (Busy if fault.kind == "kill_busy" else AutoCommit)(
        seconds, then=[end], next=restart, application=application
    )
    if step.api == "Fetch":
        return Effect(pause=_withholding_fetch(pause, step))
    return Effect(pause=pause, holds_request=True, error=unserved, drops_response=True)


def _withholding(pause: Pause, members: list[Member]) -> Pause:
    pause.partitions, pause.clients = _partitions_of(members), frozenset(member.client for member in members)
    return pause


def _withholding_fetch(pause: Pause, step: Step) -> Pause:
    pause.partitions = frozenset([step.partition_key] if step.api == "Fetch" and step.partition_key else [])
    pause.clients = frozenset([step.client])
    return pause


def _partitions_of(members: list[Member]) -> frozenset[Partition]:
    return frozenset(partition for member in members for partition in member.partitions)
