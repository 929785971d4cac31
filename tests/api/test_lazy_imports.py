"""Imports take most of the time of a first start, so each entry point loads only the modules that it needs."""

import subprocess
import sys

import pytest

START = "import chronik; cluster = chronik.Cluster(3, topics=['orders']).start()"
OPTIONAL = {"asyncio", "hashlib", "ssl", "tempfile", "chronik.testing"}
ON_FIRST_USE = {"http", "chronik._schemas.registry", "chronik._cluster.supervisor", "chronik._cluster.group_waits"}
ON_FIRST_USE |= {"chronik._kafka.connection.basic", "chronik._kafka.connection.groups"}


@pytest.mark.parametrize(
    ("code", "unneeded"),
    [
        pytest.param(
            f"{START}; cluster.leader('orders').kill(); cluster.stop()",
            ON_FIRST_USE,
            id="start",
        ),
        pytest.param(
            f"{START}; cluster.produce('orders', 1); assert cluster.records('orders'); cluster.stop()",
            ON_FIRST_USE,
            id="records",
        ),
        pytest.param(
            "from chronik.cli import main; assert main(['completion', 'bash']) == 0",
            {"logging", "chronik.cluster", "chronik._cluster.runtime"},
            id="chronik",
        ),
        pytest.param(
            "from chronik.cli import server; sys.argv[1:] = ['--version']; assert server() == 0",
            {"dataclasses", "json", "socket", "chronik._cli", "chronik._kafka"},
            id="chronik-server",
        ),
    ],
)
def test_unneeded_modules_are_not_imported(code, unneeded):
    # A `.pth` file of another package may have imported modules already.
    script = f"import sys; before = set(sys.modules); {code}; print(); print(*set(sys.modules) - before)"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    loaded = set(done.stdout.splitlines()[-1].split())
    assert "chronik._chronik" in loaded
    assert loaded & (OPTIONAL | unneeded) == set()


@pytest.mark.parametrize(
    "code",
    [
        "assert set(chronik.__all__) <= set(dir(chronik)); assert 'chronik._chronik' not in sys.modules",
        "chronik.testing.Connection, chronik.testcontainers.KafkaContainer, chronik.aio.AsyncNode, chronik.errors",
        "from chronik import *; assert Cluster is chronik.cluster.Cluster and __version__ == chronik.__version__",
        "from unittest import mock; patch = mock.patch('chronik.Node', spec=True); assert patch.start().kill; "
        "patch.stop(); assert chronik.Node is chronik.node.Node",
    ],
    ids=["dir", "submodules", "star", "mock"],
)
def test_exports_work_before_their_modules_are_imported(code):
    subprocess.run([sys.executable, "-c", f"import chronik, sys; {code}"], check=True)


def test_record_calls_import_nothing():
    # An import would fail without a free descriptor, and hang in a child that was forked during it.
    calls = "cluster.produce('orders', 1); cluster.wait_for_records('orders', 1); cluster.client_config()"
    script = f"import sys; {START}; before = set(sys.modules); {calls}; print(*set(sys.modules) - before)"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert done.stdout.split() == []
