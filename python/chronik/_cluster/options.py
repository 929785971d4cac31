"""Validation of arguments. Every message names the argument, its value and what is expected."""

import os
from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta
from typing import Final, NamedTuple, get_args

from .. import _chronik
from .._common.durations import Duration as Duration  # noqa: PLC0414
from .._common.durations import duration as duration  # noqa: PLC0414
from .._common.suggestions import did_you_mean
from ..errors import InvalidTypeError, InvalidValueError
from .kafka_version import settings_for_kafka_version
from .option_types import Durability, Transport

# pytest shows the arguments of frames that are not hidden, and these may contain passwords.
__tracebackhide__ = True

NODES_MAX: Final = 64
SHARDS_MAX: Final = 64
PORT_MAX: Final = 65535
NODE_ID_MAX: Final = 1_000_000
TIMEOUT_SECONDS_MAX: Final = 3600.0

READ_GATE_SETTING: Final = "chronik.test.gate"

ConfigValue = str | int | float | bool | timedelta
# The last part of the name of a Kafka setting that is a duration.
_DURATION_UNITS: Final = {"ms": "milliseconds", "seconds": "seconds", "minutes": "minutes", "hours": "hours"}


class Options(NamedTuple):
    """The validated options of a cluster, in the form that the extension module takes."""

    nodes: int
    racks: list[str] | None
    ports: list[int] | None
    host: str
    data_dir: str | None
    durability: str
    transport: str
    shards: int
    config: dict[str, str]
    first_node_id: int
    name: str | None
    read_gate: bool
    security: str | None
    users: dict[str, str]
    # None disables authorization. An empty list denies everything.
    acls: list[tuple[int, str, bool, str, str, int, bool]] | None
    timeline: bool
    # The HTTP port, or None for no HTTP listener. With 0, the operating system chooses the port.
    http: int | None
    # The same for the port on which any node serves the Schema Registry.
    schema_registry: int | None

    @property
    def fixed_ports(self) -> list[int]:
        """The ports that the operating system does not choose."""
        return [port for port in (*(self.ports or ()), self.http, self.schema_registry) if port]


def integer(argument: str, value: object, low: int, high: int) -> int:
    """Validates that ``value`` is an int from ``low`` to ``high``, inclusive, and returns it. Rejects a bool."""
    if isinstance(value, bool) or not isinstance(value, int):
        raise InvalidTypeError(f"{argument}={value!r} is not an int; expected {low} to {high}")
    if not low <= value <= high:
        raise InvalidValueError(f"{argument}={value!r} is out of range; expected {low} to {high}")
    return value


def flag(argument: str, value: object) -> bool:
    """Validates that ``value`` is a bool, and returns it."""
    if not isinstance(value, bool):
        raise InvalidTypeError(f"{argument}={value!r} is not a bool; expected True or False")
    return value


def number(argument: str, value: object, low: float, high: float) -> float:
    """Validates that ``value`` is a number from ``low`` to ``high``, inclusive, and returns it as a float."""
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise InvalidTypeError(f"{argument}={value!r} is not a number; expected {low} to {high}")
    if not low <= value <= high:
        raise InvalidValueError(f"{argument}={value!r} is out of range; expected {low} to {high}")
    return float(value)


def text(argument: str, value: object, allowed: str = "a non-empty str") -> str:
    """Validates that ``value`` is a non-empty str, and returns it. ``allowed`` describes it in error messages."""
    if not isinstance(value, str):
        raise InvalidTypeError(f"{argument}={value!r} is not a str; expected {allowed}")
    if not value:
        raise InvalidValueError(f"{argument}={value!r} is empty; expected {allowed}")
    return value


def name_or_number(argument: str, value: object) -> str:
    """Validates a Kafka API or error that is given by name or by number, and returns it as a str."""
    if isinstance(value, int) and not isinstance(value, bool):
        return str(value)
    return text(argument, value, "a name from the Kafka protocol or its number")


def choice(argument: str, value: object, allowed: Sequence[str]) -> str:
    """Validates that ``value`` is one of the strings in ``allowed``, and returns it."""
    expected = " or ".join(repr(word) for word in allowed)
    if not isinstance(value, str):
        raise InvalidTypeError(f"{argument}={value!r} is not a str; expected {expected}")
    if value not in allowed:
        raise InvalidValueError(f"{argument}={value!r} is unknown; expected {expected}{did_you_mean(value, allowed)}")
    return value


def config(argument: str, value: object) -> dict[str, str]:
    """Validates a mapping of Kafka settings, and returns it with all values converted to Kafka's string format."""
    if value is None:
        return {}
    if not isinstance(value, Mapping):
        raise InvalidTypeError(
            f"{_format_argument(argument, value)} is not a dict; expected a dict of Kafka settings by name"
        )
    checked: dict[str, str] = {}
    for name, setting in value.items():
        text(f"{argument} key", name, "the name of a Kafka setting")
        checked[name] = _config_value(f"{argument}[{name!r}]", name, setting)
    return checked


