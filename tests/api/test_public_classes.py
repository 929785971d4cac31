"""Exported classes name a public module, in which pickle, `typing` and `inspect` find them."""

import inspect
import pickle
import typing

import pytest

import chronik
import chronik.testcontainers
import chronik.testing

CLASSES = [
    value
    for module in (chronik, chronik.testing, chronik.testcontainers)
    for name in module.__all__
    if inspect.isclass(value := getattr(module, name))
]


def test_exported_classes_name_a_public_module():
    assert {chronik.Record, chronik.DecodeError, chronik.testing.Connection} <= set(CLASSES)
    assert [value for value in CLASSES if "._" in value.__module__] == []


def test_pickle_and_inspect_find_exported_classes():
    for value in CLASSES:
        assert pickle.loads(pickle.dumps(value)) is value
        # Snapshot is written in Rust.
        assert value is chronik.Snapshot or f"class {value.__name__}" in inspect.getsource(value)


@pytest.mark.parametrize(
    ("owner", "name", "expected"),
    [
        (chronik.Record, "key", bytes | None),
        (chronik.Acl, "operation", chronik.AclOperation),
        (chronik.Schema, "subject", str | None),
        (chronik.ClusterOptions, "durability", chronik.Durability),
        (chronik.Cluster.__init__, "durability", chronik.Durability),
        (chronik.Cluster.produce, "return", chronik.Record),
        (chronik.testing.MetadataResult, "controller_id", int),
        (chronik.testing.Verdict, "events", int),
    ],
)
def test_annotations_resolve_at_run_time(owner, name, expected):
    assert typing.get_type_hints(owner)[name] == expected


def test_the_name_of_record_in_pickles_of_release_0_5_still_resolves():
    assert pickle.loads(b"cchronik._kafka.protocol.batch\nRecord\n.") is chronik.Record
