"""The remedies of `chronik-server restore`. Each test ends with the steps that start the restored cluster."""

import shutil
import struct
import subprocess

import pytest
from crc32c import crc32c

from chronik.testing import wait_for
from tests.support.advice import GROUP, METADATA_DIRECTORY, RECORDS, TIMEOUT, TOPIC, corrupt_bytes
from tests.support.remedies import follow, start_restored
from tests.support.tiers import slow
from tests.support.volumes import MIB

restarts_nodes = slow("restarts server processes and runs many commands")
MAGIC = b"chronik backup\0"


@pytest.fixture
def site(prepare):
    """A single node that has a backup, and is stopped."""
    site = prepare(1).seed()
    site.run("backup", site.folder / "backup")
    site.stop()
    return site


@pytest.fixture
def disk(site):
    """The data directory of the node, which has an empty one instead."""
    return site.take_disk(1)


@pytest.fixture
def backup(site, disk):
    return site.folder / "backup"


def finish(site, report):
    start_restored(site, report)
    site.verify()


def changed_copy(backup, change):
    copy = backup.with_name("copy")
    copy.write_bytes(change(backup.read_bytes()))
    return copy


def with_valid_checksums(content):
    """Recomputes the checksum of each frame of a backup. A frame has a kind, a length, a payload and a checksum."""
    result, position, checksum = bytearray(content), len(MAGIC) + 1, 0
    while position < len(result):
        end = position + 5 + struct.unpack_from(">I", result, position + 1)[0]
        checksum = crc32c(result[position:end], checksum)
        struct.pack_into(">I", result, end, checksum)
        position = end + 4
    return result


def with_corrupt_record(content):
    return content.replace(RECORDS[4], RECORDS[4].upper())


def interrupt_restore(site, backup):
    """Kills a restore into the data directory of node 1 while it waits for the end of the backup."""
    command = [*site[1].command, "restore", "-"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=site[1].environment, bufsize=0) as process:
        try:
            process.stdin.write(backup.read_bytes()[:-9])
            wait_for((site[1].data / METADATA_DIRECTORY).exists, TIMEOUT, "the first restored directory")
        finally:
            process.kill()


@pytest.mark.covers("RecoveryError::Truncated", "RecoveryError::CorruptBackup")
def test_an_incomplete_or_corrupt_copy_is_copied_again(site, backup):
    for change in (lambda content: content[:-9], with_corrupt_record):
        site.take_disks()
        copy = changed_copy(backup, change)
        report = follow(site, site.run("restore", copy, code=1), "copy it again", original=backup, copy=copy)
    finish(site, report)


@pytest.mark.covers("RecoveryError::CorruptPartition")
def test_another_backup_replaces_one_with_a_corrupt_partition(site, backup):
    copy = changed_copy(backup, lambda content: with_valid_checksums(with_corrupt_record(content)))
    error = site.run("restore", copy, code=1)
    assert f"{TOPIC}-0 is corrupt" in error
    finish(site, follow(site, error, "use another backup", source=backup))


@pytest.mark.covers("RecoveryError::NotABackup")
def test_a_backup_replaces_another_file(site, backup):
    error = site.run("restore", site[1].log_file, code=1)
    finish(site, follow(site, error, "use a file that `chronik-server backup` wrote", source=backup))


@pytest.mark.covers("RecoveryError::UnsupportedVersion")
def test_the_backup_of_a_later_release_is_left_for_that_release(site, backup):
    copy = changed_copy(backup, lambda content: MAGIC + b"\xff" + content[len(MAGIC) + 1 :])
    error = site.run("restore", copy, code=1)
    follow(site, error, "use the release that wrote it", fix=lambda: shutil.copy(backup, copy))
    finish(site, site.run("restore", copy))


@pytest.mark.covers("RecoveryError::NotEmpty")
def test_an_empty_directory_replaces_a_used_one(site):
    sources = [site.folder / "backup"]
    error = site.run("restore", *sources, code=1)
    finish(site, follow(site, error, "set --data-dir to an empty directory", sources=sources))


@pytest.mark.covers("RecoveryError::EmptySource")
def test_a_data_directory_replaces_another_directory(site, disk):
    error = site.run("restore", disk / "node", code=1)
    finish(site, follow(site, error, "pass the data directory of a node", source=disk))


@restarts_nodes
@pytest.mark.covers("RecoveryError::EmptySource")
def test_a_data_directory_replaces_that_of_a_node_that_never_had_a_cluster(site, disk, prepare):
    unformed = prepare(3)
    unformed[1].spawn()
    unformed[1].wait_for_log("is listening")
    unformed.stop()
    error = site.run("restore", unformed[1].data, code=1)
    # The remedy must name the source, because --data-dir is the empty target of this command.
    finish(site, follow(site, error, "pass the data directory of a node", source=disk))


@pytest.mark.covers("RecoveryError::RepeatedSource")
def test_a_repeated_directory_is_passed_once(site, disk):
    copy = shutil.copytree(disk, site.folder / "copy")
    error = site.run("restore", disk, copy, code=1)
    assert f"{copy}: the directory is the same as {disk}" in error
    finish(site, follow(site, error, "pass each disk only once", sources=[disk, copy], named=copy))


