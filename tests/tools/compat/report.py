"""Renders the compatibility results as the Markdown tables in docs/reference/clients.md."""

from collections.abc import Iterable
from dataclasses import dataclass, field

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"


@dataclass(frozen=True)
class Feature:
    """One column of the table: a client feature, and the classes in `tests.clients.scenarios` that test it."""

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
# For follower reads, the table shows how the client selects the follower, instead of "yes".
PASSED_LABELS = {"RackFollowerReads": "by rack", "PinnedFollowerReads": "by address"}


@dataclass
class ClientResult:
    """The outcomes of one client, by the name of the scenario class."""

    client: str
    version: str
    outcomes: dict[str, str] = field(default_factory=dict)

    def cell(self, feature: Feature) -> str:
        """Returns the table cell for a feature. It is empty if the client has no scenario for the feature."""
        for name in feature.classes:
            if name in self.outcomes:
                outcome = self.outcomes[name]
                return PASSED_LABELS.get(name, "yes") if outcome == PASSED else outcome.upper()
        return ""


@dataclass
class SuiteResult:
    """The outcomes of an upstream suite by test name. `excluded` maps each excluded test to its pattern."""

    client: str
    version: str
    outcomes: dict[str, str]
    excluded: dict[str, str]

    def passed(self) -> int:
        """Returns the number of tests that passed and are not excluded."""
        return sum(1 for test, outcome in self.outcomes.items() if outcome == PASSED and test not in self.excluded)

    def failed(self) -> list[str]:
        """Returns the tests that failed or were skipped and are not excluded."""
        return sorted(
            test for test, outcome in self.outcomes.items() if outcome != PASSED and test not in self.excluded
        )


@dataclass
class SystemResult:
    """The outcome of the failover scenario with one system. `problem` is None if it passed."""

    system: str
    versions: str
    guarantee: str
    problem: str | None

    def row(self) -> str:
        return markdown_row([self.system, self.versions, self.guarantee, "yes" if self.problem is None else "FAILED"])


def render_table(
    clients: Iterable[ClientResult],
    systems: Iterable[SystemResult],
    suites: Iterable[SuiteResult],
    reasons: dict[str, dict[str, str]],
) -> str:
    """Returns the tables of the scenarios, the systems and the upstream suites, and the list of excluded tests."""
    titles = ["client", "version", *(feature.title for feature in FEATURES)]
    lines = [markdown_row(titles), markdown_row(["---"] * len(titles))]
    lines += [
        markdown_row([result.client, result.version, *(result.cell(feature) for feature in FEATURES)])
        for result in sorted(clients, key=lambda result: (result.client.lower(), result.version))
    ]
    lines += ["", markdown_row(["system", "version", "delivery", "with killed leaders"]), markdown_row(["---"] * 4)]
    lines += [system.row() for system in systems]
    lines += ["", markdown_row(["test suite", "version", "passed", "failed", "excluded"]), markdown_row(["---"] * 5)]
    lines += [
        markdown_row(
            [suite.client, suite.version, str(suite.passed()), str(len(suite.failed())), str(len(suite.excluded))]
        )
        for suite in suites
    ]
    lines += ["", "Excluded tests:", ""]
    lines += [f"- {client}, `{test}`: {reason}." for client in reasons for test, reason in reasons[client].items()]
    return "\n".join(lines) + "\n"


def markdown_row(cells: list[str]) -> str:
    """Returns one row of a Markdown table."""
    return "| " + " | ".join(cells) + " |"
