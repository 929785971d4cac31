"""SASL authentication, TLS and ACLs of a test cluster, with clients configured as an application would."""

import asyncio
import contextlib
import socket
import ssl
import time
from pathlib import Path

import aiokafka
import confluent_kafka
import confluent_kafka.admin
import kafka
import kafka.errors
import pytest
from kafka.protocol.admin import AlterConfigsRequest, IncrementalAlterConfigsRequest

import chronik
from chronik.testing import wait_for
from tests.support.tiers import slow
from tests.tools.parity.sasl import PLAIN, plain_token
from tests.tools.parity.secured import SaslConnection

USERS = {"alice": "secret", "bob": 'with "quotes", = and ,'}
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
TIMEOUT = 20


@pytest.fixture(scope="module", params=["SASL_SSL", "SASL_PLAINTEXT"])
def cluster(request):
    with chronik.Cluster(3, security=request.param, users=USERS) as cluster:
        cluster.create_topic("orders")
        yield cluster


def produce_with_confluent(settings):
    producer = confluent_kafka.Producer(settings)
    failures = []
    producer.produce("orders", b"v", on_delivery=lambda error, _: failures.append(error))
    assert producer.flush(TIMEOUT) == 0
    assert failures == [None]


def produce_with_kafka_python(settings):
    producer = kafka.KafkaProducer(**settings)
    producer.send("orders", b"v").get(TIMEOUT)
    producer.close()


def produce_with_aiokafka(settings):
    async def send():
        producer = aiokafka.AIOKafkaProducer(**settings)
        await producer.start()
        await producer.send_and_wait("orders", b"v")
        await producer.stop()

    asyncio.run(send())


CLIENTS = {
    "confluent-kafka": produce_with_confluent,
    "kafka-python": produce_with_kafka_python,
    "aiokafka": produce_with_aiokafka,
}


@pytest.mark.parametrize("client", CLIENTS)
@pytest.mark.parametrize("mechanism", MECHANISMS)
@pytest.mark.parametrize("user", USERS)
def test_every_client_authenticates_with_every_mechanism(cluster, client, mechanism, user):
    CLIENTS[client](cluster.client_config(user, client, mechanism=mechanism))


def connection_error(settings):
    """Returns the first error that librdkafka reports for a client whose TLS handshake or authentication fails."""
    errors = []
    producer = confluent_kafka.Producer(settings | {"error_cb": errors.append, "log_level": 0})
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        producer.poll(0.05)
        if errors:
            return str(errors[0])
    pytest.fail("the client reported no connection error")


def test_listeners_config_shows_the_security_protocol(cluster):
    settings = cluster.client_config("alice")
    node = confluent_kafka.admin.ConfigResource("broker", "1")
    client = confluent_kafka.admin.AdminClient(settings)
    (described,) = client.describe_configs([node]).values()
    assert described.result(TIMEOUT)["listeners"].value.startswith(f"{settings['security.protocol']}://")


def test_old_password_is_rejected_after_a_password_change(cluster):
    cluster.set_password("carol", "first")
    before = cluster.client_config("carol")
    produce_with_confluent(before)
    cluster.set_password("carol", "second")
    assert "uthentication" in connection_error(before)
    produce_with_confluent(cluster.client_config("carol"))
    cluster.set_password("carol", None)
    with pytest.raises(chronik.InvalidValueError, match="'carol' has no password"):
        cluster.client_config("carol")


@slow("waits for librdkafka to report two rejected tokens")
def test_token_is_accepted_unless_it_is_expired_or_has_a_bad_signature(cluster):
    def config_with_token(token):
        return cluster.client_config("alice", mechanism="OAUTHBEARER", token=token)

    produce_with_confluent(config_with_token(cluster.token("alice", lifetime=60)))
    assert "has expired" in connection_error(config_with_token(cluster.token("alice", lifetime=-60)))
    assert "the signature does not match any key" in connection_error(
        config_with_token(cluster.token("alice") + "AAAA")
    )


def test_unauthenticated_client_cannot_connect(cluster):
    with pytest.raises((kafka.errors.KafkaError, ValueError)):
        kafka.KafkaProducer(bootstrap_servers=cluster.bootstrap_servers, api_version_auto_timeout_ms=2000)


