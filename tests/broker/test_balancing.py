"""Automatic leader balancing, as clients see it."""

from confluent_kafka import Producer

import chronik
from chronik.testing import wait_for
from tests.support.cli import run_json


def test_test_clusters_do_not_balance_leaders_by_default(chronik_cluster):
    (setting,) = run_json(chronik_cluster, "configs list auto.leader.rebalance.enable")
    assert setting["value"] == "false"


def test_an_idempotent_producer_sees_no_error_while_leadership_returns():
    config = {"auto.leader.rebalance.enable": "true", "leader.imbalance.check.interval.seconds": "1"}
    with chronik.Cluster(3, config=config) as cluster:
        cluster.create_topic("orders")
        preferred = cluster.leader("orders")
        producer = Producer(
            {"bootstrap.servers": cluster.bootstrap_servers, "enable.idempotence": True, "linger.ms": 0}
        )
        sent, errors = [], []

        def produce_and_find_leader():
            sent.append(b"%d" % len(sent))
            producer.produce("orders", sent[-1], on_delivery=lambda error, _: errors.append(error))
            return cluster.leader("orders").id

        for _ in range(2):
            preferred.stop()
            wait_for(lambda: produce_and_find_leader() != preferred.id, 60)
            preferred.restart()
            wait_for(lambda: produce_and_find_leader() == preferred.id, 60)
        produce_and_find_leader()
        producer.flush(60)
        assert errors == [None] * len(sent)
        assert [record.value for record in cluster.records("orders")] == sent
