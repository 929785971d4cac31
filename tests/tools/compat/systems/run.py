"""The list of systems, and their results."""

import subprocess

from confluent_kafka import KafkaException

from chronik import ChronikError

from ..report import SystemResult
from ..suites import FOLDER
from .debezium import DEBEZIUM
from .failover import run_scenario
from .flink import FLINK
from .pipeline import CheckError
from .spark import SPARK

SYSTEMS = {"debezium": DEBEZIUM, "flink": FLINK, "spark": SPARK}


def run_system(name: str) -> SystemResult:
    """Runs the scenario with one system. A failure becomes part of the result, so that the other systems still run."""
    system, problem = SYSTEMS[name], None
    try:
        run_scenario(system, FOLDER / name, lambda text: print(f"compat: {name}: {text}", flush=True))
    except (CheckError, ChronikError, KafkaException, OSError, RuntimeError, subprocess.SubprocessError) as error:
        problem = str(error)
    return SystemResult(system.name, system.versions, system.guarantee.value, problem)