@pytest.mark.parametrize("certificate", ["expired", "wrong-host"])
def test_client_rejects_a_broker_with_an_invalid_certificate(certificate):
    with chronik.Cluster(1, security="SASL_SSL", users=USERS) as cluster:
        cluster.use_certificate(certificate)
        assert "certificate" in connection_error(cluster.client_config("alice"))
        cluster.use_certificate("valid")
        cluster.create_topic("orders")
        produce_with_confluent(cluster.client_config("alice"))


def test_client_certificate_determines_the_principal():
    acls = [chronik.Acl("alice", "write", topic="orders")]
    with chronik.Cluster(1, security="SSL", acls=acls) as cluster:
        cluster.create_topic("orders")
        for client, produce in CLIENTS.items():
            produce(cluster.client_config("alice", client))
        with pytest.raises(kafka.errors.TopicAuthorizationFailedError):
            produce_with_kafka_python(cluster.client_config("bob", "kafka-python"))
        assert connection_error(cluster.client_config("alice", certificate="expired"))
        assert connection_error(cluster.client_config("alice", certificate="revoked"))
        cluster.wait_for(lambda: "Revoked" in str(cluster.nodes[0].logs()))


def test_clients_that_check_revocation_reject_a_revoked_broker_certificate():
    def perform_handshake():
        (node,) = cluster.nodes
        with socket.create_connection((node.host, node.port), TIMEOUT) as plain:
            context.wrap_socket(plain, server_hostname=node.host).close()

    with chronik.Cluster(1, security="SASL_SSL", users=USERS) as cluster:
        settings = cluster.client_config("alice", check_revocation=True)
        context = cluster.client_config("alice", "aiokafka", check_revocation=True)["ssl_context"]
        context.verify_flags |= ssl.VERIFY_X509_STRICT  # Python's default
        produce_with_confluent(settings)
        perform_handshake()
        cluster.use_certificate("revoked")
        assert "certificate" in connection_error(settings)
        with pytest.raises(ssl.SSLCertVerificationError, match="revoked"):
            perform_handshake()
    assert not Path(settings["ssl.crl.location"]).parent.exists()


def test_acls_are_enforced_and_their_removal_affects_running_clients():
    acls = [
        chronik.Acl("alice", "write", topic="orders"),
        chronik.Acl("bob", "read", topic="ord*"),
        chronik.Acl("bob", "read", group="*"),
    ]
    with chronik.Cluster(3, security="SASL_PLAINTEXT", users=USERS, acls=acls) as cluster:
        cluster.create_topic("orders")
        produce_with_confluent(cluster.client_config("alice"))
        # Without the Write permission on any topic, the producer cannot get a producer id.
        with pytest.raises(kafka.errors.KafkaError, match="ClusterAuthorizationFailed"):
            produce_with_kafka_python(cluster.client_config("bob", "kafka-python"))
        consumer = confluent_kafka.Consumer(
            cluster.client_config("bob") | {"group.id": "g", "auto.offset.reset": "earliest"}
        )
        consumer.subscribe(["orders"])
        message = consumer.poll(TIMEOUT)
        assert message.error() is None
        assert message.value() == b"v"
        cluster.remove_acls([acls[1]])
        message = consumer.poll(TIMEOUT)
        assert message.error().code() == confluent_kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED
        consumer.close()
        with pytest.raises(chronik.InvalidValueError, match="ACL that does not exist"):
            cluster.remove_acls([acls[1]])


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"users": {"a": "b"}}, "pass security="),
        ({"security": "TLS"}, "security='TLS' is unknown"),
        ({"security": "SASL_SSL", "users": {"a": ""}}, r"users\['a'\] is not a valid password"),
        ({"acls": ["alice"]}, "expected a list of chronik.Acl"),
        (
            {"security": "SASL_SSL", "users": USERS, "config": {"sasl.enabled.mechanisms": "SCRAM-SHA-512"}},
            "must include PLAIN",
        ),
    ],
)
def test_invalid_security_options_raise_descriptive_errors(options, message):
    with pytest.raises((chronik.InvalidValueError, chronik.InvalidTypeError), match=message):
        chronik.Cluster(1, **options).start()


