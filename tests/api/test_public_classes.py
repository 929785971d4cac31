"""Exported classes name a public module, in which pickle, `typing` and `inspect` find them."""

import importlib
import inspect
import pickle
import pkgutil
import pydoc
import typing
from datetime import timedelta
from unittest import mock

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

MODULES = [
    module.name
    for module in pkgutil.walk_packages(chronik.__path__, "chronik.")
    if not any(part.startswith("_") for part in module.name.split("."))
]


def is_own(value):
    return (getattr(value, "__module__", None) or "").startswith("chronik")


def definitions(module):
    """Yields the public classes and functions of a module, and the methods and properties of those classes."""
    for name in list(vars(module)):
        # A fixture wraps its function.
        value = inspect.unwrap(getattr(module, name))
        if name.startswith("_") or not is_own(value) or not (inspect.isclass(value) or inspect.isfunction(value)):
            continue
        yield value
        for member_name in dir(value) if inspect.isclass(value) else ():
            member = getattr(value, member_name, None)
            member = getattr(member, "fget", member)
            is_public = member_name.endswith("__") or not member_name.startswith("_")
            if is_public and inspect.isroutine(member) and is_own(member):
                yield member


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


@pytest.mark.parametrize("name", MODULES)
def test_every_public_annotation_can_be_evaluated(name):
    module = importlib.import_module(name)
    found = list(definitions(module))
    assert found
    for value in found:
        typing.get_type_hints(value)
        # A class is covered by its constructor. Some inherit a built-in one, which has no signature.
        if not inspect.isclass(value):
            inspect.signature(value)
    pydoc.render_doc(module)


def test_an_async_method_that_opens_a_block_has_the_annotations_of_the_blocking_method():
    assert chronik.AsyncNode.crash.__annotations__ == chronik.Node.crash.__annotations__


@pytest.mark.parametrize("name", ["Cluster", "AsyncCluster"])
def test_mock_checks_calls_against_the_signatures(name):
    with mock.patch(f"chronik.{name}", autospec=True), pytest.raises(TypeError, match="'topik'"):
        getattr(chronik, name)(3).leader("orders", topik="orders")


def test_exported_aliases_work_at_run_time():
    assert not [name for name in chronik.__all__ if isinstance(getattr(chronik, name), typing.TypeAliasType)]
    assert typing.get_args(chronik.Durability) == ("fsync", "os")
    assert isinstance(timedelta(seconds=1), chronik.Duration)


def test_the_name_of_record_in_pickles_of_release_0_5_still_resolves():
    assert pickle.loads(b"cchronik._kafka.protocol.batch\nRecord\n.") is chronik.Record
