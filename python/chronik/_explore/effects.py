"""Decides what a fault changes in the cluster, and which pause follows it."""

from typing import Final, NamedTuple

from . import actions, limits
from .actions import Change, Server
from .catalogue import APPENDS
from .groups import Groups, Member
from .messages import Message
from .pauses import AutoCommit, Busy, Pause, Rebalancing, Recovery, Rejoining, Takeover
from .roles import HEARTBEATS, Trait
from .tokens import Fault
from .trace import Partition, Step, namespace_of

OTHER_MEMBER: Final = "chronik-explore"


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


def effect_of(fault: Fault, step: Step, message: Message, groups: Groups, now: float) -> Effect:
    """Returns the effect of a fault whose step has the traits that it needs."""
    member = groups.member_of(message, step.partition_key)
    if member is not None and fault.kind == "evict":
        return _evict(member, groups, now)
    if member is not None and (fault.kind in ("rebalance", "revoke") or fault.error == "REBALANCE_IN_PROGRESS"):
        return _rebalance(fault, member, step, groups, now)._replace(error=fault.error)
    if message.application is not None and fault.kind.startswith("kill_"):
        return _kill(fault, step, message.application, now)
    if member is not None and fault.kind == "expire_offsets":
        return _expire_offsets(member, groups, now)
    if message.application is not None and fault.kind == "terminate":
        # The application has records to handle or a write that needs a retry, when the signal arrives.
        terminate = actions.Terminate(message.application)
        if step.api == "Fetch":
            return Effect(pause=Pause(now + limits.DELIVERY_SECONDS, then=[terminate]))
        pause = Pause(now + limits.TERMINATION_SECONDS)
        return Effect(terminate, pause, holds_request=True, error="NOT_LEADER_OR_FOLLOWER")
    if fault.kind in ("lag", "slow"):
        pause = Pause(now + limits.DELAY_SECONDS, partitions=_fetched(step), clients=frozenset([step.client]))
        return Effect(pause=pause, holds_request=True)
    if fault.kind == "lose_response":
        return Effect(drops_response=True)
    if fault.kind in APPENDS and step.partition_key is not None:
        # The next fetch has the last record together with what follows it.
        pause = Pause(now + limits.DELIVERY_SECONDS, partitions=_fetched(step), clients=frozenset([step.client]))
        return Effect(actions.Append(fault.kind, step.partition_key, 0), pause)
    effect = _fail_server(fault, step, message, now)
    if member is not None and effect.pause is not None and fault.kind == "add_partitions":
        # The error makes the client refresh its metadata, but librdkafka only assigns the partition in a rebalance.
        effect.pause.then.append(actions.Rebalance(member.group))
        effect.pause.next = _rejoining(member, groups, effect.pause.until)
        return effect._replace(change=actions.AddPartition(step.name))
    return effect


def _fail_server(fault: Fault, step: Step, message: Message, now: float) -> Effect:
    """Moves or stops the leader or coordinator that serves a request, or makes it return an error."""
    is_fetch = step.api == "Fetch"
    hits_heartbeat = is_fetch and Trait.COORDINATED in fault.needs
    seconds = {"outage": limits.OUTAGE_SECONDS, "long_outage": limits.LONG_OUTAGE_SECONDS}.get(fault.kind, 0)
    server = Server(namespace_of(step.api), step.name, step.partition)
    pause = Recovery(
        now + seconds + limits.REJOIN_SECONDS_MAX,
        partitions=_fetched(step),
        clients=frozenset([step.client]),
        server=Server("group", step.group) if hits_heartbeat else server,
        apis=HEARTBEATS if hits_heartbeat else (step.api,),
        error_count=limits.BURST_REQUESTS if fault.kind == "burst" else 1,
        error_seconds=seconds,
    )
    if fault.kind.startswith("stop_"):
        return Effect(actions.Stop(pause.server), pause, drops_response=not hits_heartbeat)
    if fault.kind.startswith("move_"):
        # chronik's followers serve all reads, so the former leader needs an injected error.
        error = fault.error if fault.kind == "move_leader" else ""
        pause.error, pause.node = error, message.connection[0] if error else None
        return Effect(actions.Move(pause.server), pause if is_fetch else None, error=error)
    pause.error = fault.error
    # The point of a fetch is in its response, so the error goes to the next request.
    return Effect(pause=pause if is_fetch or seconds or fault.kind == "burst" else None, error=fault.error)


