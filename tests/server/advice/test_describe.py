"""The remedies of `cluster describe` for nodes, disks and settings, and those of the `repair` that they lead to."""

import re
import select
import shutil
import socket
import socketserver
from contextlib import closing, contextmanager, suppress
from threading import Event, Thread

import pytest

from chronik.testing import wait_for
from tests.support.advice import RECORDS, TIMEOUT, TOPIC, corrupt_bytes
from tests.support.certificates import CertificateAuthority
from tests.support.disks import NO_DISK_FAULTS, SYNC, Disk, can_delay_disks
from tests.support.levels import HOLD_FLAG, LATEST_LEVEL, NO_DELAY_FLAG, OLDEST_LEVEL, RISE_DELAY, cluster_level
from tests.support.listeners import HOST
from tests.support.platforms import skip_on_windows
from tests.support.ports import free_ports
from tests.support.remedies import follow
from tests.support.servers import to_toml
from tests.support.tiers import slow
from tests.tools.stored_data import DATA_DIR, unpack

restarts_nodes = slow("restarts server processes and runs many commands")
POLICY_VIOLATION, NOT_ENOUGH_REPLICAS = 44, 19
ELECT = 101


@pytest.mark.covers("node_down", "offline_partitions")
def test_a_node_that_is_down_is_started(prepare):
    site = prepare(3).seed(single=[3])
    site[3].kill()
    problems = site.wait_for_problems("offline_partitions", "node_down")
    follow(site, problems["offline_partitions"]["remedy"], "start the nodes that are down")
    site.verify()
    site.stop(2)
    follow(site, site.remedy("node_down"), "start it", node=2)
    site.verify()


@restarts_nodes
@pytest.mark.covers("node_down", "offline_partitions", "RepairAction::Elect")
def test_a_dead_node_is_replaced_and_its_partitions_are_rebuilt(prepare):
    site = prepare(3).seed(pair=[3, 2], single=[3])
    site[3].kill()
    site.wait_until_unlisted(3)
    assert "Nothing in it is corrupt" in site.run("repair --accept-loss", on=3)
    assert "lossless  pair/0: Rebuild from the replica on node 2" in site.run("repair --dry-run --accept-loss", code=1)
    offline = site.wait_for_problems("offline_partitions", "node_down")["offline_partitions"]
    assert offline["cause"] == "2 partitions offline: node 3 is down"
    plan = site.repair_with_loss(offline["remedy"])
    assert "not repaired yet: single/0;" in plan
    site.expect_loss(plan, "single", "empty replica", kept=[])
    assert "nothing to repair" in site.run("repair")

    remedy = site.remedy("node_down")
    follow(site, remedy, "add a node")
    site.run_quoted(remedy)
    site.verify()


@restarts_nodes
@pytest.mark.covers("lost_majority")
def test_a_majority_is_started_again(prepare):
    site = prepare(3).seed()
    for node in (2, 3):
        site[node].kill()
    follow(site, site.remedy("lost_majority", "node_down"), "start a majority of the nodes on their own disks")
    follow(site, site.remedy("node_down"), "start it", node=3)
    site.verify()


@restarts_nodes
@pytest.mark.covers("lost_majority", "missing_replicas")
def test_a_lost_majority_is_restored_and_new_nodes_join(prepare):
    site = prepare(3).seed()
    for node in (2, 3):
        site.take_disk(node)
    remedy = site.remedy("lost_majority", "node_down")
    assert remedy in site.run("repair --accept-loss", code=1)
    follow(site, remedy, "stop all nodes")
    report = site.run_quoted(remedy, *site.take_disks())
    follow(site, report, "Start it with node id 1")
    # The advice to start a node of the old cluster would lead to two clusters, so `node_down` must be absent.
    follow(site, site.remedy("missing_replicas"), "start new nodes on empty data directories with --join")
    site.verify()
    assert sorted(site[1].metadata([TOPIC]).topics[0].partitions[0].replicas) == [1, 2, 3]


