"""`python -m tests.tools.compat`: runs all compatibility tests and writes the result to `target/compat.md`.

The exit status is 0 if all tests passed, apart from the listed exceptions, and the result equals `table.md`,
which the manual also shows. `--only` selects systems, upstream suites, or `clients` for the scenarios, and
skips that comparison. `--accept` writes the new result to `table.md` and `docs/reference/clients.md`.
"""

import argparse
import signal
import sys
from collections.abc import Iterable

from tests.support.paths import ROOT

from .exceptions import EXCEPTIONS
from .report import FAILED, ClientResult, SuiteResult, render_table
from .scenarios import run_all
from .suites import FOLDER, SUITES
from .systems.run import SYSTEMS, run_system

TABLE = ROOT / "target" / "compat.md"
PAGE = ROOT / "docs" / "reference/clients.md"
EXPECTED = ROOT / "tests" / "tools" / "compat" / "table.md"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.compat", description="Every client against chronik.")
    parser.add_argument("--only", nargs="*", choices=["clients", *SYSTEMS, *SUITES], default=[])
    parser.add_argument(
        "--accept", action="store_true", help="put the table of this run into docs/reference/clients.md"
    )
    options = parser.parse_args()
    only = options.only
    # Unwinds the stack, which stops the servers and systems.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    FOLDER.mkdir(parents=True, exist_ok=True)
    clients = run_all() if "clients" in only or not only else []
    systems = [run_system(name) for name in SYSTEMS if name in only or not only]
    suites = [run() for name, run in SUITES.items() if name in only or not only]
    table_text = render_table(clients, systems, suites, EXCEPTIONS)
    TABLE.write_text(table_text)
    print(table_text)
    if options.accept and not only:
        save_as_expected_table(table_text)
    problems = [*client_problems(clients), *suite_problems(suites)]
    problems += [f"{system.system}: {system.problem}" for system in systems if system.problem is not None]
    if not only and table_text != EXPECTED.read_text():
        problems.append(f"{TABLE} differs from {EXPECTED}; `--accept` puts the new table there and into {PAGE}")
    for problem in problems:
        print(f"compat: {problem}")
    return 1 if problems else 0


def save_as_expected_table(table_text: str) -> None:
    expected, page = EXPECTED.read_text(), PAGE.read_text()
    PAGE.write_text(page.replace(expected, table_text))
    EXPECTED.write_text(table_text)


def client_problems(clients: Iterable[ClientResult]) -> list[str]:
    return [
        f"{client.client}: {scenario} {outcome}"
        for client in clients
        for scenario, outcome in client.outcomes.items()
        if outcome == FAILED
    ]


def suite_problems(suites: Iterable[SuiteResult]) -> list[str]:
    problems = []
    for suite in suites:
        problems += [f"{suite.client}: {test} {suite.outcomes[test]}" for test in suite.failed()]
        if suite.passed() == 0:
            problems.append(f"{suite.client}: no test passed; see its log in {FOLDER}")
    return problems


if __name__ == "__main__":
    sys.exit(main())
