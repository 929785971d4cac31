"""Runs every role of the job `actors` with every library against a healthy cluster. `ACTORS.md` defines the job."""

from collections.abc import Iterator

import pytest
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

import chronik
from tests.clients.builds import ACTOR_RECIPES, ToolMissingError
from tests.clients.program import JOB_SECONDS, Event, Program

pytestmark = [
    pytest.mark.extended(reason="needs a JDK, Maven and Go"),
    pytest.mark.timeout(900),  # a test may have to build its program
]

CLASSIC_ONLY = ("kafka-python", "aiokafka")
COUNT, BYTES = 3, 200


@pytest.fixture
def cluster() -> Iterator[chronik.Cluster]:
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("plain", partitions=2, replication_factor=3)
        cluster.create_topic("transactions", partitions=1, replication_factor=3)
        yield cluster


@pytest.fixture
def program(library: str) -> Iterator[Program]:
    try:
        command = ACTOR_RECIPES[library].build()
    except ToolMissingError as missing:
        pytest.skip(str(missing))
    with Program(command, "actors") as program:
        yield program


def expect(program: Program, id: str, event: str, count: int = 1) -> list[Event]:
    """Waits until an actor has reported an event `count` times, and returns these events."""

    def matching() -> list[Event]:
        return [reported for reported in program.events_named(event) if reported["id"] == id]

    program.wait_for(
        lambda: len(matching()) >= count or bool(program.events_named("died")), JOB_SECONDS, f"{event} from {id}"
    )
    assert program.events_named("died") == []
    return matching()


def start_at_earliest(cluster: chronik.Cluster, share_group: str) -> None:
    entry = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    group = ConfigResource(ResourceType.GROUP, share_group, incremental_configs=[entry])
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
    admin.incremental_alter_configs([group])[group].result(JOB_SECONDS)


def labels(id: str, first: int = 0) -> list[str]:
    return [f"{id}:{number}" for number in range(first, first + COUNT)]


@pytest.mark.parametrize("library", ACTOR_RECIPES)
def test_every_role_reports_its_events(library, program, cluster):
    send, bootstrap = program.send_command, cluster.bootstrap_servers
    kinds = ("plain", "idempotent")
    for partition, kind in enumerate(kinds):
        send("producer", id=kind, bootstrap=bootstrap, kind=kind)
        send("send", id=kind, topic="plain", partition=partition, first=0, count=COUNT, bytes=BYTES)
    send("producer", id="txn", bootstrap=bootstrap, kind="transactional")
    for index, commit in enumerate(("true", "false", "true")):
        send("begin", id="txn")
        send("send", id="txn", topic="transactions", partition=0, first=index * COUNT, count=COUNT, bytes=BYTES)
        send("end", id="txn", commit=commit)

    for kind in kinds:
        assert expect(program, kind, "ready")[0]["acks"] == (1 if (library, kind) == ("aiokafka", "plain") else -1)
        delivered = expect(program, kind, "delivered", COUNT)
        assert sorted((event["number"], event["offset"]) for event in delivered) == [(n, n) for n in range(COUNT)]
    assert [event["committed"] for event in expect(program, "txn", "ended", 3)] == [True, False, True]
    assert len(expect(program, "txn", "delivered")) == 3 * COUNT
    values = [record.value for record in cluster.records("plain")]
    assert [(len(value), value.split(b":")[2].isalnum()) for value in values] == [(BYTES, True)] * 2 * COUNT

    protocols = ("classic",) if library in CLASSIC_ONLY else ("classic", "consumer")
    for name in protocols:
        send("member", id=name, bootstrap=bootstrap, rack="", group=name, protocol=name, topic="transactions")
    if library not in CLASSIC_ONLY:
        start_at_earliest(cluster, "share")
        send("share", id="share", bootstrap=bootstrap, group="share", topic="plain")
    for start, rack in enumerate(("", "elsewhere")):
        send("scan", id="scan", bootstrap=bootstrap, rack=rack, topic="plain", partition=1, **{"from": start})

    log = [list(record) for record in enumerate(labels("idempotent"))]
    assert [event["records"] for event in expect(program, "scan", "scanned", 2)] == [log, log[1:]]
    for name in protocols:
        records = expect(program, name, "record", 2 * COUNT)
        assert [record["value"] for record in records] == labels("txn") + labels("txn", 2 * COUNT)
        assert expect(program, name, "assigned")[-1]["partitions"] == [0]
        commit = {"event": "committed", "id": name, "partition": 0, "offset": records[-1]["offset"] + 1}
        program.wait_for(lambda commit=commit: commit in program.events, JOB_SECONDS, f"the last commit of {name}")
    if library not in CLASSIC_ONLY:
        shared = sorted(
            (event["value"], event["deliveries"]) for event in expect(program, "share", "record", 2 * COUNT)
        )
        assert shared == [(value, 1) for value in labels("idempotent") + labels("plain")]
    assert [event for event in program.finish() if event["event"] in ("failed", "died", "noise")] == []
