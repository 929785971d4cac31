"""Which principal a client gets, which credentials are accepted, and what the server logs about both."""

import http.server
import json
import re
import ssl
import subprocess
import threading

import pytest
from kafka.protocol.admin import (
    AlterUserScramCredentialsRequest,
    CreateAclsRequest,
    DeleteAclsRequest,
)
from kafka.protocol.metadata import MetadataRequest

import chronik
from chronik.testing import wait_for
from tests.support.certificates import CertificateAuthority, TokenKey, needs_openssl
from tests.support.ports import free_ports
from tests.support.servers import PEER_SECRET, SERVER, set_flags, single_server
from tests.support.web import WebClient
from tests.tools.parity.sasl import BEARER, PLAIN, SHA_256, SHA_512, bearer_token, plain_token, try_authentication
from tests.tools.parity.secured import SaslConnection, credential

TIMEOUT = 60
TOPIC_AUTHORIZATION_FAILED = 29
DENY, ALLOW = 2, 3
PLAIN_LOGIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule"
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
KEY_SET_URL = "sasl.oauthbearer.jwks.endpoint.url"
uses_openssl = pytest.mark.extended(reason="needs openssl")


def secured_server(folder, protocol, config):
    """Prepares a node whose Kafka listener uses `protocol`. The web UI takes its security from that listener."""
    port, raft_port, http_port = free_ports(3)
    config = {"listeners": f"{protocol}://127.0.0.1:{port}", "connection.failed.authentication.delay.ms": 0} | config
    config |= PEER_SECRET
    flags = [f"--raft-addr=127.0.0.1:{raft_port}", f"--http=127.0.0.1:{http_port}", "--durability=os"]
    node = single_server(folder / "data", *flags, settings=config)
    node.ports |= {"http": http_port}
    return node


def test_the_web_ui_accepts_only_the_mechanisms_of_its_listener(tmp_path):
    def accepted_users(node):
        web = WebClient(f"http://127.0.0.1:{node.ports['http']}")
        return [user for user in ("admin", SHA_256, SHA_512) if web.with_credentials(user, "secret").status("/") == 200]

    config = {
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{PLAIN_LOGIN_MODULE} required user_admin="secret";'
    }
    with secured_server(tmp_path, "SASL_PLAINTEXT", config | {"sasl.enabled.mechanisms": PLAIN}) as node:
        with SaslConnection(node.address, "admin", PLAIN, plain_token("admin", "secret")) as admin:
            for mechanism in (SHA_256, SHA_512):
                admin.ask(AlterUserScramCredentialsRequest, upsertions=[credential(mechanism, "secret", mechanism)])
        assert accepted_users(node) == ["admin", SHA_256, SHA_512]
    with secured_server(tmp_path, "SASL_PLAINTEXT", config | {"sasl.enabled.mechanisms": SHA_512}) as node:
        assert accepted_users(node) == [SHA_512]


def test_denials_are_logged_with_the_address_and_a_count(tmp_path):
    config = AUTHORIZER | {
        "sasl.enabled.mechanisms": PLAIN,
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{PLAIN_LOGIN_MODULE} required user_bob="secret";',
    }
    with secured_server(tmp_path, "SASL_PLAINTEXT", config) as node:
        with SaslConnection(node.address, "bob", PLAIN, plain_token("bob", "secret")) as bob:
            for name in ["orders"] * 100 + ["two\nlines"]:
                bob.ask(MetadataRequest, topics=[{"name": name}])
        web = WebClient(f"http://127.0.0.1:{node.ports['http']}").with_credentials("bob", "secret")
        assert web.status("/api/topic?name=plans") == web.status("/metrics") == 403
        wait_for(lambda: node.log_lines("name=kafka-cluster"), TIMEOUT)
        assert [line.rpartition("count=")[2] for line in node.log_lines("name=orders")] == [
            *map(str, range(1, 11)),
            "100",
        ]
        assert node.log_lines("name=plans")
        assert node.log_lines(r"name=two\nlines")
        assert all("principal=User:bob host=127.0.0.1" in line for line in node.log_lines("authorization denied"))


