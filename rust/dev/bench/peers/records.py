"""Times the record helpers of a three-node cluster, and confluent-kafka seeding the same records for comparison.

Usage: python records.py [ROUNDS]

Prints one line per measurement: its name, the number of samples, and the median and maximum in milliseconds. If a
measurement is skipped, its line has the name and the reason.
"""

import statistics
import sys
import time

ROUNDS = int(sys.argv[1]) if len(sys.argv) > 1 else 5
SEEDED_RECORDS = 100_000
VALUE_BYTES = 100
TOPICS_PER_ROUND = 20
# `cluster.records` reads the whole topic on each call, so each topic gets only a few records.
RECORDS_PER_TOPIC = 10


def time_round_trips(cluster):
    """Returns the seconds of each `produce` followed by `records`, including the first on each topic."""
    samples = []
    for number in range(TOPICS_PER_ROUND * ROUNDS):
        topic = f"small-{number}"
        cluster.create_topic(topic)
        for count in range(1, RECORDS_PER_TOPIC + 1):
            begin = time.perf_counter()
            cluster.produce(topic, {"id": count}, key="alice")
            records = cluster.records(topic)
            samples.append(time.perf_counter() - begin)
            assert len(records) == count
        cluster.delete_topic(topic)
    return samples


def seed_with_produce_many(cluster, topic, values):
    """Returns the seconds until all values are committed. The returned records fill in their fields on first use."""
    begin = time.perf_counter()
    records = cluster.produce_many(topic, values)
    seconds = time.perf_counter() - begin
    assert len(records) == len(values)
    return seconds


def seed_with_confluent_kafka(cluster, topic, values):
    """Returns the seconds until all values are committed, by a producer that is already connected."""
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "queue.buffering.max.messages": len(values)})
    producer.list_topics(topic, timeout=30)
    begin = time.perf_counter()
    for value in values:
        producer.produce(topic, value)
    assert producer.flush(120) == 0
    return time.perf_counter() - begin


def report(name, samples):
    """Prints the line of one measurement."""
    sys.stdout.write(f"{name} {len(samples)} {statistics.median(samples) * 1000:.3f} {max(samples) * 1000:.3f}\n")


def main():
    """Runs the measurements, alternating between the two seeding methods."""
    try:
        from chronik import Cluster
    except ImportError as error:
        for name in ("round-trip", "produce_many", "confluent-kafka"):
            sys.stdout.write(f"{name} skipped: {error}\n")
        return
    seeders = {"produce_many": seed_with_produce_many, "confluent-kafka": seed_with_confluent_kafka}
    try:
        import confluent_kafka  # noqa: F401
    except ImportError as error:
        del seeders["confluent-kafka"]
        sys.stdout.write(f"confluent-kafka skipped: {error}\n")
    values = [b"%0*d" % (VALUE_BYTES, number) for number in range(SEEDED_RECORDS)]
    samples = {name: [] for name in seeders}
    with Cluster(3) as cluster:
        report("round-trip", time_round_trips(cluster))
        for number in range(ROUNDS):
            for name, seed in seeders.items():
                topic = f"{name}-{number}"
                cluster.create_topic(topic)
                samples[name].append(seed(cluster, topic, values))
                assert cluster.end_offsets(topic) == {0: len(values)}
                cluster.delete_topic(topic)
    for name, seconds in samples.items():
        report(name, seconds)


main()
