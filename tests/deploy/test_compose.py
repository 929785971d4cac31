"""The Compose file, run by Docker Compose as docs/operating/deploy.md describes."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.polling import poll_slowly
from tests.tools.deploy.docker import Container, docker, enable_compose
from tests.tools.deploy.packages import INSTALL_SECONDS
from tests.tools.deploy.sandbox import COMMAND_SECONDS
from tests.tools.deploy.usage import WAIT_SECONDS, Orders, logged_setting, manual_scripts

pytestmark = pytest.mark.timeout(2 * INSTALL_SECONDS)

CREATE_SECRET, UP = manual_scripts("Compose")[0].splitlines()
COMPOSE = UP.partition(" up ")[0]
PORTS = {1: 9092, 2: 9093, 3: 9094}


@pytest.fixture(scope="module")
def engine():
    with docker() as host:
        enable_compose(host)
        yield host


@pytest.fixture
def host(engine):
    engine.run(CREATE_SECRET)
    yield engine
    print(engine.run(f"{COMPOSE} logs", check=False))  # noqa: T201
    engine.run(f"{CREATE_SECRET}; {COMPOSE} down --volumes")


def node(host, id):
    return Container(host, f"chronik-node{id}-1")


def up(host, command=UP):
    """Runs the health checks for which the command waits, because Podman needs systemd to schedule them."""
    with ThreadPoolExecutor(1) as pool:
        started = pool.submit(host.run, command)

        def has_finished():
            for name in host.run("podman ps --quiet --filter health=starting --filter health=unhealthy").split():
                Container(host, name).check_health()
            return started.done()

        poll_slowly(has_finished, COMMAND_SECONDS, command)
        started.result()


def test_the_nodes_keep_their_records_through_a_crash_and_an_upgrade(host):
    up(host)
    orders = Orders(host, nodes=3)
    assert orders.brokers() == {id: f"127.0.0.1:{port}" for id, port in PORTS.items()}
    assert [logged_setting(node(host, id).log(), "memory_limit") for id in PORTS] == ["1024MiB"] * 3
    orders.produce()

    crashed = node(host, 2)
    host.run(f"kill -KILL {crashed.inspect()['State']['Pid']}")
    poll_slowly(lambda: crashed.log().count("node 2 is ready") == 2, WAIT_SECONDS, "the restart of node 2")
    crashed.wait_until_healthy()
    orders.produce()

    host.run(f"{COMPOSE} stop")
    assert [node(host, id).wait_for_exit_code() for id in PORTS] == [0] * 3
    old = {node(host, id).inspect()["Id"] for id in PORTS}
    host.run("echo '# The next release' >> packaging/node.toml")
    up(host)
    assert old.isdisjoint(node(host, id).inspect()["Id"] for id in PORTS)
    orders.produce()
    orders.check()


def test_the_nodes_serve_the_host_address_and_are_unhealthy_without_a_majority(host):
    address = "192.0.2.10"
    host.run(f"ip address add {address} dev lo; echo HOST_ADDRESS={address} >> packaging/.env")
    up(host)
    orders = Orders(host, f"{address}:9092", nodes=3)
    assert orders.brokers() == {id: f"{address}:{port}" for id, port in PORTS.items()}
    orders.produce()
    orders.check()
    # A container outside the Compose network reaches the published port.
    assert host.run(f"docker run --rm chronik health --node-id 2 --bind {address}:9093") == "node 2 is ready"

    host.run(f"{COMPOSE} stop node2 node3")
    alone = node(host, 1)
    poll_slowly(lambda: not alone.check_health(), WAIT_SECONDS, "the health check of node 1 to fail")
    assert "a majority" in alone.inspect()["State"]["Health"]["Log"][-1]["Output"]


def test_compose_starts_no_node_without_a_secret(host):
    host.run("rm packaging/.env")
    assert "set it in packaging/.env" in host.run(UP, check=False)
    assert host.run("podman ps --all --quiet") == ""
