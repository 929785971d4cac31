"""Tokens survive a round trip through their text, and a malformed one gets an error that names the remedy."""

import pytest

import chronik
from chronik._explore.tokens import Fault, Point, format_token, parse_token


def test_a_pair_is_parsed_into_its_points():
    assert parse_token("x", "evict@Fetch:orders/0#3+slow@JoinGroup:$1[worker-1]#2") == (
        Fault("evict", Point("Fetch", "orders", 0, None, 3)),
        Fault("slow", Point("JoinGroup", 1, None, "worker-1", 2)),
    )


@pytest.mark.parametrize("name", ["a+b", "a/0", "$1", "é #1]", "50%", "", "line\nbreak", 7])
def test_any_name_survives_a_round_trip(name):
    schedule = (Fault("evict", Point("OffsetCommit", name, None, name, 1)),)
    token = format_token(schedule)
    assert token.isascii()
    assert token.isprintable()
    assert parse_token("x", token) == schedule


@pytest.mark.parametrize(
    ("token", "message"),
    [
        ("", "is not a fault; expected KIND@API:SUBJECT#NUMBER"),
        ("evict@Fetch:orders/0", "is not a fault"),
        ("evict@Fetch:orders/0#0", "is not a fault"),
        ("evict@Fetch:orders/0#" + "9" * 5000, "is not a fault"),
        ("evcit@Fetch:orders/0#1", "unknown fault 'evcit'; did you mean 'evict'"),
        ("lag@Produce:orders/0#1", "lag cannot fall at the API in 'lag@Produce:orders/0#1'; expected one of Fetch"),
        ("error@EndTxn:t#1", "wrong error for EndTxn; expected error.COORDINATOR_LOAD_IN_PROGRESS, "),
        ("lag.NOT_COORDINATOR@Fetch:a/0#1", "wrong error for Fetch; expected lag"),
        ("lag@Fetch:orders#1", "expected TOPIC/PARTITION"),
        ("evict@SyncGroup:billing/0#1", "expected a name without a partition"),
        ("lag@Fetch:a/0#1+lag@Fetch:a/0#1", "the same fault twice"),
        ("+" * 100_000, "more than 16 faults"),
    ],
    ids=lambda value: value[:30],
)
def test_a_malformed_token_is_rejected(token, message):
    with pytest.raises(chronik.InvalidValueError) as raised:
        parse_token("--replay", token)
    assert str(raised.value).startswith("--replay: ")
    assert message in str(raised.value)
    assert len(str(raised.value)) < 400
