"""A pytest plugin that keeps the garbage collector from scanning the objects that imports and collection create.

They live until the process ends, and scanning them again and again takes a fifth of a short run. Objects that tests
create are collected as usual. The module has its own folder so that nested runs can have it on PYTHONPATH.
"""

import gc
from collections.abc import Generator

import pytest

gc.disable()


@pytest.hookimpl(hookwrapper=True)
def pytest_collection() -> Generator[None]:
    yield
    gc.freeze()
    gc.enable()
