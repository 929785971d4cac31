"""The methods of ``chronik.Cluster`` that inject faults between clients and brokers."""

import os
from collections.abc import Callable

from .. import _chronik
from .._common import clock
from .._common.durations import Duration, duration
from ..errors import ClusterStateError, FalsePassError, InvalidValueError, NotFoundError
from ..interception import REQUESTS_MAX, Filters, Interception, unknown_client_message
from ..node import Node
from ..record import Record
from . import options
from .intercept_options import InterceptOptions
from .mixin import ClusterBase
from .records import record_filter
lazy from .kafka_names import ApiName, ErrorName
lazy from .record_selector import RecordSelector

DELAY_SECONDS_MAX = 600
_REGISTRY_API = "SchemaRegistry"
_SEED_MAX = 2**64 - 1
_PARTITION_MAX = 2**31 - 1


class ClientFaults(ClusterBase):
    """Errors, delays, lost responses and closed connections between clients and brokers."""

    def intercept(
        self,
        *,
        api: ApiName | int | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
        client_id: str | None = None,
        node: Node | int | None = None,
        where: Callable[[Record], object] | None = None,
        error: ErrorName | int | None = None,
        after: bool = False,
        drop_response: bool = False,
        delay: Duration = 0.0,
        skip: int = 0,
        probability: float | None = None,
        seed: int | None = None,
        times: int | None = None,
    ) -> Interception:
        """Counts, delays or fails requests of clients, or drops their responses.

        A request must pass every filter that is given. Without ``error``, ``drop_response`` and ``delay``, the
        interception only counts. If several interceptions match a request, each counts it and their delays add up. A
        dropped response takes precedence over an error, and an error without ``after`` over one with it. Otherwise the
        oldest interception determines the error.

        Requests between nodes and the cluster's own methods are never intercepted. An interception survives restarts
        of nodes; :meth:`reset` ends it.

        Args:
            api: Only this API, by Kafka's name (``"Produce"``, in any case) or number. The default is every Kafka API.
                ``"SchemaRegistry"`` selects the HTTP requests to the Schema Registry.
            topic: Only requests for this topic. In Produce, Fetch and Metadata, only this topic gets the error; any
                other request fails as a whole. In the Schema Registry, it selects the subjects ``TOPIC-key`` and
                ``TOPIC-value``.
            partition: Only requests for this partition, of ``topic`` or of any topic. In Produce and Fetch, only this
                partition gets the error.
            group: Only requests for this group. Fetch requests name no group; select them by ``client_id``.
            transactional_id: Only requests with this transactional id.
            client_id: Only requests from clients with this ``client.id``.
            node: Only requests to this node.
            where: Only Produce requests with a record for which this function returns true. Only the partitions with
                such a record get the error. The function runs on another thread, and if it raises an exception, the
                end of the interception raises it again.
            error: The error in the response, by Kafka's name or number. The request is not served, unless ``after``.
                For the Schema Registry, it is an error code such as 50001, or an HTTP status.
            after: Serve the request first, and apply ``delay`` and ``error`` to its response. A write is then stored
                although the client is still waiting or receives an error.
            drop_response: Serve the request, then close the connection without a response.
            delay: The latency to add to each request, in seconds or as a ``timedelta``; at most 600 seconds. The
                requests of a connection stay in order. The wait ends when the interception is removed.
            skip: How many matching requests pass unaffected first.
            probability: The chance, from 0 to 1, that a matching request is intercepted.
            seed: Repeats the decisions of ``probability``. The default is a random seed, which is shown in the report
                of a failed test.
            times: How many requests to intercept. The default is all, until the interception is removed.

        Returns:
            The interception, which is already active and ends like any :class:`Fault`.

        Raises:
            InvalidValueError: A name is unknown, options contradict each other, or requests of ``api`` do not have a
                field that a filter needs.

        Example:
            with cluster.intercept(api="Produce", topic="orders", drop_response=True, times=1) as lost:
                producer.send("orders", b"v").get(timeout=10)
            assert lost.count == 1
        """
        engine = self._runtime.running_engine()
        if where is not None:
            api = "Produce" if api is None else api
            if str(api).lower() not in ("produce", "0"):
                raise InvalidValueError(f"where= selects the records of Produce requests, not of {api}; omit api=")
            if self._runtime.is_shared:
                raise ClusterStateError("where= needs the brokers in this process; use chronik_cluster, or -n 0")
        matching = None if where is None else record_filter(where, self._runtime.registry())
        checked = InterceptOptions(
            api=None if api is None else options.name_or_number("api", api),
            topic=_optional_text("topic", topic),
            partition=None if partition is None else options.integer("partition", partition, 0, _PARTITION_MAX),
            group=_optional_text("group", group),
            transactional_id=_optional_text("transactional_id", transactional_id),
            client_id=_optional_text("client_id", client_id),
            node=None if node is None else self._node_id("node", node),
            needs_selection=where is not None,
            skip=options.integer("skip", skip, 0, REQUESTS_MAX),
            probability=None if probability is None else options.number("probability", probability, 0, 1),
            seed=_choose_seed(seed, probability),
            times=None if times is None else options.integer("times", times, 1, REQUESTS_MAX),
            delay_ms=round(duration("delay", delay, 0, DELAY_SECONDS_MAX) * 1000),
            error=None if error is None else options.name_or_number("error", error),
            after=options.flag("after", after),
            drop_response=options.flag("drop_response", drop_response),
        )
        if (checked.api or "").lower() == _REGISTRY_API.lower():
            self._runtime.schema_registry_url()  # without a registry, the interception could never match
        # The broker measures the duration from its own start. Added to a later time, it would end in the future.
        began_ns = clock.monotonic_ns()
        handle = engine.intercept(checked)
        selector = None if matching is None else RecordSelector(self._runtime, handle, checked, matching)
        filters = Filters(
            handle.api(), topic, partition, group, transactional_id, client_id, checked.node, where is not None
        )
        seed_line = None
        if checked.seed is not None:
            seed_line = f"{filters.describe()}: probability={probability}, seed={checked.seed}"
            self._runtime.interception_seeds.append(seed_line)
        # A disconnected client may reconnect after the test has ended, so the cluster must not be reused.
        self._runtime.had_faults |= drop_response
        fault = _describe_fault(checked, filters)
        self._runtime.first_fault = self._runtime.first_fault or fault
        steps = self._runtime.steps
        span = None if fault is None else steps.begin_span(fault, seed_line, handle.used_up_after_us, began_ns)
        return Interception(self._runtime, handle, filters, span=span, seed=checked.seed, selector=selector)

    def unreachable(self, client_id: str | None = None) -> Interception:
        """Makes the cluster unreachable for one client, or for all.

        The client's connections are closed before this method returns. The client can open new connections, but each
        is closed at its first request. Replication and the cluster's own methods continue to work.

        Args:
            client_id: The ``client.id`` of the client, which need not have connected yet. The default is all clients,
                including those of the Schema Registry.

        Returns:
            An interception that counts the client's failed attempts.

        Raises:
            NotFoundError: At the end of the block, if no client with this id has connected, so that a misspelt id
                cannot make a test pass.

        Example:
            with cluster.unreachable("shop") as outage:
                future = producer.send("orders", b"v")
                outage.wait(timeout=30)  # the producer has tried to reconnect
            future.get(timeout=30)
        """
        clients = _describe_clients(client_id)
        # Block new requests before closing the connections, so that a client that reconnects at once is not served.
        handle = self._runtime.running_engine().block_client(client_id)
        try:
            with self._runtime.inject_fault(f"disconnection of {clients}") as engine:
                closed = engine.disconnect(client_id)
        except BaseException:
            handle.remove()
            raise
        span = self._runtime.steps.begin_span(f"cluster unreachable for {clients}")
        filters = Filters(client_id=client_id)
        return Interception(
            self._runtime, handle, filters, span=span, requires_client=closed == 0, has_fired=closed > 0
        )

    def disconnect(self, client_id: str | None = None) -> int:
        """Closes the connections of one client, or of all, once. Clients can reconnect immediately.

        Requests in flight get no response, and may or may not have taken effect.

        Args:
            client_id: The ``client.id`` of the client. The default is all clients.

        Returns:
            The number of connections that were closed.

        Raises:
            NotFoundError: No client with this id has connected to the cluster.

        Example:
            assert cluster.disconnect("billing") > 0
        """
        with self._runtime.inject_fault(f"disconnection of {_describe_clients(client_id)}") as engine:
            closed = engine.disconnect(client_id)
            if client_id is not None and closed == 0 and client_id not in (known := engine.client_ids()):
                raise NotFoundError(unknown_client_message(client_id, known))
        if client_id is None and closed == 0:
            raise FalsePassError("disconnect() had no effect, because no client is connected; wait until one is")
        return closed


