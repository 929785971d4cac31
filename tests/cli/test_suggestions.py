"""Suggestions for users who pass the options of Kafka's scripts or who mistype a name."""

import pytest

from tests.support.cli import run


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("topic list", "unknown command 'topic'; did you mean 'topics'?"),
        ("topics craete orders", "unknown action 'craete'; did you mean 'create'?"),
        ("cluster descibe", "did you mean 'describe'?"),
        ("groups xyz", "expected one of list, describe, reset, delete"),
        ("consume orders --folow", "unknown option --folow; did you mean '--follow'?"),
        ("run --port auto --nodse 3 -- true", "unknown option --nodse; did you mean '--nodes'?"),
        ("consume orders --from-beginning", "starts at the beginning by default"),
        ("consume --topic orders", "as in `chronik consume orders`"),
        ("consume orders --max-messages=3", "use --count"),
        ("consume orders --property print.key=true", "use --key-separator"),
        ("produce orders --broker-list x", "use --bootstrap-server"),
        ("topics --create --topic orders", "use `chronik topics create NAME`"),
        ("groups reset billing --to-earliest", "use --to beginning"),
    ],
)
def test_unknown_command_or_option_gets_a_suggestion(chronik_cluster, line, message):
    (error,) = run(chronik_cluster, line, code=2).errors.splitlines()
    assert message in error


@pytest.mark.chronik(nodes=1, topics=["orders"])
def test_produce_reports_that_it_created_a_topic(chronik_cluster):
    notice = "created topic 'ordrs', which did not exist; did you mean 'orders'?"
    assert notice in run(chronik_cluster, "produce ordrs", input=b"hello\n").errors
    assert "created" not in run(chronik_cluster, "produce ordrs", input=b"hello\n").errors
    assert run(chronik_cluster, "consume ordrs --cou 1").lines == ["hello"]
