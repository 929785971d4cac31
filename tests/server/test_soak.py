"""A short version of `make soak`, without its timings."""

from pathlib import Path

import pytest

from tests.support.platforms import needs_proc
from tests.support.tiers import long
from tests.tools.soak.run import run

pytestmark = [long("runs the soak tool"), needs_proc]


@pytest.mark.timeout(600)
def test_careless_clients_neither_exhaust_memory_nor_disturb_an_application(tmp_path: Path):
    assert run(tmp_path, size=0.01, timings=False) == []