def test_denials_beyond_the_budget_are_counted_but_not_logged(tmp_path):
    def unlogged_denial_count():
        return sum(
            int(count) for count in re.findall(r"(\d+) similar lines were not logged: authorization denied", node.log())
        )

    config = AUTHORIZER | {
        "sasl.enabled.mechanisms": PLAIN,
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{PLAIN_LOGIN_MODULE} required user_bob="secret";',
    }
    topics = [{"name": f"topic-{number}"} for number in range(5_000)]
    with secured_server(tmp_path, "SASL_PLAINTEXT", config) as node:
        with SaslConnection(node.address, "bob", PLAIN, plain_token("bob", "secret")) as bob:
            bob.ask(MetadataRequest, topics=topics)
        assert node.terminate() == 0
        assert unlogged_denial_count() + len(node.log_lines("name=topic-")) >= len(topics)
        assert 0 < len(node.log_lines("name=topic-")) < len(topics)


def test_a_deny_acl_in_the_spelling_of_release_0_1_stops_the_start_until_it_is_rewritten(tmp_path):
    user, old = "2.5.4.5=#13023432", "SERIALNUMBER=42"
    users = f'user_admin="secret" "user_{user}"="secret"'
    config = AUTHORIZER | {
        "sasl.enabled.mechanisms": PLAIN,
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f"{PLAIN_LOGIN_MODULE} required {users};",
        "allow.everyone.if.no.acl.found": "true",
        "super.users": "User:admin",
    }

    def connect(name):
        return SaslConnection(node.address, name, PLAIN, plain_token(name, "secret"))

    def acl(name, topic, permission):
        resource = {"resource_type": 2, "resource_name": topic, "resource_pattern_type": 3}
        return resource | {"principal": f"User:{name}", "host": "*", "operation": 2, "permission_type": permission}

    def denied_topics():
        with connect(user) as client:
            topics = client.ask(MetadataRequest, topics=[{"name": "orders"}, {"name": "secret"}]).topics
        return {topic.name for topic in topics if topic.error_code == TOPIC_AUTHORIZATION_FAILED}

    with secured_server(tmp_path, "SASL_PLAINTEXT", config) as node, connect("admin") as admin:
        admin.ask(CreateAclsRequest, creations=[acl("*", "secret", ALLOW), acl(old, "secret", DENY)])
        assert denied_topics() == {"orders", "secret"}
    command = secured_server(tmp_path, "SASL_PLAINTEXT", config).command
    rejected = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert rejected.returncode == 2
    assert f"a DENY ACL names User:{old} in the spelling of release 0.1" in rejected.stderr
    assert "--set chronik.start.with.outdated.acls=true" in rejected.stderr
    allowed = config | {"chronik.start.with.outdated.acls": "true"}
    with secured_server(tmp_path, "SASL_PLAINTEXT", allowed) as node, connect("admin") as admin:
        assert denied_topics() == {"orders", "secret"}
        node.wait_for_log("create the ACL for the current spelling and delete the old one")
        admin.ask(CreateAclsRequest, creations=[acl(user, "secret", DENY)])
        resource = {"resource_type_filter": 2, "resource_name_filter": None, "pattern_type_filter": 3}
        entry = {"principal_filter": f"User:{old}", "host_filter": None, "operation": 2, "permission_type": DENY}
        admin.ask(DeleteAclsRequest, filters=[resource | entry])
        assert denied_topics() == {"secret"}
    with secured_server(tmp_path, "SASL_PLAINTEXT", config) as node:
        assert denied_topics() == {"secret"}


def test_a_test_cluster_reads_jaas_comments_and_signs_tokens_for_the_expected_audience():
    entry = f"{PLAIN_LOGIN_MODULE} REQUIRED /* user_a='x'; */ user_b=';' // user_c='x'\n; // the end"
    config = {
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": entry,
        "sasl.oauthbearer.expected.audience": "kafka",
    }
    with chronik.Cluster(1, security="SASL_PLAINTEXT", config=config, topics=["orders"]) as cluster:
        address = cluster.bootstrap_servers
        served = [
            try_authentication(address, PLAIN, plain_token(*user))["served"]
            for user in (("a", "x"), ("b", ";"), ("c", "x"))
        ]
        assert served == [False, True, False]
        assert try_authentication(address, BEARER, bearer_token(cluster.token("alice")))["served"]