def _optional_text(argument: str, value: object) -> str | None:
    return None if value is None else options.text(argument, value)


def _choose_seed(seed: int | None, probability: float | None) -> int | None:
    if seed is None:
        # Does not use the `random` module, because that would change the sequence of a test that has seeded it.
        return None if probability is None else int.from_bytes(os.urandom(4), "big")
    if probability is None:
        raise InvalidValueError(f"seed={seed!r} requires probability=; pass a probability, or omit seed")
    return options.integer("seed", seed, 0, _SEED_MAX)


def _describe_clients(client_id: str | None) -> str:
    return "all clients" if client_id is None else f'client "{options.text("client_id", client_id)}"'


def _describe_fault(checked: InterceptOptions, filters: Filters) -> str | None:
    """Describes an interception for the timeline. Returns None if it only counts requests and injects no fault."""
    effects = [f"{checked.delay_ms} ms delay{' of the response' if checked.after else ''}"] if checked.delay_ms else []
    if checked.error is not None:
        is_kafka_code = filters.api != _REGISTRY_API and checked.error.lstrip("+-").isdigit()
        name = _chronik.error_name(int(checked.error)) if is_kafka_code else checked.error.upper()
        effects.append(f"{name} after serving" if checked.after else name)
    if checked.drop_response:
        effects.append("dropped response")
    if not effects:
        return None
    triggers = {"skip": checked.skip or None, "probability": checked.probability}
    triggers |= {"seed": checked.seed, "times": checked.times}
    effects += [f"{name}={value}" for name, value in triggers.items() if value is not None]
    return f"interception of {filters.describe()}: {', '.join(effects)}"
