"""The guides and examples teach one solution for each task, and the reference marks the others as alternatives."""

import inspect
import re
from pathlib import Path

import pytest

from tests.support.markdown import code_blocks, page_name, prose
from tests.support.paths import DOCS, ROOT
from tests.tools.manual.api_reference import find_entry
from tests.tools.manual.reference_layout import CHOICES

GUIDES = [
    ROOT / "README.md",
    ROOT / "CHANGELOG.md",
    *(page for folder in ("start", "testing", "operating") for page in DOCS.glob(f"{folder}/*.md")),
    *ROOT.glob("examples/*.py"),
]
KEYWORDS = {name: choice.keyword for choice in CHOICES for name in choice.alternatives.split()}

# The uses of an alternative that are not just a call by its name.
PATTERNS = {
    "Node.client_config": r"(?<!cluster)\.client_config\(",
    "Node.rack": r"\bclient_rack=|\b(?!client\.|broker\.)\w+\.rack\b|[])]\.rack\b",
    "Fault.remove": r"\bremove\(\)",
    "Cluster.scope": r"\bscope\(|\bchronik_scoped_cluster\b",
}

# The pages that are about what only an alternative can do.
EXCEPTIONS = {
    # The error of a single response, which a client hides by retrying.
    "docs/testing/node-faults.md": {"chronik.testing.fetch_at"},
    "examples/confluent_partition.py": {"chronik.testing.fetch_at"},
    # The pinned address with credentials.
    "docs/testing/read-your-writes.md": {"Node.client_config"},
    # Applications that keep their clients between tests.
    "docs/testing/pytest.md": {"Cluster.scope"},
    "docs/testing/integrations.md": {"Cluster.scope"},
    # Returning to a state with data.
    "docs/testing/snapshots.md": {"Cluster.restore"},
    # Warnings, pitfalls and changes of the alternatives themselves.
    "docs/testing/false-passes.md": {"Cluster.reset", "Cluster.restore", "Cluster.scope"},
    "docs/testing/schemas.md": {"Cluster.reset", "Cluster.restore", "Cluster.scope"},
    "CHANGELOG.md": {"Cluster.recover", "Fault.remove", "Node.restart"},
}


def pattern(alternative: str) -> str:
    """Returns a regular expression for a call of the alternative, with its argument if it names one."""
    name, _, argument = alternative.removesuffix(")").rpartition(".")[2].partition("(")
    return PATTERNS.get(alternative, rf"\b{name}\(" + (rf"([^()]|\([^()]*\))*\b{argument}" if argument else ""))


def alternatives_in(code: str) -> set[str]:
    return {alternative for alternative in KEYWORDS if re.search(pattern(alternative), code)}


def python_code(guide: Path) -> str:
    """Returns an example, or the Python blocks and the inline code of a page."""
    if guide.suffix == ".py":
        return guide.read_text()
    blocks = [block.text for block in code_blocks(guide) if block.language == "python"]
    return "\n".join([*blocks, *re.findall(r"`([^`\n]+)`", prose(guide))])


def test_the_guides_use_an_alternative_only_where_it_is_the_subject():
    used = {page_name(guide): found for guide in GUIDES if (found := alternatives_in(python_code(guide)))}
    assert used == EXCEPTIONS, "use the preferred solution; see CHOICES in tests/tools/manual/reference_layout.py"


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ('cluster.records("orders", where=is_paid(), node=follower)', {"Cluster.records(node=)"}),
        ('cluster.records("orders"); cluster.intercept(node=follower)', set()),
        ("KafkaConsumer(client_rack=rack)", {"Node.rack"}),
        ('Consumer({"client.rack": follower.rack})', {"Node.rack"}),
        ("Consumer(follower.client_config())", {"Node.client_config"}),
        ("Consumer(cluster.client_config())", set()),
        ("fault.remove(); cluster.heal()", {"Fault.remove", "Cluster.heal"}),
    ],
)
def test_the_use_of_an_alternative_is_detected(code: str, expected: set[str]):
    assert alternatives_in(code) == expected


@pytest.mark.parametrize("alternative", KEYWORDS)
def test_the_docstring_of_an_alternative_names_what_to_prefer(alternative: str):
    _, entry = find_entry(alternative.partition("(")[0])
    section = inspect.getdoc(entry).partition("\nAlternative:\n")[2].partition("\n\n")[0]
    assert KEYWORDS[alternative] in " ".join(section.split())
