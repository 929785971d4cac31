"""chronik in a process that gevent or eventlet has monkey-patched."""

import pytest

pytestmark = [
    pytest.mark.extended(reason="installs the libraries under test from PyPI"),
    pytest.mark.timeout(900),  # the first test may install them
]

PATCHES = {
    "gevent": "import gevent.monkey; gevent.monkey.patch_all()\n",
    "eventlet": "import eventlet; eventlet.monkey_patch()\n",
}
IMPORT = "import chronik, chronik.testing\nfrom chronik import Cluster\n"

# After the patch, the application's thread is a greenlet, which runs only while the test's greenlet yields.
SCENARIO = """
import logging, threading
from kafka import KafkaConsumer

def bill(address, stop):
    consumer = KafkaConsumer("orders", bootstrap_servers=address, group_id="billing", auto_offset_reset="earliest")
    consumer.topics()  # kafka-python can lose its assignment if it joins the group before it has metadata
    while not stop.is_set():
        for records in consumer.poll(50).values():
            for record in records:
                yield record.value
            consumer.commit()
    consumer.close()

def scenario(cluster):
    cluster.create_topic("orders")
    cluster.create_topic("bills")
    stop, waiting = threading.Event(), threading.Event()

    def application():
        for order in bill(cluster.bootstrap_servers, stop):
            waiting.wait()
            cluster.produce("bills", order)

    thread = threading.Thread(target=application, daemon=True)
    thread.start()
    cluster.wait_for_members("billing", timeout=3600)
    cluster.produce("orders", "first")
    waiting.set()  # does not yield, so the bill is written only if the next call does
    assert cluster.wait_for_records("bills", timeout=3600)[0].text == "first"
    cluster.wait_for_group("billing", timeout=3600)
    cluster.leader("orders").kill()
    cluster.produce("orders", "second")
    cluster.wait_for_records("bills", where=lambda bill: bill.text == "second", timeout=3600)
    stop.set()
    cluster.wait_for(lambda: not thread.is_alive(), 3600)

class Lines(logging.Handler):
    def emit(self, record):
        lines.append(record.name)

lines = []
logging.getLogger("chronik").setLevel("INFO")
logging.getLogger("chronik").addHandler(Lines())
"""
RUN = """
with Cluster(3) as cluster:
    scenario(cluster)
    cluster.wait_for(lambda: "chronik.node.1" in lines, 3600)
"""
RUN_STARTED = """
scenario(cluster)
cluster.stop()
assert any(name.startswith("chronik.node.") for name in lines)
"""
TESTS = """
def test_an_application(chronik_cluster):
    scenario(chronik_cluster)

def test_a_history(chronik_cluster):
    with chronik_cluster.history() as history:
        history.wait_for_writes(5, 3600)
    history.check()

def test_fails(chronik_cluster):
    chronik_cluster.produce("orders", "first")
    chronik_cluster.wait_for_records("bills", timeout=0.05)
"""


@pytest.mark.parametrize("library", PATCHES)
@pytest.mark.parametrize("moment", ["before the import", "after the import", "after the start"])
def test_program_runs_regardless_of_when_the_patch_is_applied(project, library, moment):
    patch = PATCHES[library]
    programs = {
        "before the import": patch + IMPORT + SCENARIO + RUN,
        "after the import": IMPORT + patch + SCENARIO + RUN,
        "after the start": IMPORT + "cluster = Cluster(3).start()\n" + patch + SCENARIO + RUN_STARTED,
    }
    project.write(program=programs[moment])
    assert "/chronik/" not in project.python("program.py"), "a traceback from chronik was printed"


@pytest.mark.parametrize("library", PATCHES)
def test_the_fixtures_work_in_a_suite_that_patches_in_conftest(project, library):
    project.write(conftest=PATCHES[library], test_green=SCENARIO + TESTS)
    output = project.pytest(status=1)
    assert "1 failed, 2 passed" in output, output
    assert "- chronik cluster -" in output
