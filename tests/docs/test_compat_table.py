"""docs/reference/clients.md shows the results of `make compat` for the pinned client versions."""

import pytest

from tests.clients.builds import HERE as CLIENTS
from tests.support.paths import ROOT
from tests.tools.compat.exceptions import EXCEPTIONS
from tests.tools.compat.scenarios import clients_of, scenario_class_of
from tests.tools.compat.systems.run import SYSTEMS

TABLE = (ROOT / "tests" / "tools" / "compat" / "table.md").read_text()
# The file that pins a client's version, keyed by the folder of the client's test program.
PINS = {
    "": ROOT / "tests" / "requirements.txt",
    "go": CLIENTS / "go" / "go.mod",
    "java": CLIENTS / "java" / "pom.xml",
    "kafkajs": CLIENTS / "kafkajs" / "package.json",
    "rust": CLIENTS / "rust" / "Cargo.toml",
}
MODULES = sorted(path.stem for path in CLIENTS.glob("test_*.py"))


def test_clients_page_contains_the_compatibility_table():
    assert TABLE in (ROOT / "docs" / "reference/clients.md").read_text()


def test_a_parametrized_test_counts_for_its_scenario():
    assert scenario_class_of("test_produced_records_are_consumed_in_order[pinned]") == "ProduceConsume"


@pytest.mark.parametrize("module", MODULES)
def test_table_lists_each_client_with_its_pinned_version(module):
    assert clients_of(module)
    for client in clients_of(module):
        assert f"| {client.name} | {client.version} |" in TABLE
        pins = PINS[client.recipe.language].read_text() + (ROOT / "Makefile").read_text()
        assert client.version in pins


@pytest.mark.parametrize("system", SYSTEMS.values(), ids=list(SYSTEMS))
def test_table_lists_each_system_with_its_pinned_versions(system):
    assert f"| {system.name} | {system.versions} | {system.guarantee.value} |" in TABLE


@pytest.mark.parametrize(
    ("client", "folder", "pin"),
    [
        ("confluent-kafka for Python", "", "confluent-kafka=={}"),
        ("franz-go `pkg/sr`", "go", "pkg/sr v{}"),
        ("`@kafkajs/confluent-schema-registry`", "kafkajs", 'confluent-schema-registry": "{}"'),
    ],
)
def test_clients_page_lists_the_pinned_versions_of_the_registry_clients(client, folder, pin):
    version = (ROOT / "docs" / "reference/clients.md").read_text().partition(f"| {client} | ")[2].split()[0]
    assert pin.format(version) in PINS[folder].read_text()


@pytest.mark.parametrize("suite", EXCEPTIONS)
def test_table_lists_every_excluded_test_with_its_reason(suite):
    for test, reason in EXCEPTIONS[suite].items():
        assert f"- {suite}, `{test}`: {reason}." in TABLE
