"""Downloads the test suites of kafka-python, rskafka and rdkafka, and runs them against `chronik-server`."""

import fnmatch
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Sequence
from pathlib import Path
from xml.etree import ElementTree

from tests.clients.builds import HERE as CLIENTS
from tests.support.paths import ROOT
from tests.support.ports import free_ports

from .exceptions import EXCEPTIONS
from .report import FAILED, PASSED, SKIPPED, SuiteResult
from .secured import make_certificates, secured_server
from .server import server

FOLDER = ROOT / "target" / "compat"
KAFKA_PYTHON_VERSION = "3.0.13"
# This kafka-python version forgets a subscription that is made while its first metadata request is in flight, and then
# waits for five minutes. With any broker, a test that creates a consumer with `api_version` and subscribes immediately
# therefore fails intermittently. Up to this many failed tests are printed and run once more; a larger number of
# failures has another cause.
KAFKA_PYTHON_RERUNS_MAX = 3
# The tests that would start their own brokers. `plugins/secured_broker.py` redirects them to chronik.
KAFKA_PYTHON_SECURITY_TESTS = ["test/integration/test_sasl_integration.py", "test/integration/test_ssl_integration.py"]
# The certificate paths that are hard-coded in rskafka's TLS test, and the generated files that replace them.
RSKAFKA_CERTIFICATES = {"/tmp/cluster-ca.crt": "ca-cert", "/tmp/ca.crt": "client.crt", "/tmp/ca.key": "client.key"}
# The Kafka release that matches the API versions that chronik advertises. The suites select their tests by it.
KAFKA_VERSION = "4.3.0"
BUILD_SECONDS = 1800
RUN_SECONDS = 900
# A stub for `test/service.py`, which is missing from kafka-python's source distribution. The original starts brokers,
# which is not needed here.
SERVICE_STUB = """
class ExternalService:
    def __init__(self, host, port):
        self.host, self.port = host, port

    def open(self):
        pass

    def close(self):
        pass

    def dump_logs(self):
        pass


class SpawnedService:
    def __init__(self, *args, **kwargs):
        raise RuntimeError("this suite must run against an external broker")
"""
# A stub for rdkafka's `tests/utils/containers.rs`. The original starts Apache Kafka in Docker.
CONTAINERS_STUB = """
#[derive(Debug)]
pub struct KafkaContext {
    pub bootstrap_servers: String,
    pub version: String,
}

impl KafkaContext {
    pub async fn shared() -> anyhow::Result<std::sync::Arc<Self>> {
        let (bootstrap_servers, version) = (std::env::var("KAFKA_HOST")?, std::env::var("KAFKA_VERSION")?);
        Ok(Self { bootstrap_servers, version }.into())
    }
}
"""
# The addresses at which rdkafka's tests assume that no server runs. A port that this process reserves replaces them.
RDKAFKA_CLOSED_ADDRESSES = r'"(127\.0\.0\.1:1|localhost:47021|noexist)"'
RUST_OUTCOMES = {"ok": PASSED, "FAILED": FAILED, "ignored": SKIPPED}


