"""The remedies of `cluster describe` for a full disk and for limits that a node has reached."""

import itertools
import os
import socket
from contextlib import ExitStack

import pytest

from chronik.testing import Connection, encode_batch, wait_for
from tests.support.advice import TIMEOUT, TOPIC
from tests.support.group_requests import join
from tests.support.listeners import HOST
from tests.support.remedies import follow
from tests.support.tiers import slow
from tests.support.volumes import MIB

needs_volume = pytest.mark.extended(reason="needs unshare and nsenter")
waits_for_expiry = slow("a reached limit is reported for 10 s after its last occurrence")
NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR = 6, 56
GROUP_RESOURCE, REJECT = 32, 3


def seed_on(volume, site):
    site[1].command = [*volume.enter, *site[1].command, f"--data-dir={volume.data}"]
    return site.seed()


@needs_volume
@pytest.mark.covers("full_disk")
@pytest.mark.parametrize("adds_space", [True, False], ids=["add space", "lower retention"])
def test_a_full_disk_accepts_writes_again(volume, prepare, adds_space):
    site = seed_on(volume, prepare(1, {"log.retention.check.interval.ms": 100}))
    site.create_topic("large", [1], {})
    for _ in range(60):
        assert site.try_produce("large", os.urandom(MIB - 1_000)) == 0
    volume.fill(free_bytes=40 * MIB)
    remedy = site.remedy("full_disk")
    assert site.try_produce("large", b"rejected") == KAFKA_STORAGE_ERROR
    if adds_space:
        follow(site, remedy, "add space", fix=lambda: volume.fill(free_bytes=150 * MIB))
    else:
        site.run_quoted(remedy, TOPIC="large", MS="1")
    site.verify()


@needs_volume
@pytest.mark.covers("limit_reached")
def test_a_repair_that_lacks_space_stops_no_producer_and_continues_without_the_old_copy(volume, prepare):
    site = prepare(3)
    site[3].command = [*volume.enter, *site[3].command, f"--data-dir={volume.data}"]
    site.seed(single=[3]).create_topic("large", [1, 2, 3], {})
    for _ in range(70):
        assert site.try_produce("large", os.urandom(MIB - 1_000)) == 0
    wait_for(lambda: len(site.read("large", 3) or ()) == 70, TIMEOUT, "the records on node 3")
    site.stop(3)
    largest = f'"$(du -s {volume.data}/*-0 | sort -n | tail -1 | cut -f2)"'
    assert volume.run("sh", "-c", f"rm {largest}/state") == 0
    site[3].spawn()
    site[3].wait_for_log("the copy of a replica is paused")
    remedy = site.wait_for_problems("limit_reached", among_others=True)["limit_reached"]["remedy"]
    site.produce("single", b"during the pause")
    site.run_quoted(remedy, on=3)
    site.verify()


@needs_volume
@pytest.mark.covers("full_disk")
def test_a_disk_without_free_inodes_fails_the_checks(volume, prepare):
    site = seed_on(volume, prepare(1))
    assert volume.run("mount", "-o", "remount,nr_inodes=300", volume.data.parent) == 0
    volume.run("sh", "-c", f"cd {volume.data.parent} && touch $(seq 300) 2> /dev/null")
    with Connection(site[1].address, timeout=TIMEOUT) as connection:
        # This needs a new segment.
        assert connection.produce(TOPIC, [bytes(5_000)], timeout_ms=500).error_code != 0
    remedy = site.remedy("full_disk")
    assert [site.try_run(line).returncode for line in ("cluster describe --check", "health")] == [1, 1]
    delete_files = f"cd {volume.data.parent} && rm [0-9]*"
    follow(site, remedy, "the free inodes (`df -i`)", fix=lambda: volume.run("sh", "-c", delete_files))
    site.records[TOPIC].append(bytes(5_000))
    site.verify()