def start_on_an_empty_disk(site):
    """Returns the remedy, and the previous disk of node 3."""
    disk = site.take_disk(3)
    site[3].spawn()
    site[3].wait_for_log("for reads, but has no vote")
    return site.remedy("needs_readmission", "offline_partitions"), disk


@restarts_nodes
@pytest.mark.covers("needs_readmission")
def test_the_previous_disk_is_reattached(prepare):
    site = prepare(3).seed(single=[3])
    remedy, disk = start_on_an_empty_disk(site)
    follow(site, remedy, "reattach its previous disk", node=3, disk=disk)
    site.verify()


@restarts_nodes
@pytest.mark.covers("needs_readmission", "RepairAction::Readmit")
def test_an_empty_disk_is_readmitted(prepare):
    site = prepare(3).seed(pair=[3, 2], single=[3])
    remedy, _ = start_on_an_empty_disk(site)
    # A command with an outdated plan requests the step without accepting a loss.
    partitions = [{"topic": "single", "partitions": [0]}]
    response = site.request("ElectLeaders", 2, election_type=ELECT, topic_partitions=partitions, apply_repair=True)
    assert response["repairs"][0]["error_code"] == POLICY_VIOLATION
    plan = site.repair_with_loss(remedy, on=3)
    assert "not repaired yet: single/0, node 3;" in plan
    assert "done      node 3: Readmit" in site.transcript
    site.run("cluster describe --check", on=3)
    site.expect_loss(plan, "single", "from offset 0 on may be lost", kept=[])
    site.verify()


@restarts_nodes
@pytest.mark.covers("no_controller", "unclean_stop", "RepairAction::ResumeVotes")
@pytest.mark.parametrize("is_repaired", [False, True], ids=["start", "repair"])
def test_votes_resume_after_an_unclean_stop_of_all_nodes(prepare, is_repaired):
    site = prepare(3, durability="os").seed(single=[3])
    site.nodes.kill()
    for node in (1, 2):
        (site[node].data / "node/unclean-stop").touch()
        site[node].spawn()
    site[1].wait_for_log("if one cannot return, run `chronik-server repair`")
    problems = site.wait_for_problems("no_controller", "unclean_stop", "node_down")
    remedy = problems["unclean_stop"]["remedy"]
    assert problems["no_controller"]["remedy"] == remedy
    if is_repaired:
        plan = site.run_quoted(remedy, code=1)
        assert f"{TOPIC}/0: Let the replica on node 2 vote" in plan
        # Without a controller, the plan could not show the partition of node 3, so its loss was not accepted.
        error = site.run_quoted(plan.splitlines()[-1], code=1).splitlines()[-1]
        assert re.search("not repaired yet: [^;]*single/0;", error)
        site.produce(TOPIC, b"without node 3")
        follow(site, error, "bring back any missing node or disk")
    else:
        follow(site, remedy, "start the nodes that are down")
    site.verify()


@restarts_nodes
@pytest.mark.covers("no_controller", "disk_rollback", "RepairAction::ResumeVotes")
def test_two_restored_disks_continue_from_the_most_recent_log(prepare):
    site, copies = prepare(3).seed(), {}
    for node in (2, 3):
        site.stop(node)
        copies[node] = shutil.copytree(site[node].data, site.folder / f"copy{node}")
        site[node].start()
    site.nodes.wait_until_healthy(None)
    site.produce(TOPIC, b"after the copy")
    site.check_data()
    for node, copy in copies.items():
        site.take_disk(node)
        copy.rename(site[node].data)
    site.wait_for_problems("lost_majority", "node_down")
    for node in copies:
        site[node].spawn()
        site[node].wait_for_log("restored from an older copy")
    site.repair_without_controller(site.remedy("disk_rollback", "no_controller"))
    wait_for(lambda: any(site[node].log_lines("only super users have access") for node in copies), TIMEOUT)
    site.verify()


