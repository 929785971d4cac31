"""``chronik produce`` loads files in common encodings and dialects.

A malformed file is rejected with the line number and the cause before any record is written.
"""

import gzip
import json

import pytest

from chronik._formats import limits
from chronik._formats.records import InputOptions, RecordReader
from tests.support.cli import run, run_json

pytestmark = pytest.mark.chronik(nodes=1)

ROWS = [{"id": "007", "city": "Köln, Süd"}, {"id": "8", "city": 'The "Hub"'}]
CSV = 'id,city\n007,"Köln, Süd"\n8,"The ""Hub"""\n'
JSONL = "".join(json.dumps(row, ensure_ascii=False) + "\n" for row in ROWS)
ENCODERS = {
    "plain": lambda text: text.encode(),
    "utf-8-bom": lambda text: text.encode("utf-8-sig"),
    "utf-16-crlf": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "utf-16-be": lambda text: f"\ufeff{text}".encode("utf-16-be"),
    "utf-32": lambda text: text.encode("utf-32"),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    # Python's csv module writes this on Windows if the file was opened without newline="".
    "cr-crlf": lambda text: text.replace("\n", "\r\r\n").encode(),
    "ctrl-z": lambda text: f"{text}\x1a".encode(),
    "empty-lines": lambda text: f"\n{text}".replace("\n", "\n \n").encode(),
    "no-last-end": lambda text: text.rstrip().encode(),
}


def load_and_consume(cluster, options: str, content: bytes) -> list[tuple[str, object]]:
    run(cluster, f"produce t --key-field id {options}", input=content)
    return [(record["key"], json.loads(record["value"])) for record in run(cluster, "consume t --json").objects]


@pytest.mark.parametrize("text", [CSV, JSONL], ids=["csv", "jsonl"])
@pytest.mark.parametrize("encoder", ENCODERS)
def test_encodings_and_line_endings_load_when_read_one_byte_at_a_time(chronik_cluster, monkeypatch, text, encoder):
    monkeypatch.setattr(limits, "READ_BYTES", 1)
    assert load_and_consume(chronik_cluster, "", ENCODERS[encoder](text)) == [(row["id"], row) for row in ROWS]


@pytest.mark.parametrize(
    ("options", "content"),
    [
        ("", CSV.replace(',"', ';"').replace("id,", "id;").replace("\n", ";;\n;;;\n").encode()),
        ("", f"sep=,\n{CSV}".encode()),
        ("", CSV.replace(',"', ', "').replace("id,", "id, ").encode()),
        ("--key-field ID", CSV.encode()),
        ("--encoding windows-1252", CSV.encode("cp1252")),
        ("--encoding windows-1252", CSV.encode("utf-8-sig")),
        ("--encoding utf-16-be", CSV.encode("utf-16-be")),
        ("--skip-lines 1", f"Orders of May\n{CSV}".encode()),
        ("--columns id,city", CSV.partition("\n")[2].encode()),
    ],
)
def test_csv_dialects_of_spreadsheets_are_loaded(chronik_cluster, options, content):
    assert load_and_consume(chronik_cluster, options, content) == [(row["id"], row) for row in ROWS]


@pytest.mark.parametrize(
    ("name", "options", "content", "message"),
    [
        ("a.csv", "", CSV.encode("cp1252"), "line 2: the line is not valid UTF-8; use --encoding"),
        (
            "a.csv",
            "",
            CSV.encode("utf-16-le"),
            "line 1: the line has a NUL character, as UTF-16 and binary data do; use",
        ),
        ("a.csv", "", f"Orders\n{CSV}".encode(), "line 2: the row has 2 fields, but the header has 1"),
        ("a.csv", "", b"1,x\n2,y\n", "line 1: '1' in column 1 looks like data instead of a name"),
        ("a.csv", "", b"alice,30\nbob,25\n", "line 1: '30' in column 2 looks like data instead of a name"),
        ("a.csv", "", b"2001,x\n2002,y\n", "line 1: '2001' in column 1 looks like data instead of a name"),
        ("a.csv", "", b"a,,b\n1,2,3\n", "line 1: '' is not a valid name for column 2"),
        ("a.csv", "", b"last, first;sum, EUR\nDoe, J;1,5\n", "line 1: the delimiter could be ',' or ';'; use --delim"),
        ("a.csv", "--columns a,b", b"x;1,5\n", "line 1: the delimiter could be ',' or ';'"),
        ("a.csv", "", b'a,b\n1,"x\ny"\n2,"open\n3,z\n', "line 4: invalid CSV"),
        ("a.csv", "", (CSV + CSV).encode(), "line 4: the header row is repeated"),
        ("a.csv", "--timestamp-field at", b"at\n01/02/2026\n", "line 2: cannot parse '01/02/2026' as a time"),
        ("a.txt", "", JSONL.encode()[:-4], "line 2: this is not JSON"),
        ("a.jsonl", "", json.dumps(ROWS, indent=1).encode(), "line 1: this is not JSON"),
        ("a.txt", "", json.dumps(ROWS, indent=1).encode()[:-2], "line 9: this is not JSON"),
        ("a.txt", "--key-field key", JSONL.encode(), "line 1: the field 'key' is missing"),
        ("a.txt", "--format records", b'{"key": "k"}', 'line 1: expected an object with a "value"'),
        ("a.txt", "--format records", b'{"value_base64": "?"}', 'line 1: "value_base64" is not valid Base64'),
        ("a.txt", "", b"a\n" + b"x" * 999, "line 2: the line exceeds"),
        ("a.txt", "", b"a\n" + b"x\r" * 999, "line 2: the line exceeds"),
        ("a.csv", "--key-field id", b"id,price\n,EUR\n1,2\n", "line 2: the key 'id' is empty"),
        ("a.gz", "", gzip.compress(b"a", mtime=0), "line 1: the input is compressed"),
    ],
    ids=lambda value: "" if isinstance(value, bytes) else value,
)
def test_malformed_file_is_rejected_before_anything_is_written(
    chronik_cluster, tmp_path, monkeypatch, name, options, content, message
):
    monkeypatch.setattr(limits, "RECORD_BYTES_MAX", 500)
    (tmp_path / name).write_bytes(content)
    assert f"{name}, {message}" in run(chronik_cluster, f"produce t {options}", tmp_path / name, code=1).errors
    assert run_json(chronik_cluster, "topics") == []


