"""The systemd unit, installed on a booted Debian as docs/operating/deploy.md describes."""

import shlex

import pytest

from tests.support.polling import poll_slowly
from tests.tools.deploy.packages import INSTALL_SECONDS
from tests.tools.deploy.systemd import debian_machine
from tests.tools.deploy.usage import WAIT_SECONDS, Orders, logged_setting, manual_scripts

pytestmark = pytest.mark.timeout(2 * INSTALL_SECONDS)

INSTALL, LIMIT_MEMORY = manual_scripts("systemd")


class Service:
    def __init__(self, machine):
        self.machine = machine

    def control(self, verb, check=True):
        return self.machine.run(f"systemctl {verb} chronik-server", check=check)

    def has(self, **expected):
        shown = self.control(f"show --property {','.join(expected)}").splitlines()
        return sorted(shown) == sorted(f"{name}={value}" for name, value in expected.items())

    def wait_until(self, **expected):
        poll_slowly(lambda: self.has(**expected), WAIT_SECONDS, f"the unit to have {expected}")

    def wait_until_ready(self, restarts=0):
        """`restarts` counts only the automatic restarts since the last command that started the service."""
        self.wait_until(ActiveState="active", StatusText="ready", NRestarts=restarts)

    def configure(self, variable):
        self.machine.run(f"mkdir --parents /etc/chronik; echo {shlex.quote(variable)} > /etc/chronik/environment")

    def log(self):
        return self.machine.run("journalctl --sync; journalctl --unit chronik-server --output cat")


@pytest.fixture
def machine():
    with debian_machine() as machine:
        yield machine
        print(Service(machine).log())  # noqa: T201


@pytest.fixture
def service(machine):
    machine.run(INSTALL)
    service = Service(machine)
    service.wait_until_ready()
    return service


def test_the_service_keeps_its_records_when_it_is_stopped_and_upgraded(machine, service):
    orders = Orders(machine)
    orders.produce()
    assert orders.brokers() == {1: "127.0.0.1:9092"}
    assert machine.run("stat --format '%U %a' /var/lib/chronik") == "chronik 700"
    assert logged_setting(service.log(), "data_dir") == "/var/lib/chronik"
    assert service.control("is-enabled") == "enabled"

    service.control("stop")
    assert service.has(ActiveState="inactive", Result="success", StatusText="stopping")
    assert "node 1 has stopped" in service.log()
    machine.run(INSTALL.splitlines()[0])
    service.control("start")
    service.wait_until_ready()
    orders.produce()
    orders.check()


def test_systemd_restarts_a_crashed_node_with_its_records(machine, service):
    orders = Orders(machine)
    orders.produce()
    service.control("kill --signal KILL")
    service.wait_until_ready(restarts=1)
    orders.produce()
    orders.check()


def test_systemd_does_not_restart_a_node_with_an_invalid_configuration(service):
    service.configure("CHRONIK_DURABILITY=sometimes")
    assert "failed" in service.control("restart", check=False)
    # A unit that systemd is going to restart is "activating" instead.
    assert service.has(ActiveState="failed", ExecMainStatus=2, NRestarts=0)
    assert "CHRONIK_DURABILITY" in service.log()

    service.configure("CHRONIK_DURABILITY=os")
    service.control("start")
    service.wait_until_ready()
    assert logged_setting(service.log(), "durability") == "os"


def test_a_node_of_a_cluster_is_started_when_it_listens_and_ready_when_its_peers_run(machine):
    service = Service(machine)
    service.configure("CHRONIK_CLUSTER_CONFIG=/etc/chronik/node.toml")
    machine.run("install --mode 644 examples/node1.toml /etc/chronik/node.toml")
    machine.run(INSTALL)
    assert service.has(ActiveState="active", StatusText="listening, not ready yet")

    for node in (2, 3):
        machine.run(f"systemd-run chronik-server --config /root/examples/node{node}.toml --data-dir /srv/{node}")
    service.wait_until_ready()
    orders = Orders(machine, nodes=3)
    orders.produce()
    orders.check()


def test_systemd_does_not_limit_how_long_a_node_takes_to_start(machine, service):
    """A node reads its logs before it listens. Here it waits for its configuration instead."""
    machine.run("echo DefaultTimeoutStartSec=1 >> /etc/systemd/system.conf; systemctl daemon-reload")
    service.configure("CHRONIK_CLUSTER_CONFIG=/etc/chronik/node.toml")
    machine.run("mkfifo --mode 644 /etc/chronik/node.toml")
    service.control("stop")
    service.control("start --no-block")
    service.wait_until(SubState="start")

    # This service starts later, and never reports that it has started.
    assert "timeout was exceeded" in machine.run("systemd-run --service-type notify sleep infinity", check=False)
    assert service.has(SubState="start", NRestarts=0)
    machine.run("echo > /etc/chronik/node.toml")
    service.wait_until_ready()


def test_another_data_directory_needs_a_drop_in(machine, service):
    machine.run("install --directory --owner chronik /srv/chronik")
    service.configure("CHRONIK_DATA_DIR=/srv/chronik")
    assert "failed" in service.control("restart", check=False)
    assert "Read-only file system" in service.log()

    drop_in = "/etc/systemd/system/chronik-server.service.d/override.conf"
    machine.run(f"printf '[Service]\\nReadWritePaths=/srv/chronik\\n' | install -D --mode 644 /dev/stdin {drop_in}")
    machine.run("systemctl daemon-reload")
    service.control("restart")
    service.wait_until(StatusText="ready")
    assert logged_setting(service.log(), "data_dir") == "/srv/chronik"


def test_the_node_reads_memory_max_and_serves_more_data_than_that(machine, service):
    machine.run(LIMIT_MEMORY.replace("=1G", "=128M"))
    service.wait_until_ready()
    assert logged_setting(service.log(), "memory_limit") == "128MiB"
    orders = Orders(machine)
    orders.produce_megabytes(192)
    orders.check()
    assert service.has(ActiveState="active", NRestarts=0)
