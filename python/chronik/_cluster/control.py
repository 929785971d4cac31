"""The methods of ``chronik.Cluster`` that control groups, compaction, quotas and time."""

from typing import TypedDict, Unpack

from .._common.durations import Duration, duration
from .._common.suggestions import did_you_mean
from ..errors import FalsePassError, InvalidTypeError, InvalidValueError
from ..fault import Fault
from ..node import Node
from . import options
from .faults import Kind
from .listeners import default_protocol
from .mixin import ClusterBase
from .summaries import printable

# Ten years, which is longer than any realistic retention time or timeout.
ADVANCE_SECONDS_MAX = 10 * 365 * 86_400.0
# The protocol encodes rates as doubles, which represent integers exactly up to this value.
RATE_MAX = 2**53
_ANONYMOUS = "ANONYMOUS"


class QuotaRates(TypedDict, total=False):
    """The quotas of :meth:`chronik.Cluster.set_quota`. ``None`` removes a quota."""

    producer_byte_rate: int | None
    consumer_byte_rate: int | None
    controller_mutation_rate: float | None


class Control(ClusterBase):
    """Triggers what a broker otherwise does on its own schedule: rebalances, expiry, compaction and throttling."""

    def coordinator(self, group: str) -> Node:
        """Returns the node that coordinates a group. Waits for an election that is in progress.

        Args:
            group: The ID of an existing group of any type.

        Returns:
            The node that currently serves the group's heartbeats and offset commits.

        Raises:
            NotFoundError: The group does not exist.
            ClusterStateError: Most replicas of the coordinator are down, frozen or cut off.

        Example:
            cluster.coordinator("billing").kill()
        """
        return self.node(self._runtime.running_engine().coordinator(options.text("group", group)))

    def rebalance(self, group: str) -> None:
        """Starts a rebalance of a consumer group, with the classic or the KIP-848 protocol.

        The members stay in the group. At its next heartbeat each one revokes its partitions and is then assigned
        partitions again. Classic members with a cooperative assignor rejoin without revoking anything. Call
        :meth:`wait_for_members` to wait for the end of the rebalance.

        Args:
            group: The group ID.

        Raises:
            NotFoundError: The group does not exist.
            ClusterStateError: The group has no members, or its coordinator is unavailable.
            InvalidValueError: The group is a share group or a streams group.

        Example:
            cluster.rebalance("billing")
            cluster.wait_for_members("billing", 2)
        """
        options.text("group", group)
        with self._runtime.inject_fault(f"rebalance of group {group}") as engine:
            engine.rebalance(group)

    def evict(self, group: str, client_id: str | None = None) -> None:
        """Removes members from a group as if their sessions had expired.

        When the call returns, the coordinator rejects their heartbeats and commits with ``UNKNOWN_MEMBER_ID``. A client
        that is still running reports its partitions as lost and joins again.

        Args:
            group: The ID of a group of any type.
            client_id: Evicts the members with this ``client.id``. By default, all members are evicted.

        Raises:
            NotFoundError: The group does not exist, or no member has this client ID.
            ClusterStateError: The group has no members, or its coordinator is unavailable.

        Example:
            cluster.evict("billing", client_id="worker-1")
        """
        options.text("group", group)
        members = "all members" if client_id is None else f"client {options.text('client_id', client_id)}"
        with self._runtime.inject_fault(f"eviction of {members} from group {group}") as engine:
            engine.evict(group, client_id)

    def compact(self, topic: str) -> None:
        """Rolls the active segment of each partition and compacts the topic, regardless of its dirty ratio.

        Returns when every running replica has finished, except those that are frozen, cut off or on a stalled disk.
        As in Apache Kafka, a segment is left alone while it holds an open transaction or a record younger than
        ``min.compaction.lag.ms``, and tombstones stay for ``delete.retention.ms`` after their first compaction.

        Args:
            topic: A topic whose ``cleanup.policy`` includes ``compact``.

        Raises:
            NotFoundError: The topic does not exist.
            InvalidValueError: The topic is not a compacted topic.
            ClusterStateError: Most replicas of a partition are down, frozen or cut off.
            ClusterTimeoutError: Compaction did not finish within 30 seconds.

        Example:
            cluster.create_topic("prices", config={"cleanup.policy": "compact"})
            cluster.compact("prices")
        """
        options.text("topic", topic)
        with (
            self._runtime.inject_fault(f"compaction of topic {topic}", prepares=True) as engine,
            self._suggesting_topic(topic),
        ):
            self._await_acknowledged_writes("compact()")
            engine.compact(topic)

    def set_quota(self, *, client_id: str | None = None, user: str | None = None, **rates: Unpack[QuotaRates]) -> Fault:
        """Sets or removes client quotas. Every running node enforces the change when the call returns.

        Each node measures separately, and lets a burst of ten seconds' worth of bytes pass before it throttles. Without
        ``client_id`` and ``user``, the rates become the default that applies to each client ID.

        Args:
            client_id: Limits clients with this ``client.id``. They need not be connected yet.
            user: Limits clients that authenticate as this user.
            **rates: ``producer_byte_rate`` and ``consumer_byte_rate`` in bytes per second, and
                ``controller_mutation_rate`` in partitions created or deleted per second. ``None`` removes a quota.
                Quotas that are not named keep their values.

        Returns:
            The fault. Its end also closes the connections that it is throttling, so that their clients continue.

        Raises:
            InvalidTypeError: A quota name is unknown, or a rate has the wrong type.
            InvalidValueError: No rate is given, a rate is not positive, or the cluster does not authenticate users.

        Example:
            with cluster.set_quota(client_id="importer", producer_byte_rate=1024):
                producer.send("orders", b"v").get(timeout=30)
        """
        checked = {name: _validate_rate(name, rate) for name, rate in rates.items()}
        if not checked:
            raise InvalidValueError("set_quota() needs at least one rate, for example producer_byte_rate=1024")
        entity = []
        if user is not None:
            entity.append(f"user {options.text('user', user)}")
            if user != _ANONYMOUS and default_protocol(self._runtime.options)[1] == "PLAINTEXT":
                raise InvalidValueError(
                    f"user={user!r} cannot match a client, because the cluster does not authenticate users; "
                    "pass client_id= instead, or start the cluster with security="
                )
        if client_id is not None:
            entity.append(f"client {options.text('client_id', client_id)}")
        changes = ", ".join(f"{name}={rate}" for name, rate in rates.items())
        settings = {(client_id, user, name): rate for name, rate in checked.items()}
        return self._inject(f"quota for {' and '.join(entity) or 'all clients'}: {changes}", Kind.QUOTA, settings)

    def advance(self, seconds: Duration) -> None:
        """Advances the broker clock of all nodes, and returns when the cluster reflects the new time.

        By then, expired group sessions have ended, timed-out transactions are aborted and have their markers, expired
        offsets are deleted, and retention and compaction have run on every replica. Frozen nodes, stalled disks and
        partitions without a quorum are skipped. Elections, request timeouts and the clocks of clients are not affected.
        The clock never goes back.

        Args:
            seconds: A number of seconds or a ``timedelta``, up to ten years.

        Raises:
            InvalidValueError: The duration is negative or too long.
            ClusterTimeoutError: The cluster did not finish within 30 seconds although no link or disk has a fault. The
                clock has still advanced.
            FalsePassError: A fault of a link or a disk has delayed that work by more than 5 seconds.

        Example:
            cluster.advance(timedelta(days=8))
        """
        checked = duration("seconds", seconds, 0.0, ADVANCE_SECONDS_MAX)
        with self._runtime.inject_fault(f"broker clock advanced by {checked:.10g} s", prepares=True) as engine:
            self._await_acknowledged_writes("advance()")
            self._runtime.advanced_ms += round(checked * 1000)
            if unfinished := engine.advance(round(checked * 1000)):
                raise self._unfinished_wait_error("advance()", unfinished)

    def _await_acknowledged_writes(self, call: str) -> None:
        """Makes ``call`` apply to the writes with ``acks=1`` that are not committed yet."""
        if not self._runtime.running_engine().await_acknowledged_writes():
            raise self._unfinished_wait_error(call, "the commit of a write with acks=1")

    def _unfinished_wait_error(self, call: str, step: str) -> FalsePassError:
        faults = "; ".join(map(printable, self._runtime.faults.texts()))
        remedy = f"end the faults before the call (in effect: {faults})" if faults else "check cluster.logs()"
        return FalsePassError(f"{call} timed out waiting for {step}; {remedy}")


def _validate_rate(name: str, rate: object) -> float | None:
    known = QuotaRates.__annotations__
    if name not in known:
        hint = did_you_mean(name, [*known, "client_id", "user"]) or f"; expected one of {', '.join(known)}"
        raise InvalidTypeError(f"set_quota() got an unknown quota {name!r}{hint}")
    if rate is None:
        return None
    if name.endswith("_byte_rate"):
        return float(options.integer(name, rate, 1, RATE_MAX))
    if isinstance(rate, bool) or not isinstance(rate, (int, float)):
        raise InvalidTypeError(f"{name}={rate!r} is not a number; expected a positive number, or None to remove it")
    if not 0 < rate <= RATE_MAX:
        raise InvalidValueError(f"{name}={rate!r} is out of range; expected a positive number, or None to remove it")
    return float(rate)
