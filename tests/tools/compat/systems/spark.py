"""PySpark copies a topic with Structured Streaming. The query is `tests/clients/spark/copy_topic.py`."""

import os
import sys
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

from tests.support.environments import ensure_environment
from tests.support.listeners import HOST

from .copying import TOPICS, Copy, copying
from .java import HEAP, JVM_OPTIONS, build, download, pinned_version
from .pipeline import CheckError, Guarantee, System

CONNECTOR = "spark-sql-kafka-0-10_2.13"
# The connector must have the version of Spark, so its POM file pins both.
VERSION = pinned_version("spark/pom.xml", CONNECTOR)
# The pyspark package contains the connector's other dependencies.
ARTIFACTS = (CONNECTOR, "spark-token-provider-kafka-0-10_2.13", "kafka-clients", "commons-pool2")


def install() -> list[str]:
    folder = build("spark", *download("jars", f"-DincludeArtifactIds={','.join(ARTIFACTS)}"))
    try:
        python = ensure_environment([f"pyspark=={VERSION}"], "compat/pyspark")
    except pytest.skip.Exception as offline:
        raise CheckError(offline.msg) from None
    (submit,) = python.parents[1].glob("lib/python*/site-packages/pyspark/bin/spark-submit")
    return [
        str(submit),
        "--master=local[2]",
        f"--driver-memory={HEAP}",
        f"--driver-java-options={' '.join(JVM_OPTIONS)} -Djava.io.tmpdir=.",
        f"--driver-class-path={folder / 'jars' / '*'}",
        "--conf=spark.ui.enabled=false",
        str(folder / "copy_topic.py"),
    ]


def start(command: list[str], folder: Path, bootstrap_servers: str) -> AbstractContextManager[Copy]:
    # A developer's settings could select another installation of Spark, or a real cluster.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("SPARK_", "PYSPARK_"))}
    environment |= {"SPARK_HOME": str(Path(command[0]).parents[1]), "PYSPARK_PYTHON": sys.executable}
    environment |= {"SPARK_LOCAL_IP": HOST, "SPARK_LOCAL_HOSTNAME": HOST}
    return copying(command, folder, bootstrap_servers, environment)


# Spark's Kafka sink does not use transactions.
SPARK = System("PySpark Structured Streaming", VERSION, Guarantee.AT_LEAST_ONCE, TOPICS, install, start)