def _config_value(argument: str, name: str, value: object) -> str:
    unit = _DURATION_UNITS.get(name.lower().replace("_", ".").rpartition(".")[2])
    if isinstance(value, timedelta) and unit is not None:
        count, rest = divmod(value, timedelta(**{unit: 1}))
        if rest:
            raise InvalidValueError(f"{argument}={value!r} is not a whole number of {unit}; round it")
        return str(count)
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, (str, int, float)):
        return str(value)
    raise InvalidTypeError(
        f"{_format_argument(argument, value)} is not a valid setting; expected a str, int, float or bool"
    )


def validate_users(value: object) -> dict[str, str]:
    """Validates passwords by user name. Error messages never contain a password."""
    if not isinstance(value, Mapping):
        raise InvalidTypeError("users is not a dict; expected passwords by user name, such as {'alice': 'secret'}")
    for user, password in value.items():
        text("users key", user, "a user name")
        if not isinstance(password, str) or not password:
            raise InvalidValueError(f"users[{user!r}] is not a valid password; expected a non-empty str")
    return dict(value)


def _format_argument(argument: str, value: object) -> str:
    """Formats an argument for an error message. If it may contain a secret, only its type is shown."""
    formatted = f"{argument}={value!r}"
    is_secret = any(word in formatted for word in ("password", "secret", "jaas", "keystore"))
    return f"{argument}=<{type(value).__name__}>" if is_secret else formatted


def _environment_settings() -> dict[str, str]:
    variables = _chronik.broker_variables()
    return {name: os.environ[variable] for variable, name in variables.items() if variable in os.environ}


def _validate_per_node_list(argument: str, value: object, nodes: int) -> list[object]:
    if isinstance(value, (str, bytes)) or not isinstance(value, Iterable):
        raise InvalidTypeError(f"{argument}={value!r} is not a list; expected a list with one entry per node")
    entries = list(value)
    if len(entries) != nodes:
        raise InvalidValueError(f"{argument}={value!r} has length {len(entries)}; expected {nodes}, one per node")
    return entries


def _validate_racks(value: object, nodes: int) -> list[str] | None:
    if value is None:
        return None
    return [text(f"racks[{index}]", rack) for index, rack in enumerate(_validate_per_node_list("racks", value, nodes))]


def _validate_ports(value: object, nodes: int) -> list[int] | None:
    if value is None:
        return None
    ports = [
        integer(f"ports[{index}]", port, 0, PORT_MAX)
        for index, port in enumerate(_validate_per_node_list("ports", value, nodes))
    ]
    chosen = [port for port in ports if port != 0]
    if len(set(chosen)) != len(chosen):
        raise InvalidValueError(f"ports={value!r} contains a port twice; pass a different port per node, or 0 for any")
    return ports


def _validate_optional_port(argument: str, value: object) -> int | None:
    if isinstance(value, bool):
        return 0 if value else None
    if not isinstance(value, int):
        raise InvalidTypeError(f"{argument}={value!r} is not a bool or an int; expected True or a port")
    return integer(argument, value, 0, PORT_MAX)


def _validate_data_dir(value: object) -> str | None:
    if value is None:
        return None
    if not isinstance(value, (str, os.PathLike)):
        raise InvalidTypeError(f"data_dir={value!r} is not a path; expected a path, or None to keep the data in memory")
    return text("data_dir", os.fsdecode(value), "a path, or None to keep the data in memory")


def cluster_options(
    *,
    nodes: object,
    racks: object,
    ports: object,
    host: object,
    data_dir: object,
    durability: object,
    transport: object,
    shards: object,
    config_: object,
    clock: object,
    first_node_id: object,
    name: object,
    security: str | None = None,
    users: dict[str, str] | None = None,
    acls: list[tuple[int, str, bool, str, str, int, bool]] | None = None,
    kafka_version: object = None,
    timeline: object = True,
    http: object = False,
    schema_registry: object = False,
) -> Options:
    """Validates the options of a cluster, and raises an error for the first invalid one."""
    node_count = integer("nodes", nodes, 1, NODES_MAX)
    choice("clock", clock, ("real",))
    settings = _environment_settings() | config("config", config_)
    settings |= settings_for_kafka_version(kafka_version, settings)
    # This is not a broker setting. Turning the read gate off breaks linearizability on purpose, so that a test can
    # prove that it detects stale reads.
    read_gate = choice(f"config[{READ_GATE_SETTING!r}]", settings.pop(READ_GATE_SETTING, "on"), ("on", "off")) == "on"
    return Options(
        nodes=node_count,
        racks=_validate_racks(racks, node_count),
        ports=_validate_ports(ports, node_count),
        host=text("host", host, "a host name or address to listen on"),
        data_dir=_validate_data_dir(data_dir),
        durability=choice("durability", durability, get_args(Durability)),
        transport=choice("transport", transport, get_args(Transport)),
        shards=integer("shards", shards, 1, SHARDS_MAX),
        config=settings,
        first_node_id=integer("first_node_id", first_node_id, 0, NODE_ID_MAX),
        name=None if name is None else text("name", name),
        read_gate=read_gate,
        security=security,
        users=users or {},
        acls=acls,
        timeline=flag("timeline", timeline),
        http=_validate_optional_port("http", http),
        schema_registry=_validate_optional_port("schema_registry", schema_registry),
    )
