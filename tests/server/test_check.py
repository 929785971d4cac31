"""`--check` rejects what the start rejects, with the same message."""

import subprocess

from tests.support.servers import ENVIRONMENT, single_server


def run(server, *flags, **variables):
    command, environment = [*server.command, *flags], ENVIRONMENT | variables
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=30, check=False)


def assert_both_reject(server, message, *flags, **variables):
    checked = run(server, "--check", *flags, **variables)
    assert (checked.returncode, message in checked.stderr) == (2, True), checked.stderr
    started = run(server, *flags, **variables)
    assert started.returncode != 0
    assert message in started.stdout + started.stderr


def test_segment_size(tmp_path):
    server = single_server(tmp_path / "data")
    assert_both_reject(server, "expected 1MB to 2047MB", CHRONIK_WAL_ROTATION_SIZE="64KB")
    assert run(server, "--check", CHRONIK_WAL_ROTATION_SIZE="1MB").returncode == 0
    assert not server.data.exists()


def test_named_listener_on_the_port_of_another_listener(tmp_path):
    server = single_server(tmp_path / "data", settings={"listener.security.protocol.map": "OTHER:PLAINTEXT"})
    assert_both_reject(server, "change one of the ports", f"--raft-addr=127.0.0.1:{server.ports['OTHER']}")


def test_file_in_place_of_the_data_directory(tmp_path):
    (tmp_path / "data").touch()
    assert_both_reject(single_server(tmp_path / "data"), "not a directory")


def test_data_directory_of_another_node(tmp_path):
    with single_server(tmp_path / "data") as server:
        assert run(server, "--check").returncode == 0, "the node may be running"
    assert_both_reject(server, "it belongs to node 1, but this is node 2", "--node-id=2")
