"""How Kafka derives an identity from a certificate subject, JAAS text, mapping rule, address or signed token.

`cases.py` generates the inputs, and `Identities.java` passes them to Kafka's own classes; no broker is needed. The
results are recorded in `kafka-VERSION/identities`, and `rust/chronik-security/tests/parity.rs` compares chronik
with them. That file also lists the intentional differences, which `on_purpose.toml` does only for responses.
"""

import json
import subprocess
from pathlib import Path
from typing import Any

from tests.support.apache_kafka import TIMEOUT_SECONDS, java

from .. import recording
from .cases import KINDS

NAME = "identities"
FOLDER = recording.FOLDER / NAME


def read_recording(kind: str) -> list[dict[str, Any]]:
    """Returns the recorded cases of one kind, each with Kafka's result under `kafka`."""
    return [json.loads(line) for line in (FOLDER / f"{kind}.jsonl").read_text().splitlines()]


def compare_with_recording(*, record: bool) -> list[str]:
    """Runs every case in the JVM. Records the results, or returns those that differ from the recording."""
    cases = [(kind, case) for kind, generate in KINDS.items() for case in generate()]
    lines = "\n".join(json.dumps({"kind": kind} | case) for kind, case in cases)
    command = java("-Dorg.slf4j.simpleLogger.defaultLogLevel=error", str(Path(__file__).with_name("Identities.java")))
    output = subprocess.run(command, input=lines.encode(), stdout=subprocess.PIPE, check=True, timeout=TIMEOUT_SECONDS)
    results: dict[str, list[dict[str, Any]]] = {kind: [] for kind in KINDS}
    for (kind, case), line in zip(cases, output.stdout.splitlines(), strict=True):
        results[kind].append(case | {"kafka": json.loads(line)})
    if record:
        FOLDER.mkdir(exist_ok=True)
        for kind, kind_results in results.items():
            (FOLDER / f"{kind}.jsonl").write_text("".join(json.dumps(case) + "\n" for case in kind_results))
    return [
        f"{NAME}/{kind}: the JVM returns {actual}, but the recording has {recorded}"
        for kind, kind_results in results.items()
        for actual, recorded in zip(kind_results, read_recording(kind), strict=True)
        if actual != recorded
    ]