def corrupt_all_replicas(site, numbers):
    """Changes one record on each node, and waits until the nodes have found it."""
    for (node, server), number in zip(site.nodes.items(), numbers, strict=True):
        site.stop(node)
        corrupt_bytes(server.data, RECORDS[number])
        server.command.append("--set=chronik.scrub.interval.ms=1000")
    for server in site.nodes.values():
        server.spawn()
    for server in site.nodes.values():
        server.wait_for_log("corrupt")
        server.wait_for_log("is ready")


@restarts_nodes
def test_three_replicas_with_different_corruption_lose_nothing(prepare):
    site = prepare(3).seed()
    corrupt_all_replicas(site, (1, 4, 7))
    site.run("repair --accept-loss")
    site.verify()


@restarts_nodes
@pytest.mark.covers("corrupt_replicas", "RepairAction::Salvage", "RepairAction::StopCorrupt")
def test_replicas_with_the_same_early_corruption_keep_the_later_segments(prepare):
    site = prepare(3).seed()
    corrupt_all_replicas(site, (1, 1, 1))
    plan = site.repair_with_loss(site.remedy("corrupt_replicas"))
    assert f"{TOPIC}/0: Replace the corrupt replica" in plan
    site.expect_loss(plan, TOPIC, "Offsets 0 to 2 are lost", kept=RECORDS[3:])
    site.verify()


@restarts_nodes
@pytest.mark.covers("corrupt_replicas", "RepairAction::Salvage")
def test_replicas_with_the_same_late_corruption_keep_the_earlier_records(prepare):
    site = prepare(3).seed()
    corrupt_all_replicas(site, (10, 10, 10))
    # Replicas that have to apply the corrupt entry stop, so the partition may be offline too.
    problem = site.wait_for_problems("corrupt_replicas", among_others=True)["corrupt_replicas"]
    plan = site.repair_with_loss(problem["remedy"])
    site.expect_loss(plan, TOPIC, "from offset 10 on are lost", kept=RECORDS[:10])
    site.verify()


def make_segment_unopenable(site, node):
    """Restarts a node with a symbolic link loop in place of a segment. Returns a function that undoes this."""
    site.stop(node)
    (segment,) = (path for path in site[node].data.glob("*/*.log") if RECORDS[-1] in path.read_bytes())
    moved = segment.rename(site.folder / "segment")
    segment.symlink_to(segment)
    site[node].spawn()
    return lambda: moved.replace(segment)


@skip_on_windows("uses a symbolic link")
@pytest.mark.covers("stopped_replicas")
def test_a_replica_that_a_restart_can_bring_back_is_not_given_up(prepare):
    site = prepare(1).seed()
    undo = make_segment_unopenable(site, 1)
    remedy = site.remedy("stopped_replicas", "offline_partitions")
    plan = site.run("repair --accept-loss", code=1)
    assert f"blocked   {TOPIC}/0: A stopped replica may still have the records, so {remedy}" in plan
    follow(site, remedy, "fix the cause", fix=undo)
    follow(site, remedy, "restart node 1")
    site.verify()


@restarts_nodes
@skip_on_windows("uses a symbolic link")
@pytest.mark.covers("stopped_replicas")
def test_a_failed_disk_is_replaced(prepare):
    site = prepare(3).seed()
    make_segment_unopenable(site, 3)
    follow(site, site.remedy("stopped_replicas"), "start it on an empty one with --join", node=3)
    site.verify()


def seed_with_slow_disk(prepare, settings=None):
    """Returns a site, and the disk of its node 3, whose syncs can be delayed."""
    if not can_delay_disks():
        pytest.skip(NO_DISK_FAULTS)
    site = prepare(3, settings)
    disk = Disk(site[3], [SYNC])
    return site.seed(), disk


def stall_a_follower(prepare, settings=None):
    site, disk = seed_with_slow_disk(prepare, settings)
    disk.stall(SYNC)
    site.produce(TOPIC, b"waits for a sync on node 3")
    return site, disk


