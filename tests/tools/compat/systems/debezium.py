"""Debezium captures the changes of a PostgreSQL table, in a distributed Connect worker with exactly-once support."""

import http.client
import json
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from chronik.testing import wait_for
from tests.clients.builds import BUILD_DIR
from tests.support.listeners import HOST
from tests.support.ports import free_ports

from .java import JAVA, build, download, pinned_version
from .pipeline import TIMEOUT_SECONDS, CheckError, Guarantee, Record, System
from .postgres import DATABASE, USER, Postgres, find_or_install, postgres
from .processes import Process, running

CONNECT_VERSION = pinned_version("connect/pom.xml", "connect-runtime")
VERSION = pinned_version("connect/debezium.xml", "debezium-connector-postgres")
PLUGINS = BUILD_DIR / "connect" / "plugins"
CONNECTOR = "shop"
TOPIC = f"{CONNECTOR}.public.orders"
# The size of the table, and therefore of the snapshot.
ROWS = 100

Row = Mapping[str, int]


def change_event(op: str, before: Row | None, after: Row | None) -> str:
    return json.dumps({"op": op, "before": before, "after": after}, sort_keys=True)


class Orders:
    """A table, and the change events that its history must cause."""

    def __init__(self, database: Postgres) -> None:
        self._database = database
        self._rows = {id: {"id": id, "quantity": id} for id in range(ROWS)}
        self.expected = [Record(str(id), change_event("r", None, row)) for id, row in self._rows.items()]
        database.execute(
            "CREATE TABLE orders (id integer PRIMARY KEY, quantity integer NOT NULL);"
            "ALTER TABLE orders REPLICA IDENTITY FULL;"  # Events then contain the whole previous row.
            f"INSERT INTO orders SELECT id, id FROM generate_series(0, {ROWS - 1}) AS id"
        )

    def write(self) -> None:
        """Inserts a row, updates the middle one and deletes the oldest, so a row's events span many transactions."""
        deleted = min(self._rows)
        updated, inserted = deleted + ROWS // 2, deleted + ROWS
        self._database.execute(
            f"INSERT INTO orders VALUES ({inserted}, {inserted});"
            f"UPDATE orders SET quantity = quantity + 1 WHERE id = {updated};"
            f"DELETE FROM orders WHERE id = {deleted}"
        )
        before = self._rows[updated]
        self._rows[inserted] = {"id": inserted, "quantity": inserted}
        self._rows[updated] = {"id": updated, "quantity": before["quantity"] + 1}
        self.expected += [
            Record(str(inserted), change_event("c", None, self._rows[inserted])),
            Record(str(updated), change_event("u", before, self._rows[updated])),
            Record(str(deleted), change_event("d", self._rows.pop(deleted), None)),
            Record(str(deleted), None),  # the tombstone
        ]


@dataclass(frozen=True)
class Worker:
    """A Connect worker and its REST API."""

    process: Process
    port: int

    def request(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        with closing(http.client.HTTPConnection(HOST, self.port, timeout=TIMEOUT_SECONDS)) as connection:
            content = None if body is None else json.dumps(body)
            connection.request(method, path, content, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read().decode()
            return response.status, json.loads(text) if response.status < 300 else text

    def is_ready(self) -> bool:
        self.process.check()
        with suppress(ConnectionError):
            return self.request("GET", "/health")[0] == 200
        return False

    def check(self) -> None:
        """Raises `CheckError` if the connector or its task has failed. Connect does not restart them."""
        self.process.check()
        status, states = self.request("GET", f"/connectors/{CONNECTOR}/status")
        for state in [states["connector"], *states["tasks"]] if status == 200 else []:
            if state["state"] == "FAILED":
                raise CheckError(f"the connector failed: {state['trace'].splitlines()[0]}; see {self.process.log}")


class ChangeCapture:
    def __init__(self, orders: Orders, worker: Worker) -> None:
        self.expected = orders.expected
        self._orders, self._worker = orders, worker

    def write(self) -> None:
        self._orders.write()

    def decode(self, key: str, value: str | None) -> Record:
        id = str(json.loads(key)["id"])
        if value is None:
            return Record(id, None)
        event = json.loads(value)
        return Record(id, change_event(event["op"], event["before"], event["after"]))

    def check(self) -> None:
        self._worker.check()


def worker_properties(bootstrap_servers: str, port: int) -> str:
    settings = {
        "bootstrap.servers": bootstrap_servers,
        "group.id": "connect",
        "listeners": f"http://{HOST}:{port}",
        "exactly.once.source.support": "enabled",
        "config.storage.topic": "connect-configs",
        "offset.storage.topic": "connect-offsets",
        "status.storage.topic": "connect-status",
        "key.converter": "org.apache.kafka.connect.json.JsonConverter",
        "key.converter.schemas.enable": "false",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": "false",
        "plugin.path": PLUGINS,
        "plugin.discovery": "service_load",  # The default also scans every class, which is slow.
    }
    return "".join(f"{name}={value}\n" for name, value in settings.items())


def connector_settings(database: Postgres) -> dict[str, str]:
    return {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "exactly.once.support": "required",
        "topic.prefix": CONNECTOR,
        "plugin.name": "pgoutput",
        "database.hostname": HOST,
        "database.port": str(database.port),
        "database.user": USER,
        "database.password": database.password,
        "database.dbname": DATABASE,
    }


def install() -> list[str]:
    # The worker provides Kafka's classes and the logger to its plugins.
    plugin = download("plugins/debezium", "--file=debezium.xml", "-DexcludeGroupIds=org.apache.kafka,org.slf4j")
    folder = build("connect", *download("jars"), *plugin)
    find_or_install()
    return [*JAVA, "-cp", str(folder / "jars" / "*"), "org.apache.kafka.connect.cli.ConnectDistributed"]


@contextmanager
def start(command: list[str], folder: Path, bootstrap_servers: str) -> Iterator[ChangeCapture]:
    (port,), properties = free_ports(1), folder / "connect.properties"
    properties.write_text(worker_properties(bootstrap_servers, port))
    with (
        postgres(folder / "postgres.log") as database,
        running([*command, properties], folder / "connect.log") as process,
    ):
        orders, worker = Orders(database), Worker(process, port)
        wait_for(worker.is_ready, TIMEOUT_SECONDS, "the Connect worker to be ready")
        status, response = worker.request("PUT", f"/connectors/{CONNECTOR}/config", connector_settings(database))
        if status != 201:
            raise CheckError(f"creating the connector failed with HTTP status {status}: {response}")
        yield ChangeCapture(orders, worker)


DEBEZIUM = System(
    "Kafka Connect with Debezium for PostgreSQL",
    f"{CONNECT_VERSION}, Debezium {VERSION}",
    Guarantee.EXACTLY_ONCE,
    (TOPIC,),
    install,
    start,
)
