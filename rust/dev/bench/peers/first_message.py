"""From `subscribe` to the first message, for a group that nobody has heard of, with clients as their users have them.

The consumer is connected already. A client may let time pass in which it waits for no answer: librdkafka does so for
100 ms between learning that a group has no committed offset and asking for the earliest one. Such pauses are reported
apart, since no broker can shorten them.

Prints one line per client: name, groups; then in milliseconds the median of the whole, of the pauses, and of the rest,
the worst rest, and the median rest for the first group of a new cluster. Or the name and why it was skipped.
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
    """What librdkafka says about its requests and their answers, with the time."""

    def __init__(self):
        """Nothing was said yet."""
        super().__init__()
        self.events = []

    def emit(self, record):
        """Keep a line about a request or an answer."""
        matched = REQUEST.search(record.getMessage())
        if matched:
            self.events.append((time.perf_counter(), matched[2] == "Sent", (matched[1], matched[3])))

    def idle_seconds(self, begin, end):
        """Seconds between two times in which a good while passed and no request was under way."""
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
    """Seconds from `subscribe` to the first message, and of pauses among them."""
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
    # The lines are handed over by polls.
    consumer.poll(0)
    consumer.close()
    if message is None or message.error():
        raise RuntimeError(f"no message within {TIMEOUT_S} s: {message and message.error()}")
    return end - begin, request_log.idle_seconds(begin, end)


def time_kafka_python(bootstrap, group):
    """Seconds from `subscribe` to the first message; there are no pauses to speak of."""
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
    """A new cluster whose topic holds one message."""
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
    """The one in the middle."""
    return sorted(values)[len(values) // 2]


def measure(client):
    """The numbers of a client's line."""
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
    """Measure both clients."""
    for name, client in (("confluent-kafka", time_confluent_kafka), ("kafka-python", time_kafka_python)):
        try:
            numbers = measure(client)
        except ImportError as error:
            sys.stdout.write(f"{name} skipped {error}\n")
            continue
        sys.stdout.write(f"{name} {GROUPS} {' '.join(str(number) for number in numbers)}\n")


main()
