"""The server's log: the rate of the lines that clients cause, and an output that nothing reads."""

import re
import socket
import subprocess
from contextlib import suppress

from chronik.testing import Connection, wait_for
from tests.support.listeners import HOST
from tests.support.platforms import needs_signals
from tests.support.ports import free_ports, is_listening
from tests.support.servers import single_server
from tests.support.tiers import slow
from tests.support.web import WebClient

TIMEOUT = 60


def test_lines_beyond_the_rate_limit_are_counted_and_the_last_lines_are_written(tmp_path):
    with single_server(tmp_path / "data", "--shards=1") as server:
        for _ in range(300):
            with socket.create_connection((HOST, server.port), TIMEOUT) as probe, suppress(ConnectionError):
                probe.sendall(b"GET / HTTP/1.1\r\n\r\n")
                probe.recv(1)
        assert server.terminate() == 0
    suppressed = sum(map(int, re.findall(r"(\d+) similar lines were not logged: connection closed", server.log())))
    assert suppressed > 0
    assert suppressed + len(server.log_lines("peer speaks http")) == 300
    assert server.log_lines("has stopped")


@needs_signals
@slow("fills the queue of log lines")
def test_a_server_with_a_blocked_output_serves_clients_and_exits(tmp_path):
    [http] = free_ports(1)
    server = single_server(tmp_path / "data", f"--http={http}", "--log=debug", "--durability=os")
    web = WebClient(f"http://{HOST}:{http}")
    partitions = [{"partition": index, "partition_max_bytes": 1} for index in range(50)]

    def fetch_and_count_drops():
        for _ in range(50):
            connection.ask("Fetch", 4, replica_id=-1, topics=[{"topic": "orders", "partitions": partitions}])
        return web.scrape().sum("chronik_limit_reached_total", limit="log_lines")

    with subprocess.Popen(
        server.command, env=server.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as process:
        try:
            wait_for(lambda: is_listening(http) and web.status("/readyz") == 200, TIMEOUT)
            with Connection(server.address) as connection:
                connection.create_topic("orders", partitions=len(partitions))
                wait_for(fetch_and_count_drops, TIMEOUT)
                assert connection.produce("orders", [b"served"]).error_code == 0
            process.terminate()
            assert process.wait(TIMEOUT) == 0
        finally:
            process.kill()
