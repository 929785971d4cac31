"""The benchmark driver writes the manual's tables, and the README and the charts agree with them."""

import logging
import os
import re
import subprocess
import sys
import threading
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from chronik.testing import Connection, decode_records, encode_batch
from tests.support.disks import NO_DISK_FAULTS, can_delay_disks
from tests.support.paths import ROOT
from tests.support.servers import SERVER, Servers, single_server
from tests.support.tiers import long
from tests.tools.bench import jit, machine, raw_load
from tests.tools.bench.brokers import create_topic
from tests.tools.bench.headlines import BACKLOG_CHART, CHART, LATENCY_CHART, README, derived_files
from tests.tools.bench.measurements import TABLES, offered_load, python_api, workloads
from tests.tools.bench.page import PAGE, Table, read_tables, replace_table, update_published_rows
from tests.tools.bench.tables import CHRONIK, KAFKA, Sample, exceeded_limits, format_figure, ratios, summarize


def test_the_readme_and_the_charts_show_the_figures_of_the_tables():
    for path, text in derived_files(PAGE.read_text()).items():
        assert path.read_text() == text, "run: .venv/bin/python -m tests.tools.bench.headlines"


def test_every_table_has_a_measurement_and_names_its_release():
    tables = read_tables(PAGE.read_text())
    assert tables.keys() <= TABLES.keys()
    assert [name for name, table in tables.items() if not table.caption.startswith("release ")] == []


def test_a_new_result_replaces_only_its_table_and_reaches_the_readme_and_the_chart():
    page = PAGE.read_text()
    old = read_tables(page)["failover"]
    (row,) = old.cells
    samples = [*(Sample(row, CHRONIK, value, "s") for value in (0.061, 0.099, 0.062)), Sample(row, KAFKA, 77.0, "s")]
    changed = replace_table(page, Table("failover", "release 9.9 on Z80; 3 rounds", summarize(samples)))
    assert f"| {row} | 62 ms (61 to 99) | 77 s |\n" in changed
    assert replace_table(changed, old) == page
    files = derived_files(changed)
    assert "| 62 ms | 77 s | release 9.9 on Z80 |\n" in files[README]
    assert "These are medians for the release and the machine in the last column.\n" in files[README]
    assert ">62 ms<" in files[CHART]


def test_the_page_and_the_readme_name_the_release_once_if_all_tables_share_it():
    page = PAGE.read_text()
    for table in read_tables(page).values():
        page = replace_table(page, table._replace(caption="release 9.9 on Z80; 3 rounds"))
    assert re.findall(r".*Z80.*", page) == ["The figures are for release 9.9 on Z80."]
    performance = derived_files(page)[README].partition("## Performance\n")[2]
    assert re.findall(r".*Z80.*", performance) == ["These are medians for release 9.9 on Z80."]


def test_the_bars_of_the_backlog_chart_share_one_scale():
    cells = {
        "RTT of 0 ms": {"linearizable": "500 MB/s (400 to 600)", "local": "1,000 MB/s"},
        "Read throughput at an RTT of 30 ms": {"linearizable": "0.00 MB/s", "local": "100 MB/s"},
    }
    page = replace_table(PAGE.read_text(), Table("backlog", "release 9.9 on Z80", cells))
    chart = derived_files(page)[BACKLOG_CHART]
    assert re.findall(r'<rect class="(?:first|second)".* width="(\d+)"', chart) == ["250", "500", "1", "50"]
    assert ">500 MB/s<" in chart


def test_the_latency_chart_has_a_linear_load_axis_and_a_logarithmic_time_axis():
    cells = {
        "Latency at 10 MB/s": {CHRONIK: "10 ms (5 to 20)", KAFKA: "0.10 s"},
        "Latency at 40 MB/s": {CHRONIK: "0.10 s", KAFKA: "1.0 s"},
    }
    page = replace_table(PAGE.read_text(), Table("offered-load", "release 9.9 on Z80", cells))
    chart = derived_files(page)[LATENCY_CHART]
    assert '"first" points="233,304 680,188"' in chart
    assert '"second" points="233,188 680,72"' in chart
    assert 'y="192">100 ms<' in chart


