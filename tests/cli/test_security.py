"""The commands against clusters with SASL, TLS and ACLs.

Commands that must authenticate run in a subprocess, because the test process already holds credentials for the
clusters that it started.
"""

import subprocess
from pathlib import Path

import pytest

from tests.support.cli import CHRONIK, ENVIRONMENT, run
from tests.support.tiers import slow

SECRET = 'hunter2 "é\\,='
WITH_SASL = pytest.mark.chronik(nodes=1, security="SASL_SSL", users={"alice": SECRET})


def run_with_properties(folder: Path, properties: dict[str, str], line: str = "topics create orders") -> str:
    """Runs a command and returns its stdout and stderr. The properties file has a BOM and CRLF, as on Windows."""
    lines = ["# of an application", "linger.ms : 5"]
    for name, value in properties.items():
        escaped = value if name == "sasl.password" else value.strip().replace("\\", "\\\\").replace("\n", " \\\n  ")
        lines.append(f"{name} = {escaped}")
    path = folder / "client.properties"
    path.write_text("\n".join(lines), encoding="utf-8-sig", newline="\r\n")
    environment = ENVIRONMENT | {"CHRONIK_COMMAND_CONFIG": str(path)}
    done = subprocess.run(
        [*CHRONIK, *line.split()], env=environment, capture_output=True, text=True, timeout=60, check=False
    )
    output = done.stdout + done.stderr
    assert "hunter2" not in output
    assert "Traceback" not in output
    return output


@pytest.mark.chronik(nodes=1, security="SASL_PLAINTEXT", users={"alice": "hunter2  "})
def test_a_properties_file_is_read_as_java_reads_it(chronik_cluster, tmp_path):
    path = tmp_path / "client.properties"
    lines = [
        "# Zürich",
        "routes[0].topic=orders",
        f"bootstrap.servers {chronik_cluster.bootstrap_servers} ",
        "security.protocol:SASL_PLAINTEXT  ",
        "sasl.mechanism=PL\\\n    AIN",
        "sasl.username=alice",
        "sasl.password=hunter2  ",
    ]

    def create_topic(*more: str) -> subprocess.CompletedProcess[str]:
        path.write_bytes("\n".join([*lines, *more]).encode("latin-1"))
        command = [*CHRONIK, "topics", "create", "orders", "--command-config", str(path)]
        return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=60, check=False)

    assert create_topic().stdout == "created topic orders\n"
    assert "line 9 is not UTF-8; save the file as UTF-8" in create_topic("sasl.password=hünter2").stderr


@WITH_SASL
@pytest.mark.parametrize(
    ("client", "mechanism"),
    [("java", "PLAIN"), ("confluent-kafka", "SCRAM-SHA-256"), ("java", "SCRAM-SHA-512"), ("java", "OAUTHBEARER")],
)
def test_authentication_succeeds_only_with_valid_credentials(chronik_cluster, tmp_path, client, mechanism):
    properties = chronik_cluster.client_config("alice", client, mechanism=mechanism)
    assert run_with_properties(tmp_path, properties) == "created topic orders\n"
    wrong = {"sasl.password": "hunter22", "sasl.oauthbearer.token": chronik_cluster.token("alice", lifetime=-600)}
    assert "SASL_AUTHENTICATION_FAILED" in run_with_properties(tmp_path, properties | wrong)


@WITH_SASL
@slow("starts the command several times")
def test_broker_certificate_is_verified(chronik_cluster, tmp_path):
    properties = chronik_cluster.client_config("alice", check_revocation=True)
    assert "security.protocol (now PLAINTEXT)" in run_with_properties(
        tmp_path, properties | {"security.protocol": "PLAINTEXT"}
    )
    for kind in ("revoked", "wrong-host"):
        chronik_cluster.use_certificate(kind)
        assert "is not trusted" in run_with_properties(tmp_path, properties)
    assert "created" in run_with_properties(tmp_path, properties | {"ssl.endpoint.identification.algorithm": ""})


@pytest.mark.chronik(nodes=1, security="SASL_SSL", users={"alice": SECRET}, http=True)
@slow("starts the command several times")
def test_progress_query_over_https_uses_the_sasl_credentials(chronik_cluster, tmp_path):
    line = f"cluster describe --http {chronik_cluster.http_url}"
    for mechanism in ("OAUTHBEARER", "PLAIN"):
        properties = chronik_cluster.client_config("alice", "java", mechanism=mechanism)
        assert run_with_properties(tmp_path, properties, line) == "no background tasks\n"
    assert "returned HTTP 401" in run_with_properties(tmp_path, properties | {"sasl.password": "hunter22"}, line)


@pytest.mark.chronik(nodes=1, security="SSL", acls=[])
def test_client_certificate_authenticates_and_authorization_errors_are_shown(chronik_cluster, tmp_path):
    properties = chronik_cluster.client_config("alice", "java")
    assert "TOPIC_AUTHORIZATION_FAILED" in run_with_properties(tmp_path, properties)
    described = run_with_properties(tmp_path, properties, "cluster describe")
    assert "sizes and progress: CLUSTER_AUTHORIZATION_FAILED" in described
    assert "rack-1" in described


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("-X sasl.pasword=hunter2", "did you mean sasl.password"),
        ("-X sasl.password:hunter2", "did you mean sasl.password"),
        ("-x sasl.password=hunter2", "sasl.password=..."),
        ("-X sasl.password=hunter2", "require security.protocol"),
        ("-X security.protocol=SSL -X ssl.key.pem=hunter2", "is not PEM"),
    ],
)
def test_error_about_a_mistyped_option_does_not_print_the_secret(chronik_cluster, words, message):
    errors = run(chronik_cluster, f"topics {words}", code=2).errors
    assert message in errors
    assert "hunter2" not in errors
