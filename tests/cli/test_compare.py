"""``chronik cluster compare`` lists what differs between two clusters, and ``chronik acls`` copies ACLs."""

import contextlib
import json

import pytest
from confluent_kafka import Producer

import chronik
from chronik import Acl
from chronik._compare import limits, settings
from chronik._compare.selection import Names, mirror_maker_topics
from chronik._kafka.connection import basic
from chronik._kafka.connection.negotiated import NegotiatedConnection
from chronik.testing import Connection, wait_for
from tests.support.cli import run, run_json
from tests.support.ports import free_ports

USERS = {"admin": "admin-secret", "alice": "alice-secret"}
ACL_ROW = {"resource_type": "TOPIC", "resource_name": "orders", "pattern_type": "LITERAL", "principal": "User:alice"}
ACL_ROW |= {"host": "*", "operation": "READ", "permission": "DENY"}


@pytest.fixture
def start(monkeypatch):
    """Starts clusters of one node, to which a command authenticates only with the credentials that it is given."""
    monkeypatch.setattr(basic, "credentials_for", lambda *_: None)
    with contextlib.ExitStack() as stack:
        yield lambda **options: stack.enter_context(chronik.Cluster(1, **options))


def start_secured(start, acls, **options):
    return start(security="SASL_PLAINTEXT", users=USERS, acls=acls, config={"super.users": "User:admin"}, **options)


def credentials(user, option="-X"):
    properties = ("security.protocol=SASL_PLAINTEXT", f"sasl.username={user}", f"sasl.password={USERS[user]}")
    return " ".join(f"{option} {entry}" for entry in properties)


def compare(source, target, options="", *, code=1):
    return run(source, f"cluster compare --target {target.bootstrap_servers} {options}", code=code)


def commit(cluster, group, topic, offset):
    run(cluster, f"groups reset {group} --topic {topic} --to {offset}")


def test_topics_and_effective_settings_are_compared(start):
    source = start(topics={"orders": 2, "prices": 1, "old": 1}, config={"log.retention.hours": 1})
    target = start(topics={"orders": 1, "prices": 1, "new": 1, "mm2-offsets.old.internal": 1})
    run(source, "configs set --topic prices cleanup.policy=compact flush.ms=5 segment.bytes=2000000")
    run(target, "configs set --topic prices cleanup.policy=compact")
    segment_bytes = run_json(target, "configs list segment.bytes --topic prices")[0]["value"]
    retention = run_json(target, "configs list retention.ms --topic orders")[-1]["value"]
    result = compare(source, target)
    assert result.lines == [
        "topic new: only in the target",
        "topic old: only in the source",
        "topic orders: partitions is 2 in the source and 1 in the target",
        f"brokers: log.retention.ms is 3600000 in the source and {retention} in the target",
        f"topic orders: retention.ms is 3600000 in the source and {retention} in the target",
        f"topic prices: segment.bytes is 2000000 in the source and {segment_bytes} in the target",
    ]
    assert result.errors == "chronik: found 6 differences\n"
    (found,) = compare(source, target, "--only topics --topic o* --exclude-topic old --json").objects
    assert (found["equal"], found["differences"]) == (
        False,
        [{"part": "topics", "kind": "topic", "name": "orders", "item": "partitions", "source": 2, "target": 1}],
    )
    equal = "--topic prices --exclude-setting *retention* --exclude-setting segment.bytes"
    assert compare(source, target, equal, code=0).lines == ["no differences in topics, settings, acls, groups"]
    assert "only in the target" in compare(source, target, "--topic mm2-offsets.old.internal").lines[0]
    assert "selects no topic" in compare(source, target, "--topic ordres").errors
    assert "selects no topic" in compare(source, target, "--topic orders --exclude-topic o*").errors
    assert "selects no group" in compare(source, target, "--group billing").errors
    assert "the same cluster ID" in compare(source, source, code=2).errors
    assert "the target has no address" in run(source, "cluster compare", code=2).errors
    target.node(1).kill()
    assert "cannot read the target" in compare(source, target).errors


def test_requests_are_batched_and_a_common_difference_is_one_line(start, monkeypatch):
    topics = [f"t{number}" for number in range(6)]
    source, target = start(topics=topics, config={"message.max.bytes": 5}), start(topics=topics)
    sizes, send = set(), NegotiatedConnection.start

    def count(connection, api, *arguments, **fields):
        sizes.add((api, len(fields.get("resources") or fields.get("topics") or ())))
        return send(connection, api, *arguments, **fields)

    monkeypatch.setattr(NegotiatedConnection, "start", count)
    assert compare(source, target).lines[1:] == [
        "6 topics (t0, t1, t2, ...): max.message.bytes is 5 in the source and 1048588 in the target"
    ]
    assert {("DescribeConfigs", 6), ("ListOffsets", 6)} <= sizes