def test_a_stall_of_the_open_loop_counts_for_every_record_that_it_delays():
    in_flight = []

    def receive():
        return [in_flight.pop(0) for _ in range(len(in_flight))]

    clock = iter([0, 10, 10]).__next__
    latencies = offered_load.open_loop(lambda _, scheduled: in_flight.append(scheduled), receive, 1, 4, clock)
    assert latencies == [10, 9, 8, 7]


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_a_round_is_repeated_while_a_compiler_thread_runs_and_its_time_is_not_the_brokers(monkeypatch):
    monkeypatch.setattr(jit, "COMPILER_CORES_MAX", 1e-6)
    monkeypatch.setattr(jit, "_seen", {})
    pid, rounds = os.getpid(), []

    def compile_code():
        Path("/proc/thread-self/comm").write_text("C2 CompilerThread0")
        before = jit.compiler_cpu_seconds(pid)
        while jit.compiler_cpu_seconds(pid) < before + 0.05:
            pass
        Path("/proc/thread-self/comm").write_text("ended")

    def measure():
        rounds.append(threading.Thread(target=compile_code if len(rounds) < 2 else None))
        rounds[-1].start()
        rounds[-1].join()
        return len(rounds)

    assert jit.without_compilation(Mock(), [pid], measure) == 3
    assert machine.cpu_seconds(pid) <= time.process_time() - 0.1


def test_the_small_lz4_batch_declares_blocks_of_4_mib():
    batch = workloads.go_lz4_batch()
    assert batch.partition(b"\x04\x22\x4d\x18")[2][1] == 0x70
    assert 500 < len(batch) < 700
    assert len(decode_records(batch)) == 10


@long("runs benchmarks on server processes")
def test_the_raw_loads_count_each_batch_once_and_fail_on_an_error(tmp_path):
    batch = encode_batch([bytes(100_000)] * 2)
    with single_server(tmp_path / "data") as server:
        create_topic(servers := Servers({1: server}), "raw", 2)
        assert raw_load.produce(servers, "raw", batch, count=8).amount == 16
        assert raw_load.produce(servers, "raw", batch, count=6, per_leader=True).amount == 12
        assert raw_load.read(servers, "raw", 0).amount == 28 * len(batch)
        with pytest.raises(RuntimeError, match="failed with the error code 2"):
            raw_load.produce(servers, "raw", batch[:-1] + b"x", count=1)
        with Connection(server.address) as connection:
            raw_load.serial_rate(connection, "raw", batch, 3)
            assert raw_load.read(servers, "raw", 0).amount == 31 * len(batch)
            with pytest.raises(RuntimeError, match="failed with the error code 2"):
                raw_load.serial_rate(connection, "raw", batch[:-1] + b"x", 1)


def test_a_new_table_is_written_below_its_caption():
    table = Table("new", "release 9.9 on Z80", {"Row": {CHRONIK: "1"}})
    assert update_published_rows("*Table `new`: not measured.*\n\nText\n", table) == f"{table}\nText\n"
    assert update_published_rows("Text\n", table) == "Text\n"


def test_only_the_rows_that_the_page_shows_are_updated():
    def table(**figures):
        return Table("some", "release 9.9 on Z80", {row: {CHRONIK: figure} for row, figure in figures.items()})

    page = str(table(shown="1"))
    assert update_published_rows(page, table(other="2", shown="3")) == str(table(shown="3"))
    with pytest.raises(LookupError, match=r"has no rows \['shown'\]"):
        update_published_rows(page, table(renamed="3"))


@pytest.mark.parametrize(
    ("values", "unit", "figure"),
    [
        ([0.00055], "s", "0.55 ms"),
        ([0.09, 0.75, 1.2], "s", "0.75 s (0.09 to 1.20)"),
        ([-0.00002], "s", "-20 µs"),
        ([2900.4, 2899.9], "/s", "2,900/s"),
        ([0, 0, 3], "", "0 (0 to 3)"),
    ],
)
def test_a_figure_is_a_median_with_its_range(values, unit, figure):
    assert format_figure(values, unit) == figure


def test_ratios_pair_the_rounds_and_skip_rows_with_one_side():
    rounds = {("both", "a"): (1, 30, 8), ("both", "b"): (2, 100, 10), ("one", "a"): (1, 2, 3)}
    samples = [Sample(*cell, value) for cell, values in rounds.items() for value in values]
    assert summarize(ratios(samples, "a", "b", "ratio")) == {"both": {"ratio": "0.50 (0.30 to 0.80)"}}