def _evict(member: Member, groups: Groups, now: float) -> Effect:
    members, until = groups.members_of(member.group), now + limits.REJOIN_SECONDS_MAX
    pause: Pause = Rejoining(until, group=member.group, awaited=member.partitions, is_alone=True)
    if survivors := frozenset(other.id for other in members if other is not member):
        pause = Takeover(until, group=member.group, awaited=member.partitions, survivors=survivors)
    return Effect(actions.Evict(member.group, member.id), _withholding(pause, members) if member.partitions else None)


def _expire_offsets(member: Member, groups: Groups, now: float) -> Effect:
    """Withholds records until the group has committed, and again until it has rejoined without its offsets."""
    members, until = groups.members_of(member.group), now + limits.BUSY_SECONDS
    then: list[actions.Action] = [actions.Evict(other.group, other.id) for other in members]
    pause = Busy(until, then=[*then, actions.DeleteGroup(member.group)], application=member.application)
    pause.next = _rejoining(member, groups, until)
    return Effect(pause=_withholding(pause, members))


def _rejoining(member: Member, groups: Groups, begins_by: float) -> Pause:
    members, until = groups.members_of(member.group), begins_by + limits.REJOIN_SECONDS_MAX
    awaited = frozenset(partition for other in members for partition in other.partitions)
    return _withholding(Rejoining(until, group=member.group, awaited=awaited, is_alone=len(members) == 1), members)


def _rebalance(fault: Fault, member: Member, step: Step, groups: Groups, now: float) -> Effect:
    members, change = groups.members_of(member.group), actions.Rebalance(member.group)
    if not member.partitions:
        return Effect(change)
    # Joins rely on the partitions with the same number staying together.
    _, current = min(member.partitions & {*_fetched(step), *step.commits} or member.partitions)
    others = {number for _, number in member.partitions} - {current}
    number = current if fault.kind == "revoke" else min(others, default=current)
    pause = Rebalancing(
        now + limits.REJOIN_SECONDS_MAX,
        group=member.group,
        awaited=frozenset(partition for other in members for partition in other.partitions),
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
    pause.give_back = actions.Evict(member.group, OTHER_MEMBER)
    pause.then.append(pause.give_back)
    return Effect(actions.Join(member.group, OTHER_MEMBER, topics), pause)


def _kill(fault: Fault, step: Step, application: int, now: float) -> Effect:
    kill = actions.Kill(application)
    # The error keeps the broker from serving the request. The client does not receive it.
    unserved = Effect(error="NOT_LEADER_OR_FOLLOWER", drops_response=True)
    if fault.kind == "kill_after":
        return Effect(kill, drops_response=True)
    if fault.kind == "kill_before":
        return unserved._replace(change=kill)
    is_brief = (fault.kind, step.api) == ("kill_busy", "Fetch")
    seconds = limits.BUSY_FETCH_SECONDS if is_brief else limits.BUSY_SECONDS
    pause = (Busy if fault.kind == "kill_busy" else AutoCommit)(
        now + seconds, partitions=_fetched(step), clients=frozenset([step.client]), then=[kill], application=application
    )
    return Effect(pause=pause) if step.api == "Fetch" else unserved._replace(pause=pause, holds_request=True)


def _withholding(pause: Pause, members: list[Member]) -> Pause:
    pause.partitions = frozenset(partition for member in members for partition in member.partitions)
    pause.clients = frozenset(member.client for member in members)
    return pause


def _fetched(step: Step) -> frozenset[Partition]:
    return frozenset([step.partition_key] if step.api == "Fetch" and step.partition_key else [])
