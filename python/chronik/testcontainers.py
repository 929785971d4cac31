"""Replacements for the ``KafkaContainer`` and ``RedpandaContainer`` of testcontainers-python that need no Docker.

Example:
    Replace the import from ``testcontainers.community.kafka``, or from the older ``testcontainers.kafka``, with::

        from chronik.testcontainers import KafkaContainer

        with KafkaContainer() as kafka:
            bootstrap_servers = kafka.get_bootstrap_server()
"""

import os
import re
import tempfile
import warnings
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from types import TracebackType
from typing import Any, NoReturn, Self
from urllib.parse import urlsplit

from ._chronik import listener_protocol, setting_name, translate_settings
from ._cluster import initial_topics, options
from ._cluster.base import runtime_of
from ._cluster.listeners import LISTENER_SETTINGS, PROTOCOL_MAP, fits_security_option
from ._formats import env_file as env_files
from ._formats.lines import LineError
from ._kafka.protocol.security import PROTOCOLS
from .cluster import Cluster
from .errors import AddressError, ChronikWarning, ClusterStateError, InvalidValueError, NotFoundError

__all__ = ["KafkaContainer", "RedpandaContainer", "kafka_config"]

# pytest shows the arguments of frames that are not hidden, and variables may contain passwords.
__tracebackhide__ = True

# The default settings of testcontainers-python's `KafkaContainer` that have an effect in chronik.
_DEFAULT_ENV = {
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": "1",
    "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0",
}
_NEEDS_DOCKER = (
    "needs a Docker container; to pause or restart the broker, "
    "call freeze() or kill() on container.cluster.nodes[0], in a with block"
)


@dataclass
class _KafkaConfig:
    """The options of the original module. ``limit_broker_to_first_host`` concerns Docker, and has no effect."""

    limit_broker_to_first_host: bool = False


kafka_config = _KafkaConfig()


class _WrappedContainer:
    """The part of Docker's container object that the wait strategies of testcontainers use."""

    def __init__(self, container: KafkaContainer) -> None:
        self._container = container

    @property
    def status(self) -> str:
        return self._container.status

    def reload(self) -> None:
        pass

    def logs(self, **options: object) -> bytes:
        return self._container.get_logs()[0]

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):
            raise AttributeError(name)
        raise ClusterStateError(f"get_wrapped_container().{name} {_NEEDS_DOCKER}")


