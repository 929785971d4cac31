"""Servers that join or are restored without the cluster's configuration."""

import contextlib

import pytest

from tests.support import cli
from tests.support.backups import TIMEOUT, command
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import PEER_SECRET, UNRESTRICTED_ACLS, single_server

pytestmark = pytest.mark.extended(reason="starts several server processes")


def test_a_restored_node_deletes_by_the_retention_of_the_backup_and_logs_it(tmp_path):
    with single_server(tmp_path / "old", settings={"log.retention.ms": 1}) as old:
        cli.run(old.address, "topics create orders")
        cli.run(old.address, "produce orders", input=b"first\nsecond\n")
        command(old.data, "backup", tmp_path / "backup")
    command(tmp_path / "new", "restore", tmp_path / "backup")
    with single_server(tmp_path / "new", settings={"log.retention.check.interval.ms": 100}) as new:
        new.wait_for_log(
            "deleting offsets 0 to 1 because of retention.ms=1 (from the startup setting log.retention.ms)"
        )


def test_a_node_without_the_authorizer_does_not_join(tmp_path):
    raft = [f"{HOST}:{port}" for port in free_ports(2)]
    authorizer = UNRESTRICTED_ACLS | PEER_SECRET
    first = single_server(tmp_path / "first", "--node-id=1", f"--raft-addr={raft[0]}", settings=authorizer)
    joining = (tmp_path / "second", "--node-id=2", f"--raft-addr={raft[1]}", f"--join={raft[0]}")
    with first, contextlib.closing(single_server(*joining, settings=PEER_SECRET)) as second:
        second.spawn()
        assert second.process.wait(TIMEOUT) == 1
        assert "does not set authorizer.class.name, super.users. Start" in second.log().splitlines()[-1]
        with single_server(*joining, settings=authorizer):
            assert len(first.metadata().brokers) == 2
