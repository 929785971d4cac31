"""The tests of upstream suites that are not counted, each with the reason. A name may be a glob pattern."""

EXCEPTIONS: dict[str, dict[str, str]] = {
    "kafka-python": {
        "*::test_kafka_consumer_offsets_for_time_old": "applies to brokers before 0.10 and skips itself",
    },
    "rskafka": {
        "test_socks5": "requires a SOCKS5 proxy and skips itself",
        "*java*": "requires a Java client in the test process and skips itself",
    },
    "rdkafka": {
        "*_nonempty_callback": "has a race inside librdkafka and fails intermittently even without a broker",
    },
}
