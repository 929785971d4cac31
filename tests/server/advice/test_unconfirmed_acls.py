"""Recovered metadata may lack revocations, so only super users have access until the operator confirms the ACLs."""

import re
import shutil
import subprocess

import pytest

from chronik.testing import Connection, wait_for
from tests.support.advice import METADATA_DIRECTORY, TIMEOUT, TOPIC, corrupt_bytes, quoted_command
from tests.support.backups import command
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.remedies import follow, join_with_empty_disk, start_restored
from tests.support.servers import set_flags, single_server
from tests.tools.parity.sasl import SHA_256
from tests.tools.parity.secured import credential

REMEDY = "only super users have access"
TOPIC_AUTHORIZATION_FAILED = 29
PLAIN_USERS = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";'


def listeners(sasl_port, plaintext_port):
    return {
        "listeners": f"PLAINTEXT://{HOST}:{plaintext_port},SASL_PLAINTEXT://{HOST}:{sasl_port}",
        "sasl.enabled.mechanisms": f"PLAIN,{SHA_256}",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": PLAIN_USERS,
    }


def read_as(user, port):
    """Returns the error code of a user's request for the end of the topic."""
    with Connection(f"{HOST}:{port}", timeout=TIMEOUT) as connection:
        assert connection.ask("SaslHandshake", 1, mechanism="PLAIN")["error_code"] == 0
        assert connection.ask("SaslAuthenticate", 1, auth_bytes=f"\0{user}\0secret".encode())["error_code"] == 0
        return connection.list_offsets(TOPIC, -1).error_code


def prepare_secured(prepare, settings):
    """Returns a seeded site of one node, whose operator is unauthenticated, and the port of its SASL listener."""
    site = prepare(1, settings)
    (port,) = free_ports(1)
    file = site.folder / "node1.toml"
    file.write_text(re.sub(r".*kafka_port.*\n", "", file.read_text("utf-8")), "utf-8")
    site[1].command += set_flags(listeners(port, site[1].ports["kafka"]))
    site.seed()
    replicas = [path.parent for path in site[1].data.glob("*/state") if path.parent.name != METADATA_DIRECTORY]
    wait_for(lambda: all((path / "topic").exists() for path in replicas), TIMEOUT, "the files `topic`")
    return site, port


def rebuild(site):
    site.stop()
    shutil.rmtree(site[1].data / METADATA_DIRECTORY)
    site.may_lack_acl = True
    plan = site.run("repair --accept-loss")
    follow(site, plan, "Start the node", node=1)
    return plan


def restore_disk(site):
    site.stop()
    start_restored(site, report := site.run("restore", *site.take_disks()))
    return report


def restore_backup(site):
    site.stop()
    site.run("backup", backup := site.folder / "backup")
    site.take_disks()
    start_restored(site, report := site.run("restore", backup))
    return report


def remedy_in(text):
    return next(line for line in text.splitlines() if REMEDY in line)


@pytest.mark.parametrize("recover", [rebuild, restore_disk, restore_backup])
def test_only_super_users_have_access_until_the_acls_are_confirmed(prepare, recover):
    site, port = prepare_secured(prepare, {"super.users": "User:ANONYMOUS", "allow.everyone.if.no.acl.found": "true"})
    assert read_as("alice", port) == 0
    remedy = remedy_in(recover(site))
    site.check_data()
    assert read_as("alice", port) == TOPIC_AUTHORIZATION_FAILED
    site[1].wait_for_log("authorization denied")
    logged = remedy_in(site[1].log_lines("authorization denied")[-1])
    assert remedy[remedy.index(REMEDY) :].rstrip(".") in logged
    site.stop()
    site[1].start()
    assert read_as("alice", port) == TOPIC_AUTHORIZATION_FAILED
    site.run_quoted(logged)
    wait_for(lambda: read_as("alice", port) == 0, TIMEOUT)
    site.verify()


def test_a_restored_user_has_no_access_even_without_an_authorizer(tmp_path):
    sasl_port, plaintext_port = free_ports(2)
    settings = listeners(sasl_port, plaintext_port)
    with single_server(tmp_path / "old", settings=settings) as old, Connection(old.address) as operator:
        operator.create_topic(TOPIC)
        operator.ask("AlterUserScramCredentials", 0, upsertions=[credential("bob", "secret", SHA_256)])
        old.terminate()
    remedy = remedy_in(command(tmp_path / "new", "restore", tmp_path / "old"))
    with single_server(tmp_path / "new", settings=settings) as new, Connection(new.address) as operator:
        wait_for(lambda: operator.list_offsets(TOPIC, -1).error_code == 0, TIMEOUT)
        assert read_as("bob", sasl_port) == TOPIC_AUTHORIZATION_FAILED
        subprocess.run([*new.command, *quoted_command(remedy).split()], check=True, timeout=TIMEOUT)
        assert read_as("bob", sasl_port) == 0


def test_a_cluster_without_security_has_nothing_to_confirm(tmp_path):
    with single_server(tmp_path / "old") as old, Connection(old.address) as operator:
        operator.create_topic(TOPIC)
        old.terminate()
    assert REMEDY not in command(tmp_path / "new", "restore", tmp_path / "old")


def test_the_metadata_log_of_a_secured_cluster_is_restored_instead_of_salvaged(prepare):
    site = prepare(1)
    site[1].command.append(f"--raft-addr={HOST}:{site[1].ports['raft']}")
    site.seed()
    site.add_node(2)
    join_with_empty_disk(site, 2)
    site.stop()
    corrupt_bytes(site[1].data / METADATA_DIRECTORY, b"User:alice", "*.log")
    plan = site.run("repair --accept-loss", code=1)
    assert "Salvage" not in plan
    assert "`chronik-server restore`" in plan
    (site[1].data / "node/accept-data-loss").touch()
    site.failed_start(1)
    site.may_lack_acl = True
    assert REMEDY in site.run("restore --accept-loss", *site.take_disks())