@needs_volume
@pytest.mark.covers("limit_reached")
def test_compaction_continues_when_it_has_space(volume, prepare):
    site = seed_on(volume, prepare(1, {"log.cleaner.backoff.ms": 100}))
    site.create_topic("prices", [1], {"segment.bytes": str(40 * MIB)})
    keys = [b"0", *(b"%d" % number for number in range(45))]
    with Connection(site[1].address, timeout=TIMEOUT) as connection:
        for key in keys:
            batch = encode_batch([os.urandom(MIB - 1_000)], key=key)
            assert connection.produce("prices", batch=batch).error_code == 0
    volume.fill(free_bytes=85 * MIB)
    site.configure("prices", {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"})
    remedy = site.remedy("limit_reached")
    step = f"free 1.5 times the size of a segment in addition to the disk reserve of {64 * MIB} bytes"
    follow(site, remedy, step, fix=lambda: volume.fill(free_bytes=60 * MIB + 64 * MIB))
    wait_for(lambda: len(site.read("prices", 1) or ()) == len(set(keys)), TIMEOUT, "the compaction")
    site.verify()


@waits_for_expiry
@pytest.mark.covers("limit_reached")
def test_rejected_producers_are_admitted_when_others_expire(prepare):
    site = prepare(1, {"producer.id.expiration.check.interval.ms": 100}, memory_limit="96MiB", durability="os").seed()
    site.create_topic("events", [1], {})
    producers = itertools.count(1)
    with Connection(site[1].address, timeout=TIMEOUT) as connection:

        def write_as_new_producers(count):
            ids = itertools.islice(producers, count)
            batches = (encode_batch([b"v"], producer_id=id, producer_epoch=0, base_sequence=0) for id in ids)
            requests = [connection.start_produce("events", batch) for batch in batches]
            return [connection.finish_produce(request).error_code for request in requests][-1]

        wait_for(lambda: write_as_new_producers(200) == NOT_LEADER_OR_FOLLOWER, TIMEOUT, "a rejected producer")
        follow(site, site.remedy("limit_reached"), "lower producer.id.expiration.ms", value="1000")
        wait_for(lambda: write_as_new_producers(1) == 0, TIMEOUT, "an admitted producer")
    site.verify()


@waits_for_expiry
@pytest.mark.covers("limit_reached")
def test_waiting_dead_letters_are_written_when_their_queue_accepts_them(prepare):
    site, enable = (
        prepare(1, {"share.coordinator.state.topic.num.partitions": 1}).seed(),
        "errors.deadletterqueue.group.enable",
    )
    site.create_topic("dlq.jobs", [1], {enable: "true"})
    queue = {"errors.deadletterqueue.topic.name": "dlq.jobs", "errors.deadletterqueue.copy.record.enable": "true"}
    site.configure("workers", queue | {"share.auto.offset.reset": "earliest"}, GROUP_RESOURCE)
    site.configure("dlq.jobs", {enable: "false"})
    with Connection(site[1].address, timeout=TIMEOUT) as connection:
        (topic,) = connection.ask("Metadata", 12, topics=[{"name": TOPIC}])["topics"]
        heartbeat = join(connection, "share", "workers", TOPIC)

        def share_request(api, epoch, *batches, **fields):
            topics = [{"topic_id": topic["topic_id"], "partitions": [{"acknowledgement_batches": list(batches)}]}]
            session = {"group_id": "workers", "member_id": "m" * 22, "share_session_epoch": epoch}
            responses = connection.ask(api, 1, topics=topics, **session, **fields)["responses"]
            return [partition for response in responses for partition in response["partitions"]]

        def has_acquired():
            partitions = share_request("ShareFetch", 0, max_wait_ms=500, min_bytes=1, max_records=1, batch_size=1)
            return any(partition["acquired_records"] for partition in partitions)

        wait_for(lambda: heartbeat() == 0 and has_acquired(), TIMEOUT, "the first record")
        share_request("ShareAcknowledge", 1, {"first_offset": 0, "last_offset": 0, "acknowledge_types": [REJECT]})
        follow(site, site.remedy("limit_reached"), f"set {enable}=true on it", topic="dlq.jobs")
        wait_for(lambda: site.read("dlq.jobs", 1) == site.records[TOPIC][:1], TIMEOUT, "the dead letter")
    site.verify()


@waits_for_expiry
@pytest.mark.covers("limit_reached")
def test_connections_that_wait_are_admitted_when_others_close(prepare):
    site = prepare(3, {"max.connections": 8}).seed()
    with ExitStack() as connections:
        for _ in range(9):
            connections.enter_context(socket.create_connection((HOST, site[3].ports["kafka"])))
        follow(site, site.remedy("limit_reached"), "close some", fix=connections.close)
    site.verify()