def test_empty_acl_list_denies_access():
    with chronik.Cluster(1, security="SASL_PLAINTEXT", users=USERS, acls=[]) as cluster:
        cluster.create_topic("orders")
        settings = cluster.client_config("alice", "kafka-python")
        with (
            contextlib.closing(kafka.KafkaProducer(**settings)) as producer,
            pytest.raises(kafka.errors.TopicAuthorizationFailedError),
        ):
            producer.send("orders", b"refused").get(TIMEOUT)
        cluster.add_acls([chronik.Acl("alice", "write", topic="orders")])
        produce_with_kafka_python(settings)


@pytest.mark.parametrize("api", [AlterConfigsRequest, IncrementalAlterConfigsRequest])
def test_setting_a_dead_letter_queue_needs_write_on_it(api):
    acls = [chronik.Acl("alice", "alter_configs", group="billing"), chronik.Acl("alice", "write", topic="dlq.own")]
    with (
        chronik.Cluster(1, security="SASL_PLAINTEXT", users=USERS, acls=acls) as cluster,
        SaslConnection(cluster.bootstrap_servers, "alice", PLAIN, plain_token("alice", USERS["alice"])) as alice,
    ):

        def set_queue(topic):
            config = {"name": "errors.deadletterqueue.topic.name", "value": topic}
            group = {"resource_type": 32, "resource_name": "billing", "configs": [config]}
            return alice.ask(api, resources=[group]).responses[0].error_code

        assert set_queue("dlq.other") == confluent_kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED
        assert [set_queue(topic) for topic in ("dlq.own", " dlq.own ", "")] == [0, 0, 0]


def test_a_pattern_follows_the_permissions_of_each_member():
    acls = [chronik.Acl("*", "read", group="g"), chronik.Acl("bob", "read", topic="plans")]
    with chronik.Cluster(1, security="SASL_PLAINTEXT", users=USERS, acls=acls) as cluster:
        cluster.create_topic("plans", partitions=2)
        settings = {"group.id": "g", "group.protocol": "consumer"}
        with (
            confluent_kafka.Consumer(cluster.client_config("alice") | settings) as alice,
            confluent_kafka.Consumer(cluster.client_config("bob") | settings) as bob,
        ):

            def assigned_counts():
                for consumer in (alice, bob):
                    consumer.poll(0.01)
                return len(alice.assignment()), len(bob.assignment())

            alice.subscribe(["^pl.*"])
            bob.subscribe(["^pl.*"])
            wait_for(lambda: assigned_counts() == (0, 2), TIMEOUT)
            cluster.add_acls([chronik.Acl("alice", "read", topic="plans")])
            wait_for(lambda: assigned_counts() == (1, 1), TIMEOUT)
            cluster.remove_acls([acls[1]])
            wait_for(lambda: assigned_counts() == (2, 0), TIMEOUT)


def test_acl_requires_exactly_one_resource():
    with pytest.raises(chronik.InvalidValueError, match="exactly one resource"):
        chronik.Acl("alice", "read")
    with pytest.raises(chronik.InvalidValueError, match="exactly one resource"):
        chronik.Acl("alice", "read", topic="a", group="b")


@pytest.mark.parametrize("security", ["SASL_SSL", "SASL_PLAINTEXT", "SSL"])
def test_waits_and_histories_work_on_a_secured_cluster(security):
    users = {} if security == "SSL" else USERS
    acls = [chronik.Acl("alice", "all", topic="orders"), chronik.Acl("alice", "read", group="g")]
    with chronik.Cluster(3, security=security, users=users, acls=acls) as cluster:
        with cluster.history() as history:
            history.wait_for_writes(20)
        history.check()
        cluster.create_topic("orders")
        settings = cluster.client_config("alice")
        produce_with_confluent(settings)
        consumer = confluent_kafka.Consumer(settings | {"group.id": "g", "auto.offset.reset": "earliest"})
        consumer.subscribe(["orders"])
        assert consumer.poll(TIMEOUT).value() == b"v"
        consumer.commit(asynchronous=False)
        cluster.wait_for_group("g", "orders")
        consumer.close()
