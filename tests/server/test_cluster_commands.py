"""``chronik-server cluster`` reaches a cluster through its Raft listeners, and a single node as a Kafka client.

The commands themselves are shared with ``chronik cluster``, and tested in ``tests/cli``.
"""

import contextlib
import json
import subprocess

from chronik.testing import wait_for
from tests.support import cli
from tests.support.servers import ENVIRONMENT, server_cluster, set_flags, single_server
from tests.support.tiers import slow

SECRET = "a secret of the nodes"
PASSWORD = "tiger-lily"
CREDENTIALS = (
    f"-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=admin -X sasl.password={PASSWORD}"
)


def run(server, line, *extra, code=0):
    """Runs a `cluster` command with the settings of a server."""
    command = [*server.command, "cluster", *line.split(), *extra]
    done = subprocess.run(
        command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True, timeout=90, check=False
    )
    assert done.returncode == code, done.stderr
    return cli.CommandResult(done.stdout, done.stderr.decode())


def test_a_single_node_is_described_and_configured(tmp_path):
    with single_server(tmp_path / "data") as server:
        cli.run(server.address, "topics create orders --partitions 2")
        assert run(server, "describe").lines[1] == "1 topic, 2 partitions: all in sync"
        assert run(server, "rebalance --dry-run").lines == cli.run(server.address, "cluster rebalance --dry-run").lines
        assert run(server, "configs set message.max.bytes=4096 log.retention.ms=5000").lines == [
            "set message.max.bytes, log.retention.ms for all brokers"
        ]
        unset = run(server, "configs unset message.max.bytes log.retention")
        assert unset.errors == "warning: log.retention is not set for all brokers\n"
        assert "unrecognized subcommand 'delete'" in run(server, "configs delete log.retention.ms", code=2).errors
        assert run(server, "configs").lines == ["NAME VALUE", "log.retention.ms 5000"]
        run(server, "configs set --topic orders retention.ms=7")
        (row,) = json.loads(run(server, "configs --topic orders --json").output)
        assert row == {"name": "retention.ms", "value": "7", "sensitive": False}
        assert PASSWORD not in run(server, "configs set a=b", PASSWORD, code=2).errors
        assert "topic 'absent' does not exist" in run(server, "configs --topic absent", code=1).errors
    assert "cannot reach node 1" in run(server, "describe", code=1).errors


@slow("runs three servers and ten commands")
def test_the_peer_secret_suffices_where_clients_need_sasl_and_acls(tmp_path):
    servers = server_cluster(tmp_path)
    for server in servers.values():
        settings = {
            "listeners": f"SASL_PLAINTEXT://{server.address}",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.sasl_plaintext.plain.sasl.jaas.config": (
                f'org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="{PASSWORD}";'
            ),
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:admin",
        }
        server.command += set_flags(settings)
        server.environment["CHRONIK_RAFT_SECRET"] = SECRET
    first, secret = servers[1], f"--set=chronik.raft.secret={SECRET}"

    def describe(server=first):
        return json.loads(run(server, "describe --json", secret).output)

    with contextlib.closing(servers):
        for server in servers.values():
            server.spawn()
        for server in servers.values():
            server.wait_for_log("is ready")
        for wrong in ([], [secret + "!"]):
            assert "cannot reach the cluster" in run(first, "describe", *wrong, code=1).errors
        cli.run(first.address, f"topics create pairs --partitions 3 --replication-factor 2 {CREDENTIALS}")
        run(first, "configs set --topic pairs min.insync.replicas=2", secret)
        assert "pass --yes" in run(first, "rebalance --topic pairs --replication-factor 3", secret, code=2).errors
        lines = run(first, "rebalance --topic pairs --replication-factor 3 --yes", secret).lines
        assert lines[-1] == "the replication factor of pairs is 3"
        lowering = run(first, "rebalance --topic pairs --replication-factor 2 --dry-run", secret)
        assert lowering.lines[-1].endswith(", 3 replicas to delete")
        assert "factor 2 tolerates no failure" in lowering.errors
        run(first, "elect", secret)
        assert [node["address"] for node in describe()["nodes"]] == list(servers.addresses.values())

        first.terminate()
        wait_for(lambda: [node["state"] for node in describe()["nodes"]] == ["down", "up", "up"], first.timeout)
        for partition in range(3):
            cli.run(servers[2].address, f"produce pairs --partition {partition} {CREDENTIALS}", input=b"kept\n")

        servers[2].kill()
        wait_for(lambda: describe(servers[3])["topics"] is None, first.timeout)