def test_groups_are_compared_by_lag(start):
    source, target = start(topics=["orders", "empty", "other"]), start(topics=["orders", "empty", "other"])
    run(source, "produce orders", input=b"expired\na\nb\nc\n")
    run(target, "produce orders", input=b"a\nb\nc\n")
    for group, ours, theirs in (("same", 2, 1), ("skips", 2, 2), ("copied", 4, 3)):
        commit(source, group, "orders", ours)
        commit(target, group, "orders", theirs)
    commit(source, "same", "empty", 0)
    commit(source, "missing", "other", 0)
    with Connection(target.bootstrap_servers) as connection:
        untranslated = {"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": 4}]}
        connection.ask("OffsetCommit", 8, group_id="copied", topics=[untranslated])
    expected = [
        "group missing: only in the source",
        "group copied: lag in orders/0 is 0 in the source and -1 in the target",
        "group skips: lag in orders/0 is 2 in the source and 1 in the target",
    ]
    assert compare(source, target).lines == expected
    with source.intercept(api="OffsetFetch", error="NOT_COORDINATOR", times=2):
        assert compare(source, target).lines == expected
    compare(source, target, "--exclude-topic other --exclude-group skips --exclude-group cop*", code=0)
    with target.intercept(api="OffsetFetch", error="GROUP_AUTHORIZATION_FAILED"):
        (line,) = compare(source, target, "--group same").lines
    assert line.startswith("cannot read the groups of the target: reading the offsets of group 'same'")


def test_records_show_whether_a_copy_is_complete_despite_transactions(start, monkeypatch):
    source, target = start(topics=["orders"]), start(topics=["orders"])
    monkeypatch.setattr(limits, "TAIL_OFFSETS", 1)
    with Producer({"bootstrap.servers": source.bootstrap_servers, "transactional.id": "shop"}) as producer:
        producer.init_transactions(60)
        for value, end in ((b"paid", producer.commit_transaction), (b"aborted", producer.abort_transaction)):
            producer.begin_transaction()
            producer.produce("orders", value, timestamp=1_700_000_000_000)
            producer.flush(60)
            end(60)
        wait_for(lambda: run_json(source, "topics describe orders")["partitions"][0]["end_offset"] == 4, 60)
        (line,) = compare(source, target, "--records").lines
        assert line.endswith("@1700000000000 in the source and none in the target")
        run(target, "produce orders --timestamp 1700000000000", input=b"paid\n")
        for cluster in (source, target):
            commit(cluster, "billing", "orders", 1)
        assert compare(source, target).lines == [
            "group billing: lag in orders/0 is 3 in the source and 0 in the target"
        ]
        compare(source, target, "--records", code=0)
        with monkeypatch.context() as patch:
            patch.setattr(limits, "TAIL_OFFSETS_MAX", 2)
            assert "have no committed record" in compare(source, target, "--records --only topics").lines[0]
        producer.begin_transaction()
        producer.produce("orders", b"open")
        producer.flush(60)
        assert "has an open transaction" in compare(source, target, "--records --only topics").lines[0]
        producer.abort_transaction(60)


def test_a_copy_that_lacks_its_beginning_differs_unless_the_target_has_deleted_it(start):
    source, target = start(topics=["orders"]), start(topics=["orders"])

    def write(cluster, *seconds):
        for second in seconds:
            run(cluster, f"produce orders --timestamp {1_700_000_000_000 + 1000 * second}", input=b"order\n")

    def delete_first(cluster):
        (partition,) = run_json(cluster, "topics describe orders")["partitions"]
        cut = {"name": "orders", "partitions": [{"partition_index": 0, "offset": partition["start_offset"] + 1}]}
        with Connection(cluster.bootstrap_servers) as connection:
            connection.ask("DeleteRecords", 1, topics=[cut], timeout_ms=60_000)

    write(source, 1, 2, 3, 4, 5)
    write(target, 3, 4, 5)
    for _ in range(2):
        (line,) = compare(source, target, "--records").lines
        assert line.startswith("partition orders/0: first record is")
        delete_first(source)
    for cluster in (source, target, target):
        compare(source, target, "--records", code=0)
        delete_first(cluster)


def test_an_application_topic_with_an_internal_name_is_compared(start):
    names = ["__app", "flink.checkpoints.internal", "heartbeats"]
    source, target = start(topics=names), start(topics=["mm2-status.old.internal", "old.heartbeats"])
    commit(source, "billing", "__app", 0)
    assert compare(source, target, "--only topics").lines == [f"topic {name}: only in the source" for name in names]


def test_no_permission_is_imported_after_a_denial_has_failed(start):
    acls = [Acl("alice", "all", topic="*"), Acl("alice", "all", topic="hr", deny=True)]
    source, target, admin = start_secured(start, acls), start_secured(start, []), credentials("admin")
    rows = run_json(source, f"acls {admin}")
    invalid = {"resource_type": "CLUSTER", "resource_name": "not-kafka-cluster", "permission": "DENY"}
    exported = json.dumps([*rows, rows[0] | invalid]).encode()
    assert "the import is incomplete" in run(target, f"acls import - {admin}", input=exported, code=1).errors
    assert [row["permission"] for row in run_json(target, f"acls {admin}")] == ["DENY"]


