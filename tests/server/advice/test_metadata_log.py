"""The remedies for a corrupt or missing metadata log, which must not cost the replicas that are stored next to it."""

import re
import shutil

import pytest

from chronik.testing import wait_for
from tests.support.advice import METADATA_DIRECTORY, TIMEOUT, TOPIC, corrupt_bytes, overwrite
from tests.support.remedies import follow, start_restored
from tests.support.tiers import slow, with_slow

RESTARTS_NODES = "restarts server processes and runs many commands"
FAULTS = ["segment", "state", "blank state", "snapshot", "missing"]


def seed(prepare, size, fault, **topics):
    """Returns a site whose metadata log has the file that `fault` corrupts."""
    site = prepare(size).seed(**topics)
    if fault == "snapshot":
        # A restore stores the metadata as a snapshot, which the joining nodes copy.
        site.stop()
        start_restored(site, site.run("restore", *site.take_disks()))
        site.verify()
    # The topic of a replica is stored in its directory shortly after the creation.
    replicas = [path.parent for path in site.folder.glob("data*/*/state") if path.parent.name != METADATA_DIRECTORY]
    wait_for(lambda: all((path / "topic").exists() for path in replicas), TIMEOUT, "the files `topic`")
    return site


def break_metadata_log(data, fault):
    directory = data / METADATA_DIRECTORY
    if fault == "segment":
        # This is the creation of the first topic, so the later entries depend on it.
        corrupt_bytes(directory, TOPIC.encode(), "*.log")
    elif fault == "missing":
        shutil.rmtree(directory)
    elif fault == "blank state":
        (directory / "state").write_bytes(b"")
    else:
        files = list(directory.glob(f"{fault}*"))
        assert files, f"{directory} has no {fault} file"
        for file in files:
            overwrite(file)


@pytest.mark.covers("Cure::CopyFromPeers")
@pytest.mark.parametrize("fault", with_slow(FAULTS, FAULTS[1:], RESTARTS_NODES))
def test_a_node_with_peers_copies_the_log_and_keeps_its_replicas(prepare, fault):
    site = seed(prepare, 3, fault)
    site.create_topic("single", [3])
    site.produce("single", b"only on node 3")
    site.stop(3)
    break_metadata_log(site[3].data, fault)
    plan = site.run("repair", on=3, code=1)
    assert "blocked" not in plan
    follow(site, plan, "start the node", node=3)
    site.verify()
    # The copied log must vote, or else the cluster would have no controller without node 1.
    site.stop(1)
    site.run("cluster configs set --topic", TOPIC, "max.message.bytes=2000000")


@slow(RESTARTS_NODES)
@pytest.mark.covers("no_controller", "RepairAction::ResumeVotes")
def test_votes_stay_suspended_until_the_loss_is_accepted_if_no_node_has_an_intact_log(prepare):
    site = seed(prepare, 3, "state", single=[3])
    site.stop()
    for server in site.nodes.values():
        break_metadata_log(server.data, "state")
        server.spawn()
    for server in site.nodes.values():
        server.wait_for_log("is listening")
    problem = site.wait_for_problems("no_controller", among_others=True)["no_controller"]
    assert "LOSS" in site.repair_without_controller(problem["remedy"])
    site.verify()


def start_with_corrupt_topics(prepare, names):
    """Corrupts the creation of one topic in the metadata log of each node."""
    site = seed(prepare, 3, "segment", first=[1, 2, 3], second=[1, 2, 3], third=[1, 2, 3], last=[1, 2, 3])
    site.stop()
    for server, name in zip(site.nodes.values(), names, strict=True):
        corrupt_bytes(server.data / METADATA_DIRECTORY, name.encode(), "*.log")
        server.spawn()
    return site


@slow(RESTARTS_NODES)
def test_logs_that_are_corrupt_in_different_entries_repair_each_other(prepare):
    site = start_with_corrupt_topics(prepare, ["first", "second", "third"])
    for server in site.nodes.values():
        server.wait_for_log("no data was lost")
    site.verify()


@slow(RESTARTS_NODES)
def test_topics_that_every_log_has_lost_are_restored_instead_of_given_up(prepare):
    site = start_with_corrupt_topics(prepare, ["first"] * 3)
    for server in site.nodes.values():
        server.process.wait(TIMEOUT)
        assert "restart the node" in server.log()
    for server in site.nodes.values():
        server.spawn()
        server.wait_for_log("is listening")
    site.wait_for_problems("no_controller", among_others=True)
    plan = site.run("repair --accept-loss", code=1)
    assert "done" not in plan
    remedy = next(line for line in plan.splitlines() if line.startswith("blocked"))
    assert "last, " in remedy or "last." in remedy
    follow(site, remedy, "stop all nodes")
    site.may_lack_acl = True
    start_restored(site, site.run_quoted(remedy, *site.take_disks(), "--accept-loss"))
    site.verify()


def expect_metadata_loss(site, plan, fault):
    """The ACL is stored only in the metadata log, and survives only the loss of its state file."""
    if "state" not in fault:
        assert "ACL" in plan
        site.may_lack_acl = True
        for topic in site.records:
            assert re.search(rf"\b{topic}\b", plan), f"the plan does not list the topic {topic}:\n{plan}"


@pytest.mark.covers("ServeError::Corrupt", "Cure::AcceptLoss")
@pytest.mark.parametrize("fault", with_slow(FAULTS, FAULTS[1:], RESTARTS_NODES))
def test_a_single_node_recovers_its_topics_from_their_directories(prepare, fault):
    site = seed(prepare, 1, fault, later=[1])
    site.stop()
    break_metadata_log(site[1].data, fault)
    plan = site.run_quoted(site.failed_start(1), code=1)
    expect_metadata_loss(site, plan, fault)
    # The plan alone must not count as consent.
    site.failed_start(1)
    follow(site, site.run_quoted(plan.splitlines()[-1]), "Start the node", node=1)
    site.verify()
    assert "unknown-topic" not in site.run("set-aside")


@slow(RESTARTS_NODES)
@pytest.mark.covers("RecoveryError::UnacceptedLoss")
@pytest.mark.parametrize("fault", ["segment", "missing"])
def test_a_restore_recovers_the_topics_from_their_directories(prepare, fault):
    site = seed(prepare, 1, fault, later=[1])
    site.stop()
    sources = site.take_disks()
    break_metadata_log(sources[0], fault)
    error = site.run("restore", *sources, code=1)
    report = follow(site, error, "pass --accept-loss to continue without them", sources=sources)
    expect_metadata_loss(site, report, fault)
    start_restored(site, report)
    site.verify()
