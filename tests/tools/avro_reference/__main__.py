"""Records what Avro's Java library, fastavro and Wire make of generated schemas and records.

    python -m tests.tools.avro_reference [--seed N]

Needs a JDK and Maven. `rust/chronik-schema/tests/avro_recorded.rs` compares chronik with the results, and describes
the files. The same seed gives the same results.
"""

import argparse
import gzip
import json
import subprocess
import sys
from pathlib import Path
from random import Random
from typing import Any

from tests.support import jdk
from tests.support.paths import ROOT
from tests.tools.avro_reference.protobuf import FileGenerator
from tests.tools.avro_reference.records import round_trip
from tests.tools.avro_reference.schemas import Generator, kind

# Avro 1.12.2 rejects a reference to a named type that is written as an object, such as `{"type": "Order"}`. chronik
# follows 1.12.1, which accepts that form, so that such schemas of older clients remain valid.
VERSION, WIRE_VERSION = "1.12.1", "7.2.2"
FOLDER = ROOT / "target" / f"avro-{VERSION}-wire-{WIRE_VERSION}"
RECORDED = ROOT / "rust/chronik-schema/tests/avro_recorded"
PAIRS, SCHEMAS, RECORDS, AVRO_LOOKUPS, PROTOBUF_LOOKUPS = 5000, 3000, 1000, 500, 100
TIMEOUT_SECONDS = 600
POM = f"""<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion><groupId>chronik</groupId><artifactId>avro</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.avro</groupId><artifactId>avro</artifactId><version>{VERSION}</version></dependency>
    <dependency>
      <groupId>com.squareup.wire</groupId><artifactId>wire-schema-jvm</artifactId><version>{WIRE_VERSION}</version>
    </dependency>
  </dependencies>
</project>
"""


def compact(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"))


def run_java(cases: list[list[Any]], format: str = "AVRO") -> list[Any]:
    """Returns the output of Reference.java for each list of schemas."""
    if not (FOLDER / "jars").is_dir():
        FOLDER.mkdir(parents=True, exist_ok=True)
        (FOLDER / "pom.xml").write_text(POM)
        download = jdk.copy_dependencies("download")
        subprocess.run(download, cwd=FOLDER, check=True, timeout=TIMEOUT_SECONDS, stdin=subprocess.DEVNULL)
        (FOLDER / "download").rename(FOLDER / "jars")
    java = (
        "java",
        "-Dslf4j.internal.verbosity=ERROR",
        "-cp",
        FOLDER / "jars/*",
        Path(__file__).with_name("Reference.java"),
        format,
    )
    texts = cases if format == "PROTOBUF" else [[compact(schema) for schema in case] for case in cases]
    lines = "".join(compact(case) + "\n" for case in texts)
    output = subprocess.run(java, input=lines.encode(), stdout=subprocess.PIPE, check=True, timeout=TIMEOUT_SECONDS)
    return [json.loads(line) for line in output.stdout.splitlines()]


def save(name: str, rows: list[list[Any]]) -> None:
    RECORDED.mkdir(exist_ok=True)
    text = "".join(compact(row) + "\n" for row in rows)
    (RECORDED / f"{name}.jsonl.gz").write_bytes(gzip.compress(text.encode(), mtime=0))
    sys.stdout.write(f"recorded {len(rows)} {name}\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    random = Random(parser.parse_args().seed)
    if tool := jdk.missing_tool():
        parser.error(f"{tool} is not installed")

    def generate(count: int) -> list[tuple[Generator, Any]]:
        return [(generator, generator.root()) for generator in (Generator(random) for _ in range(count))]

    pairs = [[schema, generator.evolved(schema)] for generator, schema in generate(PAIRS)]
    schemas = [[generator.corrupted(schema)] for generator, schema in generate(SCHEMAS)]
    results = run_java(pairs + schemas)
    save("pairs", [[*pair, result] for pair, result in zip(pairs, results[:PAIRS], strict=True)])
    save(
        "schemas", [[*schema, text and json.loads(text)] for schema, text in zip(schemas, results[PAIRS:], strict=True)]
    )

    # Top-level bytes have no length in a Kafka record, unlike in fastavro's output.
    candidates = [schema for _, schema in generate(RECORDS) if kind(schema) != "bytes"]
    valid = run_java([[schema] for schema in candidates])
    records = [(schema, round_trip(schema, random)) for schema, text in zip(candidates, valid, strict=True) if text]
    save("records", [[schema, *result] for schema, result in records if result])

    decorated = [generator.decorated(schema) for generator, schema in generate(AVRO_LOOKUPS)]
    files = [FileGenerator(random).file() for _ in range(PROTOBUF_LOOKUPS)]
    written = [["AVRO", compact(schema)] for schema in decorated] + [["PROTOBUF", text] for text in files]
    printed = run_java([[schema] for schema in decorated]) + run_java([[text] for text in files], "PROTOBUF")
    save("lookups", [[*row, text] for row, text in zip(written, printed, strict=True) if text])


if __name__ == "__main__":
    main()