class KafkaContainer:
    """A one-node chronik cluster with the interface of ``testcontainers.community.kafka.KafkaContainer``.

    As in the original, the broker has id 1, listens on a free port, and creates topics automatically with one
    partition. Methods that configure Docker are accepted, so that existing call chains keep working.

    Args:
        image: Ignored.
        port: The container port to pass to :meth:`get_exposed_port` and :meth:`with_bind_ports`.
        wait_strategy_check_string: Ignored; :meth:`start` returns when the broker is ready.
        listener_name: The listener's name in ``KAFKA_LISTENER_NAME_*`` variables.
        security_protocol: ``"PLAINTEXT"``, ``"SSL"``, ``"SASL_PLAINTEXT"`` or ``"SASL_SSL"``. The listener's entry in
            ``KAFKA_LISTENER_SECURITY_PROTOCOL_MAP`` takes precedence.
        env: Variables, as for :meth:`with_env`.
        **kwargs: Docker options. All but ``name``, ``volumes`` and ``transferables`` are ignored.

    Raises:
        InvalidValueError: ``security_protocol`` is unknown.

    Example:
        with KafkaContainer().with_env("KAFKA_NUM_PARTITIONS", "3") as kafka:
            producer = Producer({"bootstrap.servers": kafka.get_bootstrap_server()})
    """

    def __init__(
        self,
        image: str = "confluentinc/cp-kafka:7.6.0",
        port: int = 9093,
        wait_strategy_check_string: str = "",
        listener_name: str = "PLAINTEXT",
        security_protocol: str = "PLAINTEXT",
        *,
        env: Mapping[str, options.ConfigValue] | None = None,
        **kwargs: Any,
    ) -> None:
        """Validates the arguments. The broker does not run until :meth:`start` is called."""
        self.image = image
        self.port = kwargs.get("port_to_expose", port)
        self.listener_name = listener_name
        self.security_protocol = options.choice("security_protocol", security_protocol, PROTOCOLS)
        self.security_protocol_map = ""
        self.kraft_enabled = False
        self.env: dict[str, options.ConfigValue] = {**_DEFAULT_ENV, **(env or {})}
        self.ports: dict[int, int | None] = {self.port: None}
        self._name: str | None = kwargs.get("name")
        self._cluster: Cluster | None = None
        self._copies = ExitStack()
        self._files: dict[str, Path | bytes] = {}
        for volume in kwargs.get("volumes") or ():
            self.with_volume_mapping(*volume)
        for transferable in kwargs.get("transferables") or ():
            self.with_copy_into_container(*transferable)

    def with_env(self, key: str, value: options.ConfigValue) -> Self:
        """Sets a variable, such as ``KAFKA_NUM_PARTITIONS``. :meth:`start` warns about those that have no effect."""
        self.env.pop(key, None)
        self.env[key] = value
        return self

    def with_envs(self, **variables: options.ConfigValue) -> Self:
        """Sets several variables."""
        for key, value in variables.items():
            self.with_env(key, value)
        return self

    def with_env_file(self, env_file: str | os.PathLike[str], *, interpolate: bool = False) -> Self:
        """Sets the variables in a file of ``NAME=VALUE`` lines, in the syntax of python-dotenv.

        Values may be quoted and span lines. A :class:`chronik.ChronikWarning` lists the lines that cannot be parsed.

        Args:
            env_file: The path of the file.
            interpolate: Replace ``${NAME}`` and ``${NAME:-default}`` with the value from an earlier line or from the
                environment, as the original class does. By default, such references are not expanded.

        Raises:
            InvalidValueError: The file is not text.
        """
        try:
            variables, invalid_lines = env_files.parse(Path(env_file).read_bytes(), interpolate=interpolate)
        except LineError as error:
            raise InvalidValueError(f"cannot read {env_file}: {error}") from None
        if invalid_lines:
            # The lines are not quoted, because they may contain passwords.
            lines = f"line{'s' if invalid_lines[1:] else ''} {', '.join(map(str, invalid_lines))}"
            text = f"with_env_file(): ignoring {lines} of {env_file}; write NAME=VALUE, and close every quote"
            warnings.warn(text, ChronikWarning, stacklevel=2)
        for key, value in variables.items():
            self.with_env(key, value)
        return self

    def with_bind_ports(self, container: int | str, host: int | str | None = None) -> Self:
        """Makes the broker listen on the port ``host`` if ``container`` is the Kafka port, 9093 by default."""
        self.ports[_port_number(container)] = None if host is None else _port_number(host)
        return self

    def with_name(self, name: str) -> Self:
        """Sets the name of the cluster in log lines."""
        self._name = name
        return self

    def with_kraft(self) -> Self:
        """Changes nothing, because chronik never uses ZooKeeper."""
        self.kraft_enabled = True
        return self

    def with_exposed_ports(self, *ports: int | str) -> Self:
        """Changes nothing: every port that the broker has is always exposed."""
        return self

    def with_kwargs(self, **kwargs: Any) -> Self:
        """Ignores Docker options."""
        return self

    def maybe_emulate_amd64(self) -> Self:
        """Changes nothing, because chronik runs natively."""
        return self

    def waiting_for(self, strategy: object) -> Self:
        """Ignores the wait strategy, because :meth:`start` returns when the broker is ready."""
        return self

    def with_cluster_id(self, cluster_id: str) -> Self:
        """Warns that the cluster id cannot be set."""
        return self._warn("with_cluster_id", "the cluster id is always generated")

    def with_network(self, network: object) -> Self:
        """Warns that the broker cannot join a Docker network."""
        return self._warn("with_network", "the broker runs on the host and is not reachable in a Docker network")

    def with_network_aliases(self, *aliases: str) -> Self:
        """Warns that the broker cannot join a Docker network."""
        return self._warn("with_network_aliases", "the broker is reachable at get_bootstrap_server() only")

    def with_volume_mapping(self, host: str | os.PathLike[str], container: str, mode: str = "ro") -> Self:
        """Lets variables name the files of ``host``, such as key stores and JAAS files, by their container paths."""
        self._files[container] = Path(host).absolute()
        if mode != "ro":
            text = f"with_volume_mapping(): mode={mode!r} has no effect in chronik; the broker keeps its data in memory"
            warnings.warn(text, ChronikWarning, stacklevel=2)
        return self

    def with_copy_into_container(
        self, transferable: bytes | os.PathLike[str], destination_in_container: str, mode: int = 0o644
    ) -> Self:
        """Like :meth:`with_volume_mapping`, for bytes or a file. A directory appears inside the destination."""
        source = transferable if isinstance(transferable, bytes) else Path(transferable).absolute()
        inside = f"/{source.name}" if isinstance(source, Path) and source.is_dir() else ""
        self._files[destination_in_container + inside] = source
        return self

    def with_tmpfs_mount(self, container_path: str, size: str | None = None) -> Self:
        """Changes nothing, because the broker keeps its data in memory."""
        return self

    def with_command(self, command: str | Sequence[str]) -> Self:
        """Warns that no command is run."""
        return self._warn("with_command", "the broker runs in this process")

    def start(self, timeout: float | timedelta = 30) -> Self:
        """Starts an empty broker and returns when it accepts clients.

        Args:
            timeout: Ignored; the start takes milliseconds.

        Raises:
            ClusterStateError: The broker is already running.
            InvalidValueError: A variable has an invalid value.
            AddressError: The port given to :meth:`with_bind_ports` is in use.
        """
        if self.status == "running":
            raise ClusterStateError("the container is already running; call stop() first")
        port = self.ports.get(self.port) or 0
        try:
            texts: list[str] = []
            given: dict[str, Any] = {"ports": [port], "name": self._name, **self._security_and_config(texts)}
            cluster = Cluster(1, **given, schema_registry=self._schema_registry_option())
            runtime_of(cluster).earlier_warnings = texts
            self._cluster = cluster.start()
        except BaseException as error:
            self._copies.close()
            bound = " or ".join(str(host_port) for host_port in self.ports.values() if host_port)
            if not (bound and isinstance(error, AddressError)):
                raise
            raise AddressError(f"cannot listen on port {bound}; pass a free port to with_bind_ports()") from error
        return self

    def stop(self, force: bool = True, delete_volume: bool = True) -> None:
        """Stops the broker and discards its data. Does nothing if it is not running. The arguments are ignored."""
        if self._cluster is not None:
            self._cluster.stop()
        self._copies.close()

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.stop()

    @property
    def cluster(self) -> Cluster:
        """The :class:`chronik.Cluster` behind the container, for reading records and injecting faults.

        Raises:
            ClusterStateError: The container has not been started.
        """
        if self._cluster is None:
            raise ClusterStateError("the container has not been started; call start() or use it in a with block")
        return self._cluster

    @property
    def status(self) -> str:
        """``"not_started"``, ``"running"`` or ``"exited"``."""
        if self._cluster is None:
            return "not_started"
        return "running" if self._cluster.is_running else "exited"

    def reload(self) -> None:
        """Does nothing, because :attr:`status` is always current."""

    def get_bootstrap_server(self) -> str:
        """Returns the broker's address as ``host:port``. With TLS, the host is ``localhost``."""
        return self.cluster.bootstrap_servers

    def get_container_host_ip(self) -> str:
        """Returns the broker's host."""
        return self.cluster.nodes[0].host

    def get_exposed_port(self, port: int | str) -> int:
        """Returns the port on which the broker listens, given the Kafka port of the container.

        Raises:
            NotFoundError: ``port`` is not the Kafka port.
        """
        if _port_number(port) != self.port:
            raise NotFoundError(f"port {port} is not exposed; the only port is the Kafka port, {self.port}")
        return self.cluster.nodes[0].port

    def get_logs(self) -> tuple[bytes, bytes]:
        """Returns the broker's most recent log lines as standard output, and an empty standard error.

        The output begins with the lines by which the original reports its start, so that ``wait_for_logs`` returns.
        """
        lines = [*self._started_lines(), *(line for lines in self.cluster.logs().values() for line in lines)]
        return "".join(f"{line}\n" for line in lines).encode(), b""

    def exec(self, command: object) -> NoReturn:
        """Raises ClusterStateError, because there is no container in which to run Kafka's scripts."""
        raise ClusterStateError(
            "exec() needs a Docker container; use the methods of container.cluster, such as create_topic()"
        )

    def get_wrapped_container(self) -> Any:
        """Returns an object with ``status``, ``reload`` and ``logs``. Other members raise ClusterStateError."""
        return _WrappedContainer(self)

    def _started_lines(self) -> list[str]:
        id = min(self.cluster.logs())
        return [f"INFO [KafkaServer id={id}] started", f"INFO [KafkaRaftServer nodeId={id}] Kafka Server started"]

    def _schema_registry_option(self) -> bool | int:
        return False

    def _host_path(self, path: str) -> str:
        source = self._files[path]
        if isinstance(source, bytes):
            copy = Path(self._copies.enter_context(tempfile.TemporaryDirectory(prefix="chronik-")), Path(path).name)
            copy.write_bytes(source)
            return str(copy)
        return str(source)

    def _security_and_config(self, texts: list[str]) -> dict[str, object]:
        """Returns options of the cluster, and appends a warning to ``texts`` for each variable without an effect."""
        env = options.config("env", self.env)
        config = {name: env.pop(name) for name in initial_topics.VARIABLES if name in env}
        # Defaults get dotted names, which any later variable overrides without a warning.
        given = [(setting_name(key) if _DEFAULT_ENV.get(key) == value else key, value) for key, value in env.items()]
        volumes = {f"/{path.lstrip('/')}": self._host_path(path) for path in self._files}
        # Users are defined for a listener, so the settings are translated again when the listener is known.
        listener, protocol, protocol_map = self._listener(translate_settings(given, "PLAINTEXT", volumes)[0])
        settings, _, spellings, found = translate_settings([*given, (PROTOCOL_MAP, protocol_map)], listener, volumes)
        texts += found
        prefix = f"listener.name.{listener.lower()}."
        for name, value in settings.items():
            variable = spellings.get(name, name)
            if name in LISTENER_SETTINGS:
                texts.append(f"{variable} has no effect; the broker has one listener, at get_bootstrap_server()")
            elif name.startswith(prefix):
                # chronik names its default listener after the security protocol.
                config[f"listener.name.{protocol.lower()}.{name.removeprefix(prefix)}"] = value
            elif name.startswith("listener.name.") and name not in spellings:
                continue  # the users of another listener
            elif name.startswith(("listener.name.broker.", "listener.name.controller.")):
                texts.append(f"{variable} has no effect; the broker has no listener for other brokers or controllers")
            elif name != PROTOCOL_MAP:
                config[variable] = value
        if protocol == "PLAINTEXT":
            return {"config": config}
        config["KAFKA_ADVERTISED_LISTENERS"] = f"{protocol}://{'localhost' if protocol.endswith('SSL') else ''}:0"
        if protocol != self.security_protocol or not fits_security_option(settings, listener, protocol):
            return {"config": config}
        defaults = {"ssl.client.auth": _default_client_auth(" ".join(settings))} if protocol == "SSL" else {}
        return {"security": protocol, "config": defaults | config}

    def _listener(self, settings: Mapping[str, str]) -> tuple[str, str, str]:
        """Returns the name and the security protocol of the listener on the Kafka port, and the whole protocol map."""
        declared = re.search(rf"([\w-]+)://[^,]*:{self.port}\b", settings.get("listeners", ""))
        name = self.listener_name if declared is None else declared[1]
        # An earlier entry takes precedence. A name such as SSL stands for its protocol unless it is mapped.
        default = f"{name}:{self.security_protocol}" if self.security_protocol != "PLAINTEXT" else ""
        protocol_map = f"{settings.get(PROTOCOL_MAP, '')},{self.security_protocol_map},{default}"
        return name, listener_protocol(name, protocol_map), protocol_map

    def _warn(self, method: str, reason: str) -> Self:
        text = f"{type(self).__name__}.{method}() has no effect in chronik: {reason}"
        warnings.warn(text, ChronikWarning, stacklevel=3)
        return self


