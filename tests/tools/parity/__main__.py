"""`python -m tests.tools.parity`: runs the same scenarios against Apache Kafka and chronik and prints the differences.

The exit status is 0 if `on_purpose.toml` lists every difference and has no stale entries for the areas that ran.
Without a JDK or Maven, the comparison is skipped. `--record` saves Kafka's results for `test_parity.py`,
`--recorded` compares with the saved results and needs no JVM, and `--only` selects areas. `--kafka` uses a running
broker for the areas that have no settings of their own.
"""

import argparse
import shutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from itertools import groupby
from typing import Any

from tests.support.apache_kafka import single_kafka
from tests.support.jdk import missing_tool
from tests.support.paths import ROOT

from . import identities, recording
from .broker import wait_for_coordinators
from .compare import IntentionalDifferences, differences
from .scenarios import AREAS, SETTINGS, run_area, settings
from .subject import chronik_broker


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.parity", description="Compare chronik with Apache Kafka."
    )
    areas = (*AREAS, identities.NAME)
    parser.add_argument("--only", nargs="*", choices=areas, default=areas, metavar="AREA", help=", ".join(areas))
    parser.add_argument("--record", action="store_true", help="save Kafka's results as the recording")
    parser.add_argument("--recorded", action="store_true", help="compare with the recording, without a JVM")
    parser.add_argument("--kafka", metavar="HOST:PORT", help="use this Kafka broker instead of starting one")
    options = parser.parse_args()
    if not (options.recorded or options.kafka) and (tool := missing_tool()):
        print(f"parity: skipped, because {tool} is not installed")
        return 0
    intentional, problems, count = IntentionalDifferences.read(), [], 0
    if identities.NAME in options.only and not (options.recorded or options.kafka):
        problems += identities.compare_with_recording(record=options.record)
    for area, kafka, chronik in run_areas(options):
        found = list(differences(area, kafka, chronik))
        count += len(found)
        for difference in found:
            print(difference)
        problems += intentional.problems(area, found)
    for problem in problems:
        print(f"parity: {problem}")
    print(f"parity: {count} differences, {len(problems)} unexpected results")
    return 1 if problems else 0


def run_areas(options: argparse.Namespace) -> Iterator[tuple[str, dict[str, Any], dict[str, Any]]]:
    """Yields each area with Kafka's and chronik's results. Areas with equal settings share one pair of brokers."""
    for area_settings, areas in groupby(
        sorted((area for area in options.only if area in AREAS), key=_sorted_settings), _sorted_settings
    ):
        with ExitStack() as brokers:
            broker_settings = dict(area_settings)
            reference = options.kafka if broker_settings == SETTINGS else None
            if not (options.recorded or reference):
                reference = brokers.enter_context(kafka_broker(broker_settings))
            subject = brokers.enter_context(chronik_broker(broker_settings))
            for area in areas:
                kafka = recording.read(area) if options.recorded else recording.as_json(run_area(area, reference))
                if options.record:
                    recording.write(area, kafka)
                yield area, kafka, recording.as_json(run_area(area, subject))


@contextmanager
def kafka_broker(broker_settings: Mapping[str, str]) -> Iterator[str]:
    """Runs Apache Kafka and yields its address. Its output is kept in `target/parity/kafka.log`."""
    data = ROOT / "target" / "parity" / "kafka"
    shutil.rmtree(data, ignore_errors=True)
    with single_kafka(data, broker_settings) as kafka:
        wait_for_coordinators(kafka.address)
        yield kafka.address
    shutil.rmtree(data)


def _sorted_settings(area: str) -> list[tuple[str, str]]:
    return sorted(settings(area).items())


if __name__ == "__main__":
    sys.exit(main())
