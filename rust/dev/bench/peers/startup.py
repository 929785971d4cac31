"""Compares the start-up time of three chronik nodes with that of librdkafka's mock cluster, in one Python process.

Prints one line per implementation: its name, the number of rounds, and p50 and p99 in milliseconds. If it is
skipped, the line has the name and the reason. Two more lines in the same format give chronik's `failover` and
`interrupt` times.
"""

import os
import signal
import sys
import threading
import time

ROUNDS = int(sys.argv[1]) if len(sys.argv) > 1 else 20


def start_mock():
    """Starts librdkafka's mock. Returns the seconds until it lists three brokers, and the producer that owns it."""
    from confluent_kafka import Producer

    begin = time.perf_counter()
    producer = Producer({"test.mock.num.brokers": 3, "bootstrap.servers": "ignored"})
    while len(producer.list_topics(timeout=10).brokers) < 3:
        pass
    return time.perf_counter() - begin, producer


def start_chronik():
    """Starts a chronik cluster. Returns the seconds that `start` took, and the cluster."""
    from chronik import Cluster

    begin = time.perf_counter()
    cluster = Cluster(3).start()
    return time.perf_counter() - begin, cluster


def failover():
    """Returns the seconds from killing a partition's leader until the next write is acknowledged."""
    from chronik import Cluster
    from chronik.testing import Connection

    with Cluster(3) as cluster:

        def try_write():
            with Connection(cluster.leader("t").bootstrap_servers) as connection:
                return connection.produce("t", [b"value"]).error_code == 0

        cluster.create_topic("t", partitions=1, replication_factor=3)
        cluster.wait_for(try_write, 30)
        leader = cluster.leader("t")
        begin = time.perf_counter()
        leader.kill()
        cluster.wait_for(try_write, 30)
        return time.perf_counter() - begin


def interrupt():
    """Returns the seconds from SIGINT until a blocked call raises KeyboardInterrupt."""
    from chronik import Cluster

    sent = []

    def send():
        sent.append(time.perf_counter())
        os.kill(os.getpid(), signal.SIGINT)

    # A shell starts background jobs with SIGINT ignored, so install the default handler.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with Cluster(3) as cluster:
        for node in cluster.nodes[1:]:
            node.freeze()
        try:
            threading.Timer(0.05, send).start()
            cluster.create_topic("never")
        except KeyboardInterrupt:
            return time.perf_counter() - sent[0]
    raise RuntimeError("a topic was created without a majority of the nodes")


def main():
    """Times both start-ups in alternation, then failover and interrupt, and prints the results."""
    samples = {"mock": [], "chronik": []}
    skipped = {}
    for _ in range(ROUNDS):
        for name, start in (("mock", start_mock), ("chronik", start_chronik)):
            if name in skipped:
                continue
            try:
                seconds, running = start()
            except ImportError as error:
                skipped[name] = str(error)
                continue
            samples[name].append(seconds * 1e3)
            if hasattr(running, "stop"):
                running.stop()
            del running
    for measure in (failover, interrupt):
        try:
            samples[measure.__name__] = [measure() * 1e3 for _ in range(ROUNDS)]
        except ImportError as error:
            samples[measure.__name__], skipped[measure.__name__] = [], str(error)
    for name, times in samples.items():
        if times:
            times.sort()
            p50, p99 = times[len(times) // 2], times[min(len(times) - 1, len(times) * 99 // 100)]
            sys.stdout.write(f"{name} {len(times)} {p50} {p99}\n")
        else:
            sys.stdout.write(f"{name} skipped {skipped.get(name, 'no rounds')}\n")


main()
