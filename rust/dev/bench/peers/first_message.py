"""Measures the time from `subscribe` to the first message of a new consumer group, with default client timeouts.

The consumer is connected before the measurement starts. A client may pause while it has no request in flight:
librdkafka waits 100 ms between learning that a group has no committed offset and requesting the earliest one.
No broker can shorten such pauses, so they are reported separately. The net time is the total without them.

Prints one line per client: its name, the number of groups, and five times in milliseconds. These are the median
total, the median pause, the median net time, the maximum net time, and the median net time for the first group
of a new cluster. If a client is skipped, its line has the name and the reason.
"""

import logging
import re
import sys
import time

GROUPS = int(sys.argv[1]) if len(sys.argv) > 1 else 20
CLUSTERS = 3
TOPIC = "first-message"
TIMEOUT_S = 30
SETTLE_S = 0.3
PAUSE_S_MIN = 0.02
REQUEST = re.compile(r"\S+ \[thrd:(\S+)\]: .*(Sent|Received) \S+ \(.*CorrId (\d+)")


class RequestLog(logging.Handler):
    """Records when librdkafka sends each request and receives its response, from its protocol debug log."""

    def __init__(self):
        """Starts with no events."""
        super().__init__()
        self.events = []

    def emit(self, record):
        """Records the log line if it reports a request or a response."""
        matched = REQUEST.search(record.getMessage())
        if matched:
            self.events.append((time.perf_counter(), matched[2] == "Sent", (matched[1], matched[3])))

    def idle_seconds(self, begin, end):
        """Returns the seconds between `begin` and `end` in which no request was in flight.

        Only gaps of at least `PAUSE_S_MIN` that end with a request are counted.
        """
        in_flight, idle_since, total = set(), begin, 0.0
        for at, sent, request in sorted(self.events):
            if sent:
                if not in_flight and min(at, end) - max(idle_since, begin) >= PAUSE_S_MIN:
                    total += min(at, end) - max(idle_since, begin)
                in_flight.add(request)
            else:
                in_flight.discard(request)
                if not in_flight:
                    idle_since = at
        return total


def time_confluent_kafka(bootstrap, group):
    """Returns the seconds from `subscribe` to the first message, and how many of them the client paused."""
    from confluent_kafka import Consumer

    request_log, logger = RequestLog(), logging.Logger("librdkafka")
    logger.addHandler(request_log)
    config = {"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"}
    consumer = Consumer({**config, "debug": "protocol"}, logger=logger)
    consumer.poll(SETTLE_S)
    begin = time.perf_counter()
    consumer.subscribe([TOPIC])
    message = consumer.poll(TIMEOUT_S)
    end = time.perf_counter()
    # The client delivers log lines only during `poll`.
    consumer.poll(0)
    consumer.close()
    if message is None or message.error():
        raise RuntimeError(f"no message within {TIMEOUT_S} s: {message and message.error()}")
    return end - begin, request_log.idle_seconds(begin, end)


def time_kafka_python(bootstrap, group):
    """Returns the seconds from `subscribe` to the first message, and 0 because this client has no notable pauses."""
    from kafka import KafkaConsumer

    consumer = KafkaConsumer(bootstrap_servers=bootstrap, group_id=group, auto_offset_reset="earliest")
    time.sleep(SETTLE_S)
    begin = time.perf_counter()
    consumer.subscribe([TOPIC])
    while not consumer.poll(timeout_ms=1000):
        if time.perf_counter() > begin + TIMEOUT_S:
            raise RuntimeError(f"no message within {TIMEOUT_S} s")
    elapsed = time.perf_counter() - begin
    consumer.close()
    return elapsed, 0.0


def start_cluster_with_message():
    """Starts a cluster whose topic holds one message."""
    from confluent_kafka import Producer

    from chronik import Cluster

    cluster = Cluster(3).start()
    cluster.create_topic(TOPIC, partitions=1)
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
    producer.produce(TOPIC, b"here")
    if producer.flush(TIMEOUT_S):
        raise RuntimeError("the message was not acknowledged")
    return cluster


def median(values):
    """Returns the median, or the upper of the two middle values."""
    return sorted(values)[len(values) // 2]


def measure(client):
    """Returns the five times of a client's output line, in milliseconds."""
    first_groups, later_groups = [], []
    for number in range(CLUSTERS):
        cluster = start_cluster_with_message()
        try:
            first_groups.append(client(cluster.bootstrap_servers, "first"))
            for group in range(GROUPS if number == 0 else 0):
                later_groups.append(client(cluster.bootstrap_servers, f"group-{group}"))
        finally:
            cluster.stop()
    net_times = [total - pauses for total, pauses in later_groups]
    total, pauses = median([total for total, _ in later_groups]), median([pauses for _, pauses in later_groups])
    first = median([total - pauses for total, pauses in first_groups])
    return [seconds * 1e3 for seconds in (total, pauses, median(net_times), max(net_times), first)]


def main():
    """Measures both clients."""
    for name, client in (("confluent-kafka", time_confluent_kafka), ("kafka-python", time_kafka_python)):
        try:
            numbers = measure(client)
        except ImportError as error:
            sys.stdout.write(f"{name} skipped {error}\n")
            continue
        sys.stdout.write(f"{name} {GROUPS} {' '.join(str(number) for number in numbers)}\n")


main()