def run_kafka_python_suite() -> SuiteResult:
    """Runs the integration tests in kafka-python's source distribution."""
    sources = unpack_kafka_python()
    settings = {"auto_create_topics_enable": "true", "num_partitions": 4}
    settings |= {"group_min_session_timeout_ms": 1000, "group_initial_rebalance_delay_ms": 0}
    # The suite's own broker fixture also sets an authorizer, which the ACL tests need.
    settings |= {"authorizer_class_name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    settings |= {"super_users": "User:ANONYMOUS"}
    with server(FOLDER / "server-kafka-python", **settings) as port:
        selection = ["test/integration", *(f"--ignore={file}" for file in KAFKA_PYTHON_SECURITY_TESTS)]
        outcomes = run_pytest(sources, selection, {"KAFKA_URI": f"kafka://127.0.0.1:{port}"}, "kafka-python")
    certificates = make_certificates(sources / "certificates")
    settings |= {"allow_everyone_if_no_acl_found": "true"}
    folder = FOLDER / "server-kafka-python-secured"
    with secured_server(folder, certificates, "alice", "alice-secret", **settings) as ports:
        environment = {f"PORT_{protocol}": str(port) for protocol, port in ports.items()}
        environment |= {"CERTIFICATES": str(certificates), "PYTHONPATH": str(Path(__file__).parent / "plugins")}
        selection = [*KAFKA_PYTHON_SECURITY_TESTS, "-p", "secured_broker"]
        outcomes |= run_pytest(sources, selection, environment, "kafka-python-secured")
    return suite_result("kafka-python", KAFKA_PYTHON_VERSION, outcomes)


def run_pytest(sources: Path, selection: list[str], environment: dict[str, str], name: str) -> dict[str, str]:
    """Runs the selected kafka-python tests and returns the outcome of each."""
    report = FOLDER / f"{name}.xml"
    report.unlink(missing_ok=True)
    environment = environment | {"KAFKA_VERSION": KAFKA_VERSION, "KAFKA_ROOT": "/"}
    command = [str(prepare_kafka_python_venv()), "-m", "pytest", *selection, "-q"]
    command += ["--timeout=60", "--timeout-method=signal", f"--junitxml={report}"]
    run(command, sources, environment, f"{name}.log")
    outcomes = parse_junit_report(report)
    failed = {test for test, outcome in outcomes.items() if outcome == FAILED}
    if 0 < len(failed) <= KAFKA_PYTHON_RERUNS_MAX:
        print(f"compat: kafka-python: rerunning failed tests: {', '.join(sorted(failed))}")
        run([*command, "--last-failed"], sources, environment, f"{name}-repeated.log")
        outcomes |= {test: outcome for test, outcome in parse_junit_report(report).items() if test in failed}
    return outcomes


def parse_junit_report(report: Path) -> dict[str, str]:
    """Returns the outcome of each test in a pytest JUnit report, keyed by `file::name`."""
    outcomes = {}
    for case in ElementTree.parse(report).getroot().iter("testcase"):
        file = case.attrib["classname"].split(".")[2]
        has_failed = any(case.find(kind) is not None for kind in ("failure", "error"))
        outcome = FAILED if has_failed else SKIPPED if case.find("skipped") is not None else PASSED
        outcomes[f"{file}.py::{case.attrib['name']}"] = outcome
    return outcomes


def unpack_kafka_python() -> Path:
    sources = FOLDER / f"kafka_python-{KAFKA_PYTHON_VERSION}"
    if not sources.is_dir():
        FOLDER.mkdir(parents=True, exist_ok=True)
        package = f"kafka-python=={KAFKA_PYTHON_VERSION}"
        command = [sys.executable, "-m", "pip", "download", "--quiet", "--no-binary", ":all:", "--no-deps", package]
        subprocess.run(command, cwd=FOLDER, check=True)
        with tarfile.open(FOLDER / f"{sources.name}.tar.gz") as archive:
            archive.extractall(FOLDER, filter="data")
    (sources / "test" / "__init__.py").touch()
    (sources / "test" / "service.py").write_text(SERVICE_STUB)
    return sources


def prepare_kafka_python_venv() -> Path:
    """Creates or updates a virtual environment with the suite's dependencies, and returns its interpreter."""
    environment, requirements = FOLDER / "venv", Path(__file__).parent / "requirements.txt"
    ready = environment / ".ready"
    if not ready.is_file() or ready.read_text() != requirements.read_text():
        subprocess.run([sys.executable, "-m", "venv", "--clear", str(environment)], check=True)
        install = [
            str(environment / "bin" / "python"),
            "-m",
            "pip",
            "install",
            "--quiet",
            "--requirement",
            str(requirements),
        ]
        subprocess.run(install, check=True)
        ready.write_text(requirements.read_text())
    return environment / "bin" / "python"


def run_rskafka_suite() -> SuiteResult:
    """Runs the integration tests of the rskafka crate."""
    sources, version = unpack_crate("rskafka")
    # The crate pins an old toolchain, and its locked version of rsasl does not compile with other toolchains.
    (sources / "rust-toolchain.toml").unlink(missing_ok=True)
    subprocess.run(["cargo", "update", "--quiet", "--package", "rsasl"], cwd=sources, check=True)
    with server(FOLDER / "server-rskafka", auto_create_topics_enable="false") as port:
        environment = {"TEST_INTEGRATION": "1", "TEST_BROKER_IMPL": "kafka", "KAFKA_CONNECT": f"127.0.0.1:{port}"}
        outcomes = cargo_test(sources, ["--features", "full"], 4, environment, "rskafka.log")
    return suite_result("rskafka", version, outcomes | run_rskafka_security_tests(sources))


def run_rskafka_security_tests(sources: Path) -> dict[str, str]:
    """Runs rskafka's SASL and TLS tests against a secured server.

    In the main run, the SASL test passes without doing anything because it has no address, and the TLS test is
    marked as ignored.
    """
    certificates = make_certificates(sources / "certificates")
    tests = sources / "tests" / "client.rs"
    for upstream_path, file_name in RSKAFKA_CERTIFICATES.items():
        if upstream_path in (text := tests.read_text()):
            tests.write_text(text.replace(upstream_path, f"{certificates.name}/{file_name}"))
    folder, selection = FOLDER / "server-rskafka-secured", ["test_sasl", "test_tls"]
    with secured_server(folder, certificates, "admin", "admin-secret", ssl_client_auth="required") as ports:
        environment = {
            "TEST_INTEGRATION": "1",
            "TEST_BROKER_IMPL": "kafka",
            "KAFKA_CONNECT": f"localhost:{ports['SSL']}",
            "KAFKA_SASL_CONNECT": f"localhost:{ports['SASL_PLAINTEXT']}",
        }
        arguments = [*selection, "--exact", "--include-ignored"]
        outcomes = cargo_test(sources, ["--features", "full"], 2, environment, "rskafka-secured.log", arguments)
    return dict.fromkeys(selection, FAILED) | outcomes


def run_rdkafka_suite() -> SuiteResult:
    """Runs the integration tests of the rdkafka crate."""
    sources, version = unpack_crate("rdkafka")
    redirect_rdkafka_tests(sources)
    # Test with the latest librdkafka, which users of the crate get, instead of the one in the crate's lock file.
    subprocess.run(["cargo", "update", "--quiet", "--package", "rdkafka-sys"], cwd=sources, check=True)
    with server(FOLDER / "server-rdkafka", node_id=1, auto_create_topics_enable="true") as port:
        environment = {
            "KAFKA_HOST": f"127.0.0.1:{port}",
            "KAFKA_VERSION": KAFKA_VERSION,
            "CLOSED_ADDRESS": f"127.0.0.1:{free_ports(1)[0]}",
        }
        outcomes = cargo_test(sources, [], 2, environment, "rdkafka.log")
    return suite_result("rdkafka", version, outcomes)


def redirect_rdkafka_tests(sources: Path) -> None:
    """Makes rdkafka's tests take every address from the environment."""
    edit(sources / "tests" / "utils" / "containers.rs", r"(?s).+", CONTAINERS_STUB)
    edit(sources / "Cargo.toml", r"\[dev-dependencies.testcontainers-modules\]\n(.+\n)+", "")
    for file in (sources / "tests").glob("*.rs"):
        edit(file, RDKAFKA_CLOSED_ADDRESSES, 'std::env::var("CLOSED_ADDRESS").unwrap().as_str()')


def edit(file: Path, pattern: str, replacement: str) -> None:
    """Writes the file only if it changes, because Cargo compiles a file again when its time changes."""
    text = file.read_text()
    if (edited := re.sub(pattern, replacement, text)) != text:
        file.write_text(edited)


def unpack_crate(name: str) -> tuple[Path, str]:
    """Copies the crate that Cargo fetched for the Rust client programs. Returns the copy's path and version."""
    manifest = str(CLIENTS / "rust" / "Cargo.toml")
    command = ["cargo", "metadata", "--format-version", "1", "--locked", "--manifest-path", manifest]
    packages = json.loads(subprocess.run(command, check=True, capture_output=True).stdout)["packages"]
    package = next(package for package in packages if package["name"] == name)
    copy = FOLDER / f"{name}-{package['version']}"
    if not copy.is_dir():
        shutil.copytree(Path(package["manifest_path"]).parent, copy)
        with (copy / "Cargo.toml").open("a") as manifest_of_copy:
            manifest_of_copy.write("\n[workspace]\n")  # Keeps it out of chronik's workspace.
    return copy, package["version"]


def cargo_test(
    sources: Path,
    options: list[str],
    threads: int,
    environment: dict[str, str],
    log: str,
    selection: Sequence[str] = (),
) -> dict[str, str]:
    """Runs a crate's integration tests, or only those in `selection`, and returns the outcome of each."""
    environment = environment | {"CARGO_TARGET_DIR": str(FOLDER / "cargo"), "CARGO_INCREMENTAL": "0"}
    # Optimising librdkafka and generating debug information would take most of the build time.
    environment |= {"CFLAGS": "-O0", "CARGO_PROFILE_DEV_DEBUG": "false"}
    build = ["cargo", "test", "--quiet", "--test", "*", *options]
    subprocess.run([*build, "--no-run"], cwd=sources, env=os.environ | environment, check=True, timeout=BUILD_SECONDS)
    command = [
        "cargo",
        "test",
        "--test",
        "*",
        *options,
        "--no-fail-fast",
        "--",
        f"--test-threads={threads}",
        *selection,
    ]
    output = run(command, sources, environment, log)
    found = re.findall(r"^test (\S+)(?: - should panic)? \.\.\. (ok|FAILED|ignored)", output, re.MULTILINE)
    return {name: RUST_OUTCOMES[outcome] for name, outcome in found}


def run(command: list[str], folder: Path, environment: dict[str, str], log: str) -> str:
    """Runs a suite, ignoring its exit status. Writes its output to the file `log` and returns it."""
    completed = subprocess.run(
        command,
        cwd=folder,
        env=os.environ | environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=RUN_SECONDS,
        check=False,
    )
    (FOLDER / log).write_text(completed.stdout)
    return completed.stdout


def suite_result(client: str, version: str, outcomes: dict[str, str]) -> SuiteResult:
    """Returns the result of a suite, in which the tests that match `EXCEPTIONS` are marked as excluded."""
    excluded = {
        test: pattern for test in outcomes for pattern in EXCEPTIONS[client] if fnmatch.fnmatchcase(test, pattern)
    }
    return SuiteResult(client, version, outcomes, excluded)


SUITES = {"kafka-python": run_kafka_python_suite, "rskafka": run_rskafka_suite, "rdkafka": run_rdkafka_suite}