@slow("waits for a stall and for its end")
@pytest.mark.covers("stalled_disk")
def test_a_stalled_disk_recovers(prepare):
    site, disk = stall_a_follower(prepare)
    follow(site, site.remedy("stalled_disk"), "check the volume and the kernel log", fix=disk.recover)
    site.verify()


@slow("waits until a follower leaves the ISR")
@pytest.mark.covers("below_min_isr")
def test_a_partition_below_its_minimum_isr_accepts_writes_again(prepare):
    site, disk = stall_a_follower(prepare, {"replica.lag.time.max.ms": 2000})
    site.configure(TOPIC, {"min.insync.replicas": "3"})
    problem = site.wait_for_problems("below_min_isr", among_others=True)["below_min_isr"]
    assert site.try_produce(TOPIC, b"rejected") == NOT_ENOUGH_REPLICAS
    site.run_quoted(problem["remedy"], TOPIC=TOPIC, N="2")
    site.produce(TOPIC, b"with two replicas")
    follow(site, site.remedy("stalled_disk"), "check the volume and the kernel log", fix=disk.recover)
    site.verify()


@restarts_nodes
@pytest.mark.covers("setting_disagreement")
def test_nodes_that_disagree_on_a_setting_get_the_same_value(prepare):
    site = prepare(3)
    for node in (2, 3):
        site[node].command.append(f"--set=log.retention.hours={node}000")
    (problem,) = site.seed().wait_for_problems("setting_disagreement").values()
    assert "node 2 has log.retention.hours=2000" in problem["cause"]
    assert problem["cause"].endswith("; log.retention.hours=3000 applies")
    step = "give all nodes the same value, and restart the changed ones one at a time"
    follow(site, problem["remedy"], step, setting="log.retention.hours", value="3000")
    site.verify()


@pytest.mark.covers("level_held")
def test_a_level_that_one_node_holds_is_raised(prepare):
    site = prepare(3)
    unpack(DATA_DIR / "release-0.8" / "servers-stopped.tar.xz", site.folder)
    # The stored cluster has another ACL of the same user, which the comparison would not expect.
    site.may_lack_acl = True
    for node, server in site.nodes.items():
        server.command.append(HOLD_FLAG if node == 3 else NO_DELAY_FLAG)
    site.seed()
    for node in (1, 2):
        site[node].wait_for_log("this node allows the rise")
    problem = site.wait_for_problems("level_held")["level_held"]
    assert problem["cause"] == f"node 3 holds the cluster at level {OLDEST_LEVEL} with {RISE_DELAY}=-1"
    site.run("cluster describe --check", code=1)
    assert {cluster_level(server.address) for server in site.nodes.values()} == {OLDEST_LEVEL}
    assert f"The cluster is at level {LATEST_LEVEL}." in site.run_quoted(problem["remedy"])
    site.verify()


@pytest.mark.extended(reason="needs LD_PRELOAD")
@pytest.mark.covers("clock_deviation")
def test_a_deviating_clock_is_synchronized(prepare, machine_faults):
    site = prepare(3)
    ahead = site.folder / "clock-ahead"
    site[3].environment |= {"LD_PRELOAD": machine_faults, "CLOCK_AHEAD_FILE": str(ahead)}
    site.seed()
    ahead.touch()
    follow(site, site.remedy("clock_deviation"), "synchronize the clock of its machine", fix=ahead.unlink)
    site.verify()