def test_a_limit_applies_to_the_median():
    rounds = {"slow": (1, 3, 3), "fast": (1, 1, 9)}
    samples = [Sample(row, CHRONIK, value, "MB", limit=2) for row, values in rounds.items() for value in values]
    assert list(exceeded_limits(samples)) == ["slow (chronik) exceeds 2 MB"]
    samples = [Sample(row, CHRONIK, value, "MB", minimum=2) for row, values in rounds.items() for value in values]
    assert list(exceeded_limits(samples)) == ["fast (chronik) is below 2 MB"]


def test_a_request_that_the_client_abandons_does_not_hide_its_pauses():
    lines = {
        0: "[thrd:host:1/bootstrap]: Sent MetadataRequest (v13, CorrId 2)",
        1: "[thrd:host:1/bootstrap]: Sent FindCoordinatorRequest (v2, CorrId 3)",
        2: "[thrd:host:1/bootstrap]: Received MetadataResponse (v13, CorrId 2)",
        12: "[thrd:host:2/2]: Sent FetchRequest (v16, CorrId 3)",
        # The fetch is still in flight, so this gap is the broker's.
        50: "[thrd:GroupCoordinator]: Sent HeartbeatRequest (v3, CorrId 1)",
    }
    log = python_api.RequestLog(clock=iter(lines).__next__)
    for line in lines.values():
        log.emit(logging.makeLogRecord({"msg": line}))
    assert log.idle_seconds(0, 60) == 10


@long("runs benchmarks on server processes, and needs openssl and prlimit")
@pytest.mark.parametrize(
    "name",
    [
        "python",
        "pytest",
        "producers offered-load workloads",
        "write-costs",
        "tls",
        "failover",
        "catch-up",
        "restart",
        "partitions",
        "compaction",
        "schema-load",
        "observability",
    ],
)
def test_a_measurement_runs_at_a_small_size(name, tmp_path):
    cells = measure_at_a_small_size(name, tmp_path)
    assert cells
    assert all(row[CHRONIK][0].isdigit() for row in cells.values())


@long("runs benchmarks on server processes")
@pytest.mark.parametrize(
    ("name", "columns"),
    [
        ("idle-consumer", ["librdkafka", "kafka-python"]),
        ("hot-partition", ["librdkafka", "kafka-python"]),
        ("read-latency", [CHRONIK, "relative to the baseline"]),
        ("distance", [CHRONIK]),
        ("backlog", ["linearizable", "local"]),
    ],
)
def test_a_measurement_of_reads_runs_at_a_small_size(name, columns, tmp_path):
    cells = measure_at_a_small_size(name, tmp_path, f"--baseline={SERVER}")
    assert cells
    for row in cells.values():
        assert list(row) == columns
        assert row[columns[0]]
        assert all(figure[0].isdigit() for figure in row.values() if figure)


@long("runs benchmarks on server processes")
@pytest.mark.parametrize("name", ["stalled-disk", "slow-syncs", "full-links", "cut-link", "idle-nodes"])
def test_a_measurement_of_slow_parts_runs_at_a_small_size(name, tmp_path):
    if name in ("stalled-disk", "slow-syncs") and not can_delay_disks():
        pytest.skip(NO_DISK_FAULTS)
    cells = measure_at_a_small_size(name, tmp_path)
    assert cells
    assert all(figure[0].isdigit() for row in cells.values() for figure in row.values())


@long("runs benchmarks on server processes")
def test_the_cloud_disk_is_measured_at_a_small_size(tmp_path):
    if not can_delay_disks():
        pytest.skip(NO_DISK_FAULTS)
    cells = measure_at_a_small_size("cloud-disk", tmp_path)
    assert len(cells) == 6


def measure_at_a_small_size(names, folder, *flags):
    """Returns the rows of all tables in `names`, which are separated by spaces."""
    options = [*names.split(), "--scale=0.005", "--rounds=1", "--no-kafka", f"--data-dir={folder}", *flags]
    output = subprocess.check_output([sys.executable, "-m", "tests.tools.bench", *options], cwd=ROOT, text=True)
    return {row: cells for name in names.split() for row, cells in read_tables(output)[name].cells.items()}