@pytest.mark.parametrize(
    ("name", "content", "rows", "warning"),
    [
        ("a.TSV", "last, first\tsum, EUR\nDoe, J\t1,5\n", [{"last, first": "Doe, J", "sum, EUR": "1,5"}], ""),
        ("mac.csv", 'a,b\r1,"x\ny"\r', [{"a": "1", "b": "x\ny"}], ""),
        ("pandas.csv", ",id\n0,7\n", [{"": "0", "id": "7"}], ""),
        ("r.csv", '"","id"\n"1",7\n', [{"": "1", "id": "7"}], ""),
        ("one-column.csv", 'id\n7\n""\n\n8\n', [{"id": "7"}, {"id": ""}, {"id": "8"}], ""),
        ("unnamed.csv", ",0,1\n0,a,b\n", [{"": "0", "0": "a", "1": "b"}], ""),
        ("years.csv", "country,1990,2000-01\nDE,79,82\n", [{"country": "DE", "1990": "79", "2000-01": "82"}], ""),
        ("symbols.csv", "#,%\n1,5\n", [{"#": "1", "%": "5"}], ""),
        ("commas.csv", "a, b;c, d\nx;7\n", [{"a, b": "x", "c, d": "7"}], ""),
        ("apostrophes.csv", "a;b\n1;['x','y','z']\n", [{"a": "1", "b": "['x','y','z']"}], ""),
        ("padded.csv", "a;b\n1;2\n\n;\n;\n", [{"a": "1", "b": "2"}], "skipped 2 rows with only empty cells"),
        ("missing.csv", "a,b\n,\n,\n1,2\n", [{"a": "", "b": ""}] * 2 + [{"a": "1", "b": "2"}], "line 2 has only empty"),
    ],
)
def test_no_cell_is_misread_and_no_row_is_dropped_silently(chronik_cluster, tmp_path, name, content, rows, warning):
    (tmp_path / name).write_text(content, newline="")
    errors = run(chronik_cluster, "produce t", tmp_path / name).errors
    assert [record.json() for record in chronik_cluster.records("t")] == rows
    assert warning in errors if warning else "empty cells" not in errors


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize(
    ("options", "text"),
    [
        (InputOptions(), "a\n"),
        (InputOptions(), '{"a": 1}\r\n'),
        (InputOptions(format="csv"), "a;b\r\n1;2\r\n"),
        (InputOptions(columns=["a", "b"]), "1;2\n"),
    ],
)
def test_a_record_from_a_pipe_does_not_wait_for_more_input(options, text, encoding):
    def pipe():
        yield text.encode(encoding)
        pytest.fail("the reader waits for more input")

    assert next(iter(RecordReader(pipe(), "-", options, pytest.fail))).value


def test_key_timestamp_and_headers_come_from_fields_and_options(chronik_cluster):
    line = '{"customer": {"id": 7}, "at": "2020-01-01T00:00:00Z",  "price": 1.10}'
    chronik_cluster.create_topic("t", config={"retention.ms": "-1"})
    run(chronik_cluster, "produce t --key-field customer.id --timestamp-field at -H a=b=c", input=line.encode())
    record = run_json(chronik_cluster, "consume t")
    assert (record["key"], record["value"], record["timestamp"]) == ("7", line, 1_577_836_800_000)
    assert record["headers"] == [{"name": "a", "value": "b=c"}]


def test_lines_and_raw_input_are_produced_unchanged(chronik_cluster):
    assert "looks like a header row" in run(chronik_cluster, "produce t", input=b"id,city\n\n a\rb \r\n").errors
    run(chronik_cluster, "produce t --keep-empty", input=b"\n")
    run(chronik_cluster, "produce t --format raw -k k", input=b"\xff\0\r\n")
    assert run(chronik_cluster, "consume t -K =").output == b"=id,city\n= a\rb \n=\nk=\xff\0\r\n\n"