class RedpandaContainer(KafkaContainer):
    """A one-node chronik cluster with the interface of ``testcontainers.community.kafka.RedpandaContainer``.

    It is a :class:`KafkaContainer` that also serves the Schema Registry. As in the original, the container ports are
    9092 and 8081. Redpanda's admin API and HTTP proxy are not available.

    Args:
        image: Ignored.
        **kwargs: As for :class:`KafkaContainer`.

    Example:
        with RedpandaContainer() as redpanda:
            registry = SchemaRegistryClient({"url": redpanda.get_schema_registry_address()})
    """

    def __init__(self, image: str = "docker.redpanda.com/redpandadata/redpanda:v23.1.13", **kwargs: Any) -> None:
        """Validates the arguments. The broker does not run until :meth:`start` is called."""
        self.redpanda_port = 9092
        self.schema_registry_port = 8081
        super().__init__(image, self.redpanda_port, **kwargs)
        self.ports[self.schema_registry_port] = None

    def get_schema_registry_address(self) -> str:
        """Returns the URL of the Schema Registry."""
        return self.cluster.schema_registry_url

    def get_exposed_port(self, port: int | str) -> int:
        """Returns the port on which the broker or the Schema Registry listens, given its container port.

        Raises:
            NotFoundError: ``port`` is neither of the two.
        """
        registry_port = urlsplit(self.get_schema_registry_address()).port
        exposed = {self.port: self.cluster.nodes[0].port, self.schema_registry_port: registry_port}
        if (host_port := exposed.get(_port_number(port))) is None:
            raise NotFoundError(
                f"port {port} is not exposed; the ports are {self.port} for Kafka "
                f"and {self.schema_registry_port} for the Schema Registry"
            )
        return host_port

    def _schema_registry_option(self) -> bool | int:
        return self.ports.get(self.schema_registry_port) or True

    def _started_lines(self) -> list[str]:
        return ["INFO Started Kafka API server", "INFO Successfully started Redpanda!"]


def _default_client_auth(names: str) -> str:
    """Returns the default of ``ssl.client.auth`` for ``security_protocol="SSL"``, given the names of all settings.

    Generated certificates are required, as with ``Cluster(security="SSL")``. A suite with its own key store was written
    for Kafka, which requires none.
    """
    if not re.search(r"ssl\.keystore\.(location|key)", names):
        return "required"
    return "requested" if re.search(r"ssl\.truststore\.(location|certificates)", names) else "none"


def _port_number(port: int | str) -> int:
    number = str(port).removesuffix("/tcp")
    if not number.isdecimal():
        raise InvalidValueError(f'port={port!r} is not a port; expected a number such as 9093 or "9093/tcp"')
    return int(number)
