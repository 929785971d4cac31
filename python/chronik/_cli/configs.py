"""``chronik configs``: the settings of a topic, a group, a broker or all brokers, and where each value comes from."""

from __future__ import annotations

from argparse import Namespace

from .._kafka.client.brokers import Brokers
from .._kafka.exceptions import raise_for_error
from .._kafka.protocol.messages import FieldDict
from ..errors import NotFoundError
from .failures import UsageError
from .terminal import format_table, print_notice, print_result

# The resource types, config operations and config sources of the Kafka protocol.
_RESOURCE_TYPES = {"topic": 2, "broker": 4, "group": 32}
_SET, _DELETE = 0, 1
_SOURCES = {
    1: "DYNAMIC_TOPIC_CONFIG",
    2: "DYNAMIC_BROKER_CONFIG",
    3: "DYNAMIC_DEFAULT_BROKER_CONFIG",
    4: "STATIC_BROKER_CONFIG",
    5: "DEFAULT_CONFIG",
    8: "DYNAMIC_GROUP_CONFIG",
}
# Kafka's names are too wide to fit next to the setting names in a terminal.
_SHORT_SOURCES = dict(zip(_SOURCES.values(), ("topic", "broker", "cluster", "static", "default", "group"), strict=True))


class _Resource:
    """The topic, group or broker that the options select."""

    def __init__(self, brokers: Brokers, options: Namespace, *, is_required: bool) -> None:
        selected = [(kind, str(name)) for kind in _RESOURCE_TYPES if (name := getattr(options, kind)) is not None]
        if options.cluster:
            selected.append(("broker", ""))
        if len(selected) > 1 or (is_required and not selected):
            raise UsageError("specify exactly one of --topic, --group, --broker, --cluster")
        brokers.metadata([])
        kind, name = selected[0] if selected else ("broker", str(min(brokers.nodes, default=0)))
        self.title = "all brokers" if options.cluster else f"{kind} {name}"
        self._brokers = brokers
        self._fields = {"resource_type": _RESOURCE_TYPES[kind], "resource_name": name}
        # A broker's settings must be requested from that broker.
        self._node = int(name) if kind == "broker" and name else None
        if self._node is not None and self._node not in brokers.nodes:
            raise NotFoundError(
                f"broker {name} is not running; the running brokers are {', '.join(map(str, sorted(brokers.nodes)))}"
            )
        if kind == "topic":
            brokers.partitions(name)

    def request(self, action: str, api: str, results_field: str, **fields: object) -> FieldDict:
        def attempt() -> FieldDict:
            resources = [self._fields | fields]
            if self._node is None:
                response = self._brokers.request_any(api, resources=resources)
            else:
                response = self._brokers.request(self._node, api, resources=resources)
            result: FieldDict = response[results_field][0]
            raise_for_error(result["error_code"], f"{action} the settings of {self.title}", result["error_message"])
            return result

        return self._brokers.retry(attempt)


def list_all(brokers: Brokers, options: Namespace) -> None:
    """Lists the settings that are not at their defaults, or all of them with ``--all`` or a search text."""
    resource = _Resource(brokers, options, is_required=False)
    configs = resource.request("reading", "DescribeConfigs", "results")["configs"]
    rows = [
        {
            "name": config["name"],
            "value": None if config["is_sensitive"] else config["value"],
            "source": _SOURCES.get(config["config_source"], "UNKNOWN"),
            "sensitive": config["is_sensitive"],
            "read_only": config["read_only"],
        }
        for config in sorted(configs, key=lambda config: config["name"])
        if options.search in config["name"]
    ]
    shown = [row for row in rows if options.all or options.search or row["source"] != "DEFAULT_CONFIG"]
    print_result(options.json, shown, format_table(list(map(_to_display_row, shown)), "name", "value", "source"))
    if len(shown) < len(rows) and not options.json:
        print_notice(
            f"{resource.title} has {len(rows) - len(shown)} more settings at their defaults; use --all to show them"
        )


def _to_display_row(row: FieldDict) -> FieldDict:
    source = _SHORT_SOURCES.get(row["source"], "unknown")
    return row | {"value": "(hidden)" if row["sensitive"] else row["value"], "source": source}


def set_values(brokers: Brokers, options: Namespace) -> None:
    """Sets the given values and leaves all others unchanged."""
    changes = [{"name": name, "config_operation": _SET, "value": value} for name, value in options.settings]
    _alter_configs(brokers, options, "set", changes)


def unset(brokers: Brokers, options: Namespace) -> None:
    """Resets settings to their inherited values."""
    _alter_configs(brokers, options, "unset", [{"name": name, "config_operation": _DELETE} for name in options.names])


def _alter_configs(brokers: Brokers, options: Namespace, verb: str, changes: list[FieldDict]) -> None:
    resource = _Resource(brokers, options, is_required=True)
    resource.request("changing", "IncrementalAlterConfigs", "responses", configs=changes)
    # Only the names are printed, because a value may be a password.
    names = [change["name"] for change in changes]
    print_result(options.json, {verb: names}, [f"{verb} {', '.join(names)} for {resource.title}"])