@contextmanager
def firewall(port, target_port):
    """Forwards a port. While the yielded event is set, it closes new connections, but keeps the established ones."""
    is_blocking = Event()

    class Forward(socketserver.BaseRequestHandler):
        def handle(self):
            if is_blocking.is_set():
                return
            with suppress(OSError), socket.create_connection((HOST, target_port)) as target:
                peers = {self.request: target, target: self.request}
                while chunk := (source := select.select(list(peers), [], [])[0][0]).recv(1 << 16):
                    peers[source].sendall(chunk)

    class Listener(socketserver.ThreadingTCPServer):
        # A free port can still have connections of an earlier process in TIME_WAIT.
        allow_reuse_address = True

    with Listener((HOST, port), Forward) as server:
        Thread(target=server.serve_forever).start()
        try:
            yield is_blocking
        finally:
            server.shutdown()


@restarts_nodes
@pytest.mark.covers("node_unreachable")
def test_a_firewall_that_blocks_only_the_command_is_opened(prepare):
    site, (port,) = prepare(3), free_ports(1)
    with (site.folder / "node3.toml").open("a") as settings:
        settings.write(to_toml({"bind": {"raft": f"{HOST}:{port}"}}))
    # The firewall waits for the end of its connections, so the nodes must stop first.
    with firewall(site[3].ports["raft"], port) as is_blocking, closing(site.nodes):
        site.seed()
        is_blocking.set()
        follow(site, site.remedy("node_unreachable"), "check its address and the network", fix=is_blocking.clear)
        site.verify()


@restarts_nodes
@pytest.mark.covers("not_serving")
def test_the_log_of_a_node_that_is_not_serving_has_the_remedy(prepare):
    site, disk = seed_with_slow_disk(prepare)
    site.stop(3)
    site.create_topic("missed", [1, 2])
    # The delay keeps the node from catching up between its start and the stall.
    disk.delay(SYNC, 1.0)
    site[3].spawn()
    site[3].wait_for_log("is listening")
    disk.stall(SYNC)
    remedy = site.wait_for_problems("not_serving", among_others=True)["not_serving"]["remedy"]
    line = follow(site, remedy, "see the node's log", node=3, text="the disk has stalled")
    follow(site, line, "check the volume and the kernel log", fix=disk.recover)
    site.verify()


@restarts_nodes
def test_the_log_of_a_running_node_that_its_peers_reject_has_the_remedy(prepare):
    site = prepare(3).seed()
    site.stop(3)
    site[3].environment["CHRONIK_RAFT_SECRET"] = "a mistyped secret of the cluster"
    site[3].spawn()
    site[3].wait_for_log("is listening")
    # The node is running, so neither a start nor its removal is the remedy.
    remedy = site.remedy("node_down")
    line = follow(site, remedy, "see the node's log", node=3, text="handshake failed")
    follow(site, line, "set chronik.raft.secret to the same value on all nodes", node=3)
    site.verify()


@pytest.mark.covers("unusable_certificate")
def test_a_renewed_certificate_that_cannot_be_loaded_is_corrected(prepare, tmp_path):
    store, (port,) = CertificateAuthority(tmp_path / "ca").issue("node"), free_ports(1)
    valid, site = store.read_bytes(), prepare(1, {"ssl.keystore.location": store})
    file = site.folder / "node1.toml"
    file.write_text(re.sub(r".*kafka_port.*\n", "", file.read_text("utf-8")), "utf-8")
    site[1].command.append(f"--set=listeners=PLAINTEXT://{site[1].address},SSL://{HOST}:{port}")
    site.seed()
    store.write_bytes(valid[: len(valid) // 2])
    follow(site, site.remedy("unusable_certificate"), "correct the files", fix=lambda: store.write_bytes(valid))
    site.verify()


@pytest.mark.covers("no_backup_endpoint")
def test_a_node_without_its_backup_endpoint_is_restarted(prepare):
    site = prepare(1).seed()
    site.stop()
    (obstacle := site[1].data / "backup.endpoint").unlink(missing_ok=True)
    obstacle.mkdir()
    site[1].start()
    remedy = site.remedy("no_backup_endpoint")
    follow(site, remedy, "fix the cause", fix=obstacle.rmdir)
    follow(site, remedy, "restart the node", node=1)
    site.run("backup", site.folder / "backup")
    site.verify()
