"""Windows paths in settings and messages, and the programs that a source installation runs."""

import subprocess
import sys

import chronik
from tests.support.certificates import TokenKey, needs_openssl
from tests.support.cli import ENVIRONMENT
from tests.support.paths import ROOT
from tests.support.servers import SERVER


def test_tilde_is_the_user_profile(tmp_path):
    environment = ENVIRONMENT | {"USERPROFILE": str(tmp_path)}
    output = subprocess.check_output([SERVER, "--check", r"--data-dir=~\data"], env=environment, encoding="utf-8")
    assert str(tmp_path / "data") in output


@needs_openssl
def test_file_url_has_a_slash_before_the_drive_letter(tmp_path):
    key_set = tmp_path / "keys.json"
    key_set.write_text(TokenKey(tmp_path, "key").key_set)
    settings = ["listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=OAUTHBEARER"]
    settings.append(f"sasl.oauthbearer.jwks.endpoint.url=file:///{key_set.as_posix()}")
    command = [SERVER, "--check", *(f"--set={setting}" for setting in settings)]
    assert subprocess.call(command, env=ENVIRONMENT) == 0
    key_set.unlink()
    assert subprocess.call(command, env=ENVIRONMENT) == 2


def test_topics_with_reserved_or_colliding_file_names_survive_a_restart(tmp_path):
    names, data = ["con", "nul", "a", "A", "a."], tmp_path / "données 東京"
    with chronik.Cluster(1, data_dir=data, topics=names) as cluster:
        for name in names:
            cluster.produce(name, name)
    with chronik.Cluster(1, data_dir=data) as cluster:
        assert [record.value.decode() for name in names for record in cluster.records(name)] == names


def test_build_backend_does_not_run_bash(tmp_path):
    for name in ("bash", "cargo"):
        (tmp_path / f"{name}.cmd").write_text("@exit 1\n")
    command = [sys.executable, "-c", "import build_backend; assert build_backend.get_requires_for_build_wheel() == []"]
    environment = ENVIRONMENT | {"PATH": f"{tmp_path};{ENVIRONMENT['PATH']}", "PYTHONPATH": str(ROOT / "packaging")}
    assert subprocess.call(command, env=environment, cwd=ROOT) == 0