@pytest.mark.covers("RecoveryError::ForeignSource")
def test_the_directory_of_another_cluster_is_left_out(site, disk, prepare):
    (foreign,) = prepare(1).seed().take_disks()
    error = site.run("restore", disk, foreign, code=1)
    assert f"{foreign}: the directory belongs to cluster" in error
    finish(site, follow(site, error, "leave it out", sources=[disk, foreign], named=foreign))


@pytest.mark.covers("RecoveryError::RecoveringSource")
def test_the_directory_of_an_interrupted_restore_is_left_out(site, disk, backup):
    interrupt_restore(site, backup)
    unfinished = site.take_disk(1)
    error = site.run("restore", disk, unfinished, code=1)
    assert f"{unfinished}: an interrupted recovery" in error
    finish(site, follow(site, error, "leave it out", sources=[disk, unfinished], named=unfinished))


@pytest.mark.covers("LogError::UnfinishedRecovery")
def test_an_interrupted_restore_is_repeated(site, backup):
    interrupt_restore(site, backup)
    error = site.failed_start(1)
    finish(site, follow(site, error, "repeat that command with the same arguments", backup=backup))


@pytest.mark.extended(reason="needs unshare and nsenter")
@pytest.mark.covers("RecoveryError::NoSpace")
def test_the_copies_fit_when_the_named_space_is_free(volume, site, disk):
    site[1].command = [*volume.enter, *site[1].command, f"--data-dir={volume.data}"]
    volume.fill(free_bytes=100 * MIB)
    error = site.run("restore", disk, code=1)
    assert "needs 129 MiB of free disk space" in error
    follow(site, error, "free some space", fix=lambda: volume.fill(free_bytes=129 * MIB))
    finish(site, site.run("restore", disk))


@restarts_nodes
@pytest.mark.covers("RecoveryError::CorruptMetadata")
def test_another_node_replaces_one_whose_metadata_has_diverged(prepare):
    site = prepare(3).seed()
    first, second, _ = site.take_disks()
    (first / METADATA_DIRECTORY / "diverged").touch()
    error = site.run("restore", first, code=1)
    finish(site, follow(site, error, "use the data of another node", source=second))


@restarts_nodes
@pytest.mark.covers("RecoveryError::UnacceptedLoss")
def test_another_directory_supplies_a_corrupt_record(prepare):
    site = prepare(3).seed()
    first, second, _ = site.take_disks()
    corrupt_bytes(first, RECORDS[10])
    error = site.run("restore", first, code=1)
    finish(site, follow(site, error, "add the directory of another node", sources=[first], other=second))


@pytest.mark.covers("RecoveryError::UnacceptedLoss")
def test_only_the_named_records_are_lost_with_consent(site, disk):
    corrupt_bytes(disk, RECORDS[10])
    # Timing decides whether the corrupt entry has a snapshot, from which the log would keep its end instead.
    for snapshot in disk.glob("*/snapshot-*00012.bin"):
        snapshot.unlink()
    error = site.run("restore", disk, code=1)
    site.expect_loss(error, TOPIC, "loses offsets 10 to 11", kept=RECORDS[:10])
    finish(site, follow(site, error, "pass --accept-loss to continue without them", sources=[disk]))


@restarts_nodes
@pytest.mark.covers("RecoveryError::IncompletePartitions")
@pytest.mark.parametrize("adds_directory", [False, True], ids=["accept", "add a directory"])
def test_a_lost_partition_needs_consent_or_another_directory(prepare, adds_directory):
    site = prepare(3).seed(single=[3])
    first, _, third = site.take_disks()
    error = site.run("restore", first, code=1)
    assert "single-0" in error
    if adds_directory:
        finish(site, follow(site, error, "add the directory of another node", sources=[first], other=third))
    else:
        site.expect_loss(error, "single", "empty or incomplete", kept=[])
        finish(site, follow(site, error, "pass --accept-loss to continue without them", sources=[first]))


@restarts_nodes
def test_the_report_names_the_groups_that_keep_their_offsets(prepare):
    site = prepare(1, {"offsets.topic.num.partitions": 2}).seed()
    # These groups have different coordinators, because the hashes of their names differ by one.
    other = GROUP[:-1] + chr(ord(GROUP[-1]) + 1)
    site.commit(other)
    site.stop()
    disk = site.take_disk(1)
    (segment,) = (path for path in disk.glob("*/*.log") if other.encode() in path.read_bytes())
    shutil.rmtree(segment.parent)
    assert "__consumer_offsets" in site.run("restore", disk, code=1)
    report = site.run("restore", disk, "--accept-loss")
    assert (GROUP in report, other in report) == (True, False)
    finish(site, report)


@pytest.mark.covers("RecoveryError::BackupLoss")
def test_a_backup_that_may_be_outdated_needs_consent_in_the_dry_run_and_in_the_restore(prepare):
    site = prepare(3).seed()
    site.stop()
    site.run("backup --allow-incomplete", site.folder / "backup", on=1)
    site.take_disks()
    error = site.run("restore", site.folder / "backup", code=1)
    assert site.run("restore --dry-run", site.folder / "backup", code=1) == error
    finish(site, follow(site, error, "pass --accept-loss to restore it anyway", sources=[site.folder / "backup"]))