def test_acls_are_compared_and_copied(start):
    acls = [Acl("alice", "write", topic="orders-*"), Acl("alice", "read", group="billing", host="10.0.0.1", deny=True)]
    source, target = start_secured(start, acls), start_secured(start, acls[:1])
    admin = credentials("admin")
    both = f"{admin} {credentials('admin', '--target-property')}"
    assert compare(source, target, both).lines == [
        "acl DENY User:alice from 10.0.0.1 to READ GROUP billing: only in the source"
    ]
    compare(source, target, f"{both} --exclude-group billing", code=0)
    assert run(source, f"acls list orders {admin}").lines[1:] == ["User:alice ALLOW WRITE TOPIC orders- PREFIXED *"]
    exported = run(source, f"acls --json {admin}").output
    assert run(target, f"acls import - {admin}", input=exported).lines == ["created 1 ACL; 1 existed"]
    compare(source, target, both, code=0)
    assert compare(source, start(), f"{admin} --only acls").lines[0] == "authorizer: only in the source"


def test_what_the_user_may_not_read_is_never_equal(start):
    acls = [Acl("alice", "describe", topic="orders")]
    source = start_secured(start, acls, topics=["orders", "hidden"])
    target = start(topics=["orders"])
    (found,) = compare(source, target, f"{credentials('alice')} --records --json").objects
    assert (found["equal"], found["differences"]) == (False, [])
    assert {(entry["cluster"], entry["part"]) for entry in found["unread"]} == {
        ("source", part) for part in ("topics", "settings", "acls", "groups")
    }
    compare(source, target, f"{credentials('alice')} --only topics --topic orders", code=0)


def test_a_topic_that_a_deny_acl_hides_is_reported(start):
    acls = [
        Acl("alice", "all", topic="*"),
        Acl("alice", "all", cluster=True),
        Acl("alice", "all", topic="hr-*", deny=True),
    ]
    source = start_secured(start, acls, topics=["hr-salaries"])
    result = compare(source, start(), f"{credentials('alice')} --only topics")
    assert "every topic that matches 'hr-*'" in result.lines[0]
    assert result.errors == "chronik: found 0 differences, but the comparison is incomplete\n"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("PRINCIPAL PERMISSION", "is not valid JSON"),
        ("{}", "is not a JSON array"),
        ("[1]", "entry 1 is not a JSON object"),
        ("[{}]", "has no text for resource_type"),
        (json.dumps([{"resource_type": "QUEUE"}]), "has the resource_type 'QUEUE'; expected one of TOPIC"),
        (json.dumps([ACL_ROW | {"principal": "alice"}]), "has the principal 'alice'; expected a form such as User:"),
        (json.dumps([ACL_ROW | {"resource_name": ""}]), "has an empty resource_name"),
    ],
)
def test_an_invalid_acl_file_is_rejected_before_connecting(text, message):
    assert message in run(f"127.0.0.1:{free_ports(1)[0]}", "acls import -", input=text.encode(), code=1).errors


@pytest.mark.parametrize(
    ("name", "ours", "theirs"),
    [
        ("cleanup.policy", {"cleanup.policy": "delete, compact"}, {"cleanup.policy": "compact,delete"}),
        ("retention.ms", {"retention.ms": "-3600000"}, {"retention.ms": "-1"}),
        ("min.cleanable.dirty.ratio", {"min.cleanable.dirty.ratio": "1"}, {"min.cleanable.dirty.ratio": "1.0"}),
        ("remote.storage.enable", {}, {"remote.storage.enable": "false"}),
        (
            "message.timestamp.after.max.ms",
            {"message.timestamp.difference.max.ms": "5"},
            {"message.timestamp.after.max.ms": "5"},
        ),
    ],
)
def test_other_spellings_and_older_brokers_have_equal_values(name, ours, theirs):
    assert settings.topic_value(ours, name) == settings.topic_value(theirs, name) is not None


def test_the_topics_of_mirror_maker_are_recognized_by_their_alias():
    ordinary = {"heartbeats", "device.heartbeats", "flink.checkpoints.internal", "_schemas"}
    assert mirror_maker_topics(ordinary) == set()
    internal = {"mm2-status.eu.internal", "eu.checkpoints.internal", "eu.heartbeats"}
    assert mirror_maker_topics(ordinary | internal) == internal | {"heartbeats"}


def test_only_a_star_is_special_in_a_pattern():
    assert [name for name in ("a[1]?.x", "a1b.x", "a[1]?") if name in Names(["a[1]?.*"])] == ["a[1]?.x"]