def test_a_common_name_with_special_characters_is_escaped_in_acls():
    acls = [chronik.Acl(r"team\#1", "read", topic="orders"), chronik.Acl("CN=admin", "read", topic="orders")]
    with chronik.Cluster(3, http=True, security="SSL", acls=acls, topics=["orders"]) as cluster:
        for user, status in (("team#1", 200), ("CN=admin", 403)):
            web = WebClient(cluster.http_url, cluster.client_config(user, "aiokafka")["ssl_context"])
            assert web.status("/api/records?topic=orders") == status


@uses_openssl
@needs_openssl
def test_only_kafkas_spelling_of_a_subject_gets_permissions(tmp_path):
    def principal_and_metrics_status(subject):
        context = ssl.create_default_context(cafile=authority.certificate)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(authority.issue("client", subject=subject))
        web = WebClient(f"https://127.0.0.1:{node.ports['http']}", context)
        return web.api("cluster")["user"], web.status("/metrics")

    authority = CertificateAuthority(tmp_path / "ca")
    config = AUTHORIZER | {
        "ssl.keystore.location": authority.issue("node"),
        "ssl.truststore.location": authority.certificate,
        "ssl.client.auth": "required",
        "ssl.principal.mapping.rules": "RULE:^CN=.*CN=([a-z]*)$/$1/,DEFAULT",
        "super.users": "User:admin;User:SERIALNUMBER=42,CN=ops;User:2.5.4.5=#13023433,CN=ops",
    }
    with secured_server(tmp_path, "SSL", config) as node:
        assert principal_and_metrics_status("/OU=CN=admin/CN=alice") == (r"CN=alice,OU=CN\=admin", 403)
        assert principal_and_metrics_status("/CN=ops/serialNumber=42") == ("2.5.4.5=#13023432,CN=ops", 403)
        assert principal_and_metrics_status("/CN=ops/serialNumber=43") == ("2.5.4.5=#13023433,CN=ops", 200)
    outdated = secured_server(tmp_path, "SSL", config | {"ssl.principal.mapping.rules": "RULE:^EMAIL=([^,]+).*$/$1/"})
    for flags in ([], ["--check"]):
        done = subprocess.run([*outdated.command, *flags], capture_output=True, text=True, timeout=TIMEOUT, check=False)
        assert done.returncode != 0
        assert "contains EMAIL=, which never appears in a subject" in done.stderr


@uses_openssl
@needs_openssl
def test_empty_jwks_revokes_all_signing_keys(tmp_path):
    key, key_set = TokenKey(tmp_path, "key"), tmp_path / "keys.json"
    key_set.write_text(key.key_set)
    config = {"sasl.enabled.mechanisms": BEARER, KEY_SET_URL: key_set.as_uri()}
    with secured_server(tmp_path, "SASL_PLAINTEXT", config) as node:
        token = bearer_token(key.token("alice"))
        assert try_authentication(node.address, BEARER, token)["served"]
        key_set.write_text(json.dumps({"keys": []}))
        wait_for(lambda: not try_authentication(node.address, BEARER, token)["served"], TIMEOUT)
        wait_for(
            lambda: node.log_lines("all signed tokens are rejected") and node.log_lines('has no key "key"'), TIMEOUT
        )


class RedirectingHandler(http.server.BaseHTTPRequestHandler):
    """Redirects every download. As a proxy, it rejects every CONNECT request."""

    def do_GET(self):
        self.send_response(302)
        self.send_header("Location", "/moved")
        self.end_headers()


def test_jwks_download_errors_name_the_redirect_or_the_proxy():
    def check(url, **environment):
        config = {"listeners": "SASL_PLAINTEXT://127.0.0.1:9093", "sasl.enabled.mechanisms": BEARER, KEY_SET_URL: url}
        command = [SERVER, "--check", *set_flags(config)]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False).stderr

    with http.server.HTTPServer(("127.0.0.1", 0), RedirectingHandler) as provider:
        threading.Thread(target=provider.serve_forever, args=(0.02,), daemon=True).start()
        try:
            url = f"http://127.0.0.1:{provider.server_port}"
            assert "redirects to /moved (HTTP 302)" in check(f"{url}/keys", HTTP_PROXY=url, HTTPS_PROXY=url)
            assert "through the proxy in HTTPS_PROXY" in check("https://issuer.invalid/keys", HTTPS_PROXY=url)
        finally:
            provider.shutdown()
