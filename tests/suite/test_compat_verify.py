"""`make compat` rejects every output of a system that violates the system's delivery guarantee."""

import pytest

from tests.tools.compat.systems.pipeline import CheckError, Guarantee, Record
from tests.tools.compat.systems.verify import verify

EXPECTED = FIRST, OTHER_KEY, TOMBSTONE = [Record("a", "1"), Record("b", "1"), Record("a", None)]


@pytest.mark.parametrize("guarantee", list(Guarantee))
def test_records_of_different_keys_may_arrive_in_any_order(guarantee):
    verify(EXPECTED, [FIRST, TOMBSTONE, OTHER_KEY], guarantee)


@pytest.mark.parametrize("guarantee", list(Guarantee))
@pytest.mark.parametrize(
    ("received", "fault"),
    [
        ([OTHER_KEY, TOMBSTONE], "missing"),
        ([*EXPECTED, Record("b", "2")], "unexpected"),
        ([TOMBSTONE, OTHER_KEY, FIRST], "out of order"),
    ],
)
def test_wrong_output_is_rejected(received, fault, guarantee):
    with pytest.raises(CheckError, match=f"^1 of 3 records {fault}"):
        verify(EXPECTED, received, guarantee)


def test_only_at_least_once_allows_duplicates():
    verify(EXPECTED, [*EXPECTED, FIRST], Guarantee.AT_LEAST_ONCE)
    with pytest.raises(CheckError, match=r"^1 of 3 records duplicated"):
        verify(EXPECTED, [*EXPECTED, FIRST], Guarantee.EXACTLY_ONCE)
