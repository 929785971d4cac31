"""The remedies of a node that does not start, and those of `repair` on its data directory."""

import itertools
import shutil
import socket
import struct

import pytest
from crc32c import crc32c

from chronik.testing import Connection, wait_for
from tests.support import journals
from tests.support.advice import (
    ACL,
    METADATA_DIRECTORY,
    RECORDS,
    TIMEOUT,
    TOPIC,
    TOPIC_CONFIG,
    corrupt_bytes,
    overwrite,
)
from tests.support.listeners import HOST
from tests.support.platforms import skip_on_windows
from tests.support.remedies import follow, start_restored
from tests.support.servers import SERVER, UNRESTRICTED_ACLS, set_flags
from tests.support.tiers import slow

restarts_nodes = slow("restarts server processes and runs many commands")
creates_journal = slow("a node needs 1,000 syncs to create a journal")


@pytest.mark.covers("ServeError::PortInUse")
@pytest.mark.parametrize("keeps_port", [True, False], ids=["stop the process", "another port"])
def test_a_port_is_in_use(prepare, keeps_port):
    site = prepare(1).seed()
    site.stop()
    with socket.create_server((HOST, site[1].port)) as listener:
        error = site.failed_start(1)
        if keeps_port:
            follow(site, error, "stop that process", fix=listener.close)
        else:
            follow(site, error, "choose another port with --kafka-port", node=1)
        site[1].start()
    site.verify()


@pytest.mark.extended(reason="needs LD_PRELOAD")
@pytest.mark.covers("ServeError::Thread")
def test_the_process_limit_is_raised(prepare, machine_faults):
    site = prepare(1).seed()
    site.stop()
    # The first thread writes the log, and the second one starts the node.
    site[1].environment |= {"LD_PRELOAD": machine_faults, "THREADS_MAX": "1"}
    error = site.failed_start(1)
    follow(site, error, "raise the process limit (ulimit -u)", fix=lambda: site[1].environment.pop("THREADS_MAX"))
    site[1].start()
    site.verify()


@pytest.mark.extended(reason="needs unshare and nsenter")
@pytest.mark.covers("LogError::DiskFull")
def test_a_new_node_starts_when_its_disk_has_space(volume, prepare):
    site = prepare(1)
    site[1].command = [*volume.enter, *site[1].command, f"--data-dir={volume.data}"]
    volume.fill(free_bytes=0)
    error = site.failed_start(1)
    follow(site, error, "free space", fix=lambda: volume.fill(free_bytes=200 << 20))
    follow(site, error, "retry", node=1)
    site.stop()
    site.seed().verify()


@pytest.mark.covers("LogError::DiskOfAnotherNode")
def test_a_disk_is_started_with_the_id_of_its_node(prepare):
    site = prepare(1).seed()
    site.stop()
    site[1].command.append("--node-id=2")
    follow(site, site.failed_start(1), "start with node id 1", node=1)
    site.verify()


@pytest.mark.covers("LogError::UnsupportedLevel")
def test_the_data_of_a_later_release_is_left_for_that_release(prepare):
    site = prepare(1).seed()
    site.stop()
    identity = site[1].data / "node/identity"
    original = identity.read_bytes()
    levels = b"CHRIDEN2" + struct.pack(">HH", 999, 999)
    identity.write_bytes(original.replace(original[:16], levels + struct.pack(">I", crc32c(levels))))
    error = site.failed_start(1)
    follow(site, error, "start the release that wrote the data", fix=lambda: identity.write_bytes(original))
    site[1].start()
    site.verify()


@pytest.mark.covers("ServeError::OutdatedAcl")
def test_a_deny_acl_in_an_old_spelling_is_replaced(prepare):
    site = prepare(1).seed()
    denial = ACL | {"principal": "User:SERIALNUMBER=42", "permission_type": 2}
    assert site.request("CreateAcls", 1, creations=[denial])["results"][0]["error_code"] == 0
    site.stop()
    error = site.failed_start(1, code=2)
    follow(site, error, "start the node with --set chronik.start.with.outdated.acls=true", node=1)
    follow(site, error, "replace the ACL as a super user", acl=denial, principal="User:2.5.4.5=#13023432")
    site.stop()
    site[1].command.pop()
    site[1].start()
    site.verify()


@slow("the node waits 10 s for its peers")
@pytest.mark.covers("ServeError::PeersNotConfigured")
def test_a_member_that_was_started_without_peers_gets_its_configuration(prepare):
    site = prepare(3).seed()
    site.stop(1)
    command, site[1].command = site[1].command, [SERVER, f"--data-dir={site[1].data}", f"--kafka-port={site[1].port}"]
    site[1].command += set_flags(UNRESTRICTED_ACLS)
    error = site.failed_start(1)
    assert "belongs to a cluster whose other nodes are 2, 3, but no peers are configured" in error
    follow(site, error, "start the node with that cluster's configuration", node=1, command=command)
    site.verify()


