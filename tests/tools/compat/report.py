"""The table of what passed, as docs/clients.md shows it."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"


@dataclass(frozen=True)
class Feature:
    """One column: what a client can do, and the classes of `clients.scenarios` that show it."""

    title: str
    classes: tuple[str, ...]


FEATURES = (
    Feature("produce, consume", ("ProduceConsume",)),
    Feature("follower read", ("RackFollowerReads", "PinnedFollowerReads")),
    Feature("consumer group", ("ConsumerGroups",)),
    Feature("share group", ("ShareGroups",)),
    Feature("transaction", ("Transactions",)),
    Feature("exactly-once copy", ("ExactlyOnceCopy",)),
    Feature("admin", ("TopicAdmin",)),
    Feature("SASL", ("SaslAuth",)),
    Feature("certificate", ("CertificateAuth",)),
)
# How a client comes to the follower.
PASSED_LABELS = {"RackFollowerReads": "by rack", "PinnedFollowerReads": "by address"}


@dataclass
class ClientResult:
    """What a client did: the outcome by scenario class."""

    client: str
    version: str
    outcomes: dict[str, str] = field(default_factory=dict)

    def cell(self, feature: Feature) -> str:
        """What the table says; empty where the client has no such thing."""
        for name in feature.classes:
            if name in self.outcomes:
                outcome = self.outcomes[name]
                return PASSED_LABELS.get(name, "yes") if outcome == PASSED else outcome.upper()
        return ""


@dataclass
class SuiteResult:
    """What a foreign suite did: the outcome by test, and the exceptions that tests are under."""

    client: str
    version: str
    outcomes: dict[str, str]
    excluded: dict[str, str]

    def passed(self) -> int:
        """How many tests passed that are under no exception."""
        return sum(1 for test, outcome in self.outcomes.items() if outcome == PASSED and test not in self.excluded)

    def failed(self) -> list[str]:
        """The tests that did not pass and are under no exception."""
        return sorted(
            test for test, outcome in self.outcomes.items() if outcome != PASSED and test not in self.excluded
        )


def render_table(
    clients: Iterable[ClientResult], suites: Iterable[SuiteResult], reasons: dict[str, dict[str, str]]
) -> str:
    """The whole text: the scenarios, the suites, the exceptions."""
    titles = ["client", "version", *(feature.title for feature in FEATURES)]
    lines = [row(titles), row(["---"] * len(titles))]
    lines += [
        row([result.client, result.version, *(result.cell(feature) for feature in FEATURES)])
        for result in sorted(clients, key=lambda result: (result.client.lower(), result.version))
    ]
    lines += ["", row(["test suite", "version", "passed", "failed", "excluded"]), row(["---"] * 5)]
    lines += [
        row([suite.client, suite.version, str(suite.passed()), str(len(suite.failed())), str(len(suite.excluded))])
        for suite in suites
    ]
    lines += ["", "Excluded tests:", ""]
    lines += [f"- {client}, `{test}`: {reason}." for client in reasons for test, reason in reasons[client].items()]
    return "\n".join(lines) + "\n"


def row(cells: list[str]) -> str:
    """One line of a table."""
    return "| " + " | ".join(cells) + " |"
