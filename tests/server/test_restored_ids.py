"""A restored cluster assigns no schema id that the lost cluster may have assigned."""

import shutil

import pytest

from tests.support.backups import command, serve
from tests.support.registry import Registry, record
from tests.support.tiers import slow

pytestmark = slow("makes a backup and starts a server twice")

SKIPPED = 1_000_000
IMPORTED = 7 * SKIPPED


def register(server, subject):
    return Registry.of(server).register(subject, record("id"))[0]


def restore(tmp_path, *backup_flags):
    command(tmp_path / "old", "backup", tmp_path / "backup", *backup_flags)
    consent = ["--accept-loss"] if "--allow-incomplete" in backup_flags else []
    assert "skips a range of schema ids" in command(tmp_path / "new", "restore", tmp_path / "backup", *consent)
    return serve(tmp_path / "new")


def test_every_context_continues_above_a_gap(tmp_path):
    with serve(tmp_path / "old") as server:
        registry = Registry.of(server)
        registry.ok("PUT", "/mode/imported", mode="IMPORT")
        registry.register("imported", record("old"), id=IMPORTED)
    with restore(tmp_path) as server:
        assert register(server, "orders") == IMPORTED + SKIPPED + 1
        assert register(server, ":.later:orders") == SKIPPED + 1


@pytest.mark.parametrize("has_schemas", [False, True])
def test_ids_are_skipped_without_a_replica_of_the_registry(tmp_path, has_schemas):
    with serve(tmp_path / "old") as server:
        assert not has_schemas or register(server, "orders") == 1
    for replica in {path.parent for path in (tmp_path / "old").glob("*/*.log") if b"keytype" in path.read_bytes()}:
        shutil.rmtree(replica)
    with restore(tmp_path, "--allow-incomplete") as server:
        assert Registry.of(server).get("/subjects") == []
        assert register(server, "orders") == SKIPPED + 1