@restarts_nodes
@pytest.mark.covers("ServeError::Rejected")
def test_a_removed_node_joins_with_an_empty_disk(prepare):
    site = prepare(3).seed()
    site.stop(3)
    remedy = site.remedy("node_down")
    follow(site, remedy, "add a node")
    site.run_quoted(remedy)
    error = site.failed_start(3)
    follow(site, error, "start it with an empty data directory as a joining node", node=3)
    site.verify()


@restarts_nodes
@skip_on_windows("the test itself cannot delete a directory with open files under Wine")
@pytest.mark.covers("ServeError::MetadataStopped")
def test_a_node_that_has_lost_its_metadata_log_while_running_is_restarted(prepare):
    site = prepare(3).seed(single=[3])
    shutil.rmtree(site[3].data / METADATA_DIRECTORY)
    sizes = itertools.count(1 << 20)

    def exits_after_metadata_write():
        # Only a write detects the deletion, and a write that closely follows another one skips the check.
        site.try_run("cluster configs set --timeout 1 --topic", TOPIC, f"max.message.bytes={next(sizes)}")
        return not site[3].is_running()

    wait_for(exits_after_metadata_write, TIMEOUT, "the exit of node 3")
    follow(site, site.wait_for_failure(3), "restart the node", node=3)
    site.verify()


@restarts_nodes
@pytest.mark.covers("ServeError::Corrupt", "LogError::Corrupt", "Cure::None")
def test_a_disk_with_a_corrupt_identity_is_replaced(prepare):
    site = prepare(3).seed()
    site.stop(3)
    overwrite(site[3].data / "node/identity")
    plan = site.run_quoted(site.failed_start(3), on=3, code=1)
    assert "blocked   node/identity is missing or corrupt" in plan
    follow(site, plan, "move its data directory aside and start it on an empty one with --join", node=3)
    site.verify()


@pytest.mark.covers("ServeError::Corrupt", "Cure::None")
def test_a_single_node_with_a_corrupt_identity_is_restored(prepare):
    site = prepare(1).seed()
    site.run("backup", site.folder / "backup")
    site.stop()
    overwrite(site[1].data / "node/identity")
    plan = site.run_quoted(site.failed_start(1), code=1)
    assert "blocked   node/identity is missing or corrupt" in plan
    site.take_disks()
    start_restored(site, site.run_quoted(plan, site.folder / "backup"))
    site.verify()


@restarts_nodes
@pytest.mark.covers("Cure::CopyFromPeers")
def test_a_corrupt_replica_with_peers_needs_only_a_start(prepare):
    site = prepare(3).seed()
    site.stop(3)
    corrupt_bytes(site[3].data, RECORDS[10])
    plan = site.run("repair", on=3, code=1)
    assert f"{TOPIC}/0: Repair the corrupt replica from the others" in plan
    follow(site, plan, "start the node", node=3)
    follow(site, plan, "run the command again", line="repair", node=3)
    site.verify()


@pytest.mark.covers("Cure::AcceptLoss")
def test_a_corrupt_replica_without_peers_is_salvaged_at_the_next_start(prepare):
    site = prepare(1).seed()
    site.stop()
    corrupt_bytes(site[1].data, RECORDS[10])
    plan = site.run("repair", code=1)
    site.expect_loss(plan, TOPIC, "from offset 10 on are lost", kept=RECORDS[:10])
    follow(site, site.run_quoted(plan.splitlines()[-1]), "Start the node", node=1)
    site.verify()


def cut_power(site):
    """Leaves the last 20 records of a topic only in the journal. Returns all of its records."""
    with Connection(site[1].address, timeout=TIMEOUT) as connection:
        written = journals.produce_until_journaled(connection, site[1].data)
        site.configure(journals.TOPIC, {"retention.ms": TOPIC_CONFIG["retention.ms"]})
        segment = journals.wait_for_segment(site[1].data, written[-1])
        length = segment.stat().st_size
        journals.produce(connection, written, 20)
    site[1].kill()
    segment.write_bytes(segment.read_bytes()[:length])
    site.records[journals.TOPIC] = [value.encode() for value in written]
    return site.records[journals.TOPIC]


@creates_journal
@pytest.mark.covers("Cure::Start")
def test_an_intact_journal_is_replayed_by_a_start(prepare):
    site = prepare(1).seed()
    cut_power(site)
    plan = site.run("repair", code=1)
    assert "lossless  Replay the journal" in plan
    follow(site, plan, "start the node", node=1)
    follow(site, plan, "run the command again", line="repair", node=1)
    site.verify()


@creates_journal
@pytest.mark.covers("LogError::CorruptJournal", "Cure::AcceptAll")
def test_a_corrupt_journal_is_replayed_up_to_the_corruption(prepare):
    site = prepare(1).seed()
    written = cut_power(site)
    corrupt_bytes(site[1].data, written[-5], "node/journal")
    plan = site.run_quoted(site.failed_start(1), code=1)
    assert "Replay it up to the corruption" in plan
    site.expect_loss(plan, journals.TOPIC, f"records from offset {len(written) - 5} on", kept=written[:-5])
    follow(site, site.run_quoted(plan.splitlines()[-1]), "Start the node", node=1)
    site.verify()
