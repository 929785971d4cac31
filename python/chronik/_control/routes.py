"""The table of the methods that the control API offers. The manual's reference is generated from it.

A row names a method or a property of a public class; its arguments and its description come from that member. No row
may take a path or code, or start a process.
"""

import inspect
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from .._cluster import timeline
from ..cluster import Cluster
from ..fault import Fault
from ..interception import Interception
from ..node import Node

HANDLE: Final = "handle"
"""The result of a route whose return value stays in the server. Removing the handle ends its ``with`` block."""


class Route(NamedTuple):
    """A method of the control API.

    Attributes:
        owner: The class on whose objects it is called.
        name: The last segment of its path, and the name of the member.
        result: What it returns, in the words of the reference.
        function: What to call if ``owner`` has no such member.
    """

    owner: type
    name: str
    result: str = "null"
    function: Callable[..., object] | None = None

    def bind(self, target: object) -> Callable[..., Any]:
        """Returns the function that executes the route on ``target``, which may override the member."""
        if (function := self.function) is not None:
            return lambda **arguments: function(target, **arguments)
        is_property = isinstance(getattr(self.owner, self.name), property)
        return (lambda: getattr(target, self.name)) if is_property else getattr(target, self.name)

    def definition(self) -> Callable[..., object]:
        """Returns the function that has the route's signature and docstring."""
        member: Any = self.function or getattr(self.owner, self.name)
        definition: Callable[..., object] = getattr(member, "fget", member)
        return definition

    def parameters(self) -> dict[str, inspect.Parameter]:
        """Returns the parameters that a request can pass, by name."""
        parameters = list(inspect.signature(self.definition()).parameters.values())[1:]
        return {parameter.name: parameter for parameter in parameters}


def _fault_routes(owner: type) -> list[Route]:
    """Returns a route for each public method that returns a ``Fault``, so that a fault needs no row."""
    methods = [(name, method) for name, method in inspect.getmembers(owner, inspect.isfunction) if name[0] != "_"]
    results = {name: method.__annotations__["return"] for name, method in methods}
    return [Route(owner, name, HANDLE) for name, result in results.items() if result in (Fault, Interception)]


ROUTES: Final = {
    "Addresses and nodes": (
        Route(Cluster, "bootstrap_servers", "text"),
        Route(Cluster, "schema_registry_url", "text"),
        Route(Cluster, "http_url", "text"),
        Route(Cluster, "nodes", "node ids"),
        Route(Cluster, "controller", "node id"),
        Route(Cluster, "add_node", "node id"),
        Route(Cluster, "remove_node"),
        Route(Cluster, "cancel_removal"),
    ),
    "Topics": (
        Route(Cluster, "topics", "names"),
        Route(Cluster, "create_topic"),
        Route(Cluster, "add_partitions"),
        Route(Cluster, "delete_topic"),
        Route(Cluster, "leader", "node id"),
        Route(Cluster, "followers", "node ids"),
        Route(Cluster, "lagging_follower", "node id"),
        Route(Cluster, "transfer_leader"),
        Route(Cluster, "compact"),
    ),
    "Records": (
        Route(Cluster, "produce", "record"),
        Route(Cluster, "produce_many", "records"),
        Route(Cluster, "records", "records"),
        Route(Cluster, "wait_for_records", "records"),
        Route(Cluster, "end_offsets", "offsets by partition"),
    ),
    "Consumer groups": (
        Route(Cluster, "wait_for_members"),
        Route(Cluster, "wait_for_group"),
        Route(Cluster, "committed", "offsets by topic and partition"),
        Route(Cluster, "commit"),
        Route(Cluster, "lag", "number"),
        Route(Cluster, "coordinator", "node id"),
        Route(Cluster, "rebalance"),
        Route(Cluster, "evict"),
    ),
    "Faults": (
        *_fault_routes(Cluster),
        Route(Cluster, "disconnect", "number"),
        Route(Cluster, "recover"),
        Route(Cluster, "power_cut"),
        Route(Cluster, "heal"),
    ),
    "State and time": (
        Route(Cluster, "scope", HANDLE),
        Route(Cluster, "snapshot", HANDLE),
        Route(Cluster, "restore"),
        Route(Cluster, "reset"),
        Route(Cluster, "advance"),
    ),
    "Security": (
        Route(Cluster, "client_config", "settings by name"),
        Route(Cluster, "schema_registry_config", "settings by name"),
        Route(Cluster, "token", "text"),
        Route(Cluster, "set_password"),
        Route(Cluster, "add_acls"),
        Route(Cluster, "remove_acls"),
    ),
    "Diagnostics": (
        Route(Cluster, "stats", "counters by name"),
        Route(Cluster, "logs", "log lines by node id"),
        Route(Cluster, "mark"),
        Route(Cluster, "timeline_html", "text", timeline.render),
    ),
    "A node": (
        *_fault_routes(Node),
        Route(Node, "restart"),
        Route(Node, "thaw"),
        Route(Node, "readmit"),
        Route(Node, "is_running", "boolean"),
        Route(Node, "has_vote", "boolean"),
        Route(Node, "rack", "text"),
        Route(Node, "bootstrap_servers", "text"),
        Route(Node, "pinned_bootstrap_servers", "text"),
        Route(Node, "client_config", "settings by name"),
        Route(Node, "schema_registry_url", "text"),
        Route(Node, "stats", "counters by name"),
        Route(Node, "logs", "log lines"),
    ),
    "An interception": (
        Route(Interception, "wait"),
        Route(Interception, "count", "number"),
        Route(Interception, "requests", "requests"),
        Route(Interception, "seed", "number or null"),
    ),
    "A fault": (Route(Fault, "is_active", "boolean"),),
}
"""The routes, by the heading under which the reference lists them."""


def routes_of(target: object) -> dict[str, Route]:
    """Returns the routes of a cluster, a node or a handle's object, by name."""
    return {route.name: route for section in ROUTES.values() for route in section if isinstance(target, route.owner)}
