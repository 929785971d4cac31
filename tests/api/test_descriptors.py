"""Behaviour under a low limit on open files, such as the default of 256 on macOS.

chronik raises the soft limit at startup. If the hard limit is low too, idle partitions close their files.
"""

import json
import subprocess
import sys

import pytest
from kafka import KafkaAdminClient, KafkaProducer
from kafka.admin import NewTopic

from tests.support.servers import SERVER, single_server
from tests.support.tiers import slow

resource = pytest.importorskip("resource", reason="needs Unix: Windows has no limit on open files")

LOW_LIMIT = 256
_, HARD_LIMIT = resource.getrlimit(resource.RLIMIT_NOFILE)

pytestmark = pytest.mark.skipif(
    0 <= HARD_LIMIT < 2048, reason=f"this system allows no more than {HARD_LIMIT} open files"
)

MANY_CLIENTS = """
import json, resource, socket, chronik
with chronik.Cluster(3) as cluster:
    host, port = cluster.nodes[0].bootstrap_servers.split(":")
    clients = [socket.create_connection((host, int(port))) for _ in range(300)]
    cluster.wait_for(lambda: cluster.nodes[0].stats()["connections_open"] == 300)
    print(json.dumps(resource.getrlimit(resource.RLIMIT_NOFILE)))
"""


def with_low_file_limit(*command: object, limit: str = "-S") -> list[str]:
    return ["sh", "-c", f'ulimit {limit} -n {LOW_LIMIT} && exec "$@"', "sh", *map(str, command)]


def test_embedded_cluster_raises_the_soft_limit_to_the_select_maximum():
    command = with_low_file_limit(sys.executable, "-c", MANY_CLIENTS)
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == [1024, HARD_LIMIT]


@pytest.mark.skipif(sys.platform != "linux", reason="reads the limit of another process from /proc")
def test_server_raises_the_soft_limit_to_the_hard_limit(tmp_path):
    with single_server(tmp_path / "data", program=with_low_file_limit(SERVER)) as server:
        assert open_files_limit(server.process.pid) in {HARD_LIMIT, -1}


@slow("creates hundreds of partitions on disk")
def test_server_can_host_more_partitions_than_it_has_file_descriptors(tmp_path):
    partitions = 2 * LOW_LIMIT
    with single_server(tmp_path / "data", program=with_low_file_limit(SERVER, limit="-HS")) as server:
        with KafkaAdminClient(bootstrap_servers=server.address) as admin:
            admin.create_topics([NewTopic("many", partitions, 1)])
        with KafkaProducer(bootstrap_servers=server.address) as producer:
            for value in (b"one", b"two"):
                sent = [producer.send("many", value, partition=number) for number in range(partitions)]
                assert {future.get(30).partition for future in sent} == set(range(partitions))


def open_files_limit(pid: int) -> int:
    with open(f"/proc/{pid}/limits") as limits:
        line = next(line for line in limits if line.startswith("Max open files"))
    soft = line.split()[3]
    return -1 if soft == "unlimited" else int(soft)
