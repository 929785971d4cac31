"""Derives the README's figures and the charts from the tables of the benchmarks page, so that each has one source."""

import re
from pathlib import Path

from tests.support.paths import DOCS, ROOT

from . import chart, line_chart
from .page import PAGE, Table, read_tables
from .tables import CHRONIK, KAFKA, KFAKE, LINEARIZABLE, LOCAL, MOCK, RELATIVE, Cells, from_markdown, to_markdown

README = ROOT / "README.md"
CHART = DOCS / "images" / "benchmarks.svg"
BACKLOG_CHART = DOCS / "images" / "backlog-by-rtt.svg"
LATENCY_CHART = DOCS / "images" / "latency-by-load.svg"

# The measured part of the README's table of alternatives. The table `startup` has the same rows.
ALTERNATIVE_ROWS = ("Time of the first start in a process", "Time of a later start", "Kafka APIs offered")
ALTERNATIVE_COLUMNS = {CHRONIK: CHRONIK, "Kafka container¹": KAFKA, MOCK: MOCK, "kfake¹": KFAKE}

# For each headline, its table and the start of its rows' labels. Several rows are shown as the range of their medians.
HEADLINES = {
    "Replicated writes, 6 batches of 16 kB in flight": ("workloads", "Throughput, 6 batches"),
    "Replicated writes in batches of 0.9 MB": ("workloads", "Throughput, batches of 0.9 MB"),
    "Replicated keyed records over 1,000 partitions": ("workloads", "Throughput, keyed records"),
    "Replicated writes of confluent-kafka to 6 partitions": ("producers", "Throughput, 6 partitions"),
    "Median latency of single records with `acks=1`": ("workloads", "Latency of one record at a time"),
    "Read throughput, cached backlog": ("workloads", "Read throughput, cached backlog"),
    "Writes over TLS to one node, fsync off": ("tls", "Write throughput, TLS"),
    "Producer p99 latency on one quiet node; only chronik syncs": ("cold-reads", "Producer p99 latency, quiet"),
    "Failover time after `kill -9`; Kafka's is mostly its 9 s timeout": ("failover", "Failover"),
    "Start time with 8 GB after `kill -9`; Kafka's includes that timeout": (
        "restart",
        "Start time with 8 GB, after `kill -9`",
    ),
    "Memory per partition, with 10,000 partitions": ("partitions", "Memory per partition"),
}

# For each pair of bars, its table and its row. A lower figure must be the better one.
BARS = {
    "Start of a test cluster, after the first in a process": ("startup", "Time of a later start"),
    "Start time with 8 GB after kill -9, with Kafka's 9 s timeout": (
        "restart",
        "Start time with 8 GB, after `kill -9`",
    ),
    "Start time with 10,000 partitions": ("partitions", "Start time with 10,000 partitions, until the last is served"),
    "Failover, with Kafka's 9 s timeout": ("failover", "Failover time after `kill -9` of the leader"),
    "Catch-up time of a node that is 3 GB behind": ("catch-up", "Catch-up time of a node that is 3 GB behind"),
    "Producer p99 latency, quiet; only chronik syncs": ("cold-reads", "Producer p99 latency, quiet"),
    "Producer p99 latency during cold reads": ("cold-reads", "Producer p99 latency during cold reads"),
    "Memory per partition": ("partitions", "Memory per partition"),
}


def publish(page: str) -> None:
    """Writes the benchmarks page, the README and the charts, or none of them if the page lacks a headline's figure."""
    for path, text in {PAGE: page, **derived_files(page)}.items():
        path.write_text(text)


def derived_files(page: str) -> dict[Path, str]:
    """Returns the contents that the README and the charts must have for this text of the benchmarks page."""
    tables = read_tables(page)
    bars = [
        chart.Pair(title, tables[name].origin, tables[name].median(row, CHRONIK), tables[name].median(row, KAFKA))
        for title, (name, row) in BARS.items()
    ]
    readme = _with_headlines(_with_alternatives(README.read_text(), tables["startup"]), tables)
    distant = tables["backlog"].median("Read throughput at an RTT of 30 ms", LINEARIZABLE)
    readme = re.sub(r"(?<=from its leader, confluent-kafka reads a backlog at ).*?B/s", distant, readme)
    comparison = chart.render("Shorter is better. Each pair of bars has its own scale.", (CHRONIK, KAFKA), bars)
    latency = line_chart.render(
        "End-to-end p99 latency by offered load, on a logarithmic scale. Lower is better.",
        tables["offered-load"],
        {CHRONIK: f"{CHRONIK}, which syncs", KAFKA: f"{KAFKA}, which does not"},
    )
    return {README: readme, CHART: comparison, BACKLOG_CHART: _backlog_chart(tables["backlog"]), LATENCY_CHART: latency}


def _backlog_chart(table: Table) -> str:
    pairs = [
        chart.Pair(row, "" if index else table.origin, table.median(row, LINEARIZABLE), table.median(row, LOCAL))
        for index, row in enumerate(table.cells)
    ]
    heading = "Reading a backlog at a follower, by round-trip time between nodes. Longer is better."
    return chart.render(heading, (LINEARIZABLE, LOCAL), pairs, shared_scale=True)


def _with_alternatives(readme: str, startup: Table) -> str:
    table = _table_under(readme, "Compared with the alternatives")
    cells = from_markdown(table)
    for row in ALTERNATIVE_ROWS:
        cells[row] |= {heading: startup.median(row, column) for heading, column in ALTERNATIVE_COLUMNS.items()}
    readme = readme.replace(table, to_markdown(cells, ""))
    return re.sub(r"(?<=are for )release .*(?=\.\n)", startup.origin, readme)


def _with_headlines(readme: str, tables: dict[str, Table]) -> str:
    """Names the release and the machine once below the table, or in a column if they differ between its rows."""
    cells = _headlines(tables)
    origins = {title: tables[name].origin for title, (name, _) in HEADLINES.items()}
    origin, *others = set(origins.values())
    if others:
        origin = "the release and the machine in the last column"
        cells = {title: row | {"Measured with": origins[title]} for title, row in cells.items()}
    readme = readme.replace(_table_under(readme, "Performance"), to_markdown(cells, ""))
    return re.sub(r"(?<=These are medians for ).*(?=\.\n)", origin, readme)


def _headlines(tables: dict[str, Table]) -> Cells:
    cells = {}
    for title, (name, prefix) in HEADLINES.items():
        table = tables[name]
        rows = [row for row in table.cells if row.startswith(prefix)]
        cells[title] = {column: _span([table.median(row, column) for row in rows]) for column in (CHRONIK, KAFKA)}
        if RELATIVE in table.cells[rows[0]]:
            cells[title][CHRONIK] += f" ({_span([table.median(row, RELATIVE) for row in rows])} times Kafka's)"
    return cells


def _span(figures: list[str]) -> str:
    low, high = min(figures, key=chart.quantity), max(figures, key=chart.quantity)
    return low if low == high else f"{low.removesuffix(' ' + high.split()[-1])} to {high}"


def _table_under(readme: str, heading: str) -> str:
    match = re.search(r"^(\|.*\n)+", readme.partition(f"## {heading}\n")[2], re.MULTILINE)
    if match is None:
        raise LookupError(f'{README} has no table under the heading "{heading}"')
    return match[0]


if __name__ == "__main__":
    publish(PAGE.read_text())
