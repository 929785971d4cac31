"""Without a format, chronik's own dumps and the exports of web consoles load as records, and other dumps warn."""

import base64
import csv
import io
import json
import re
import urllib.request
import warnings

import pytest

import chronik
from chronik._formats import limits
from chronik._formats.lines import LineError
from chronik._formats.records import InputOptions, RecordReader
from tests.support.cli import run

pytestmark = pytest.mark.filterwarnings("error")

AT = 1_772_366_400_000
ORDER = '{"id":1,"price":1.5}'
TEXT = [(b"alice", ORDER.encode(), [("trace", b"a")], AT), (b"alice", None, [], AT + 1)]
BINARY = (b"\xfe", b"\0\xff", [], AT + 2)
OWN = [
    {"partition": 0, "offset": offset, "timestamp": AT + offset, "headers": []} | fields
    for offset, fields in enumerate(
        [
            {"key": "alice", "value": ORDER, "headers": [{"name": "trace", "value": "a"}]},
            {"key": "alice", "value": None},
            {"key_base64": "/g==", "value_base64": "AP8="},
        ]
    )
]
LAYOUTS = {
    "lines": lambda objects: "\n".join(map(json.dumps, objects)),
    "indented": lambda objects: "\n".join(json.dumps(one, indent=2, sort_keys=True) for one in objects),
    "array": json.dumps,
    "indented-array": lambda objects: json.dumps(objects, indent=2),
    "shared-lines": lambda objects: f"[{', '.join(json.dumps(one, indent=2) for one in objects)}]",
}


def read(text, name="-", **options):
    chunks = [text.encode()] if isinstance(text, str) else text
    records = RecordReader(chunks, name, InputOptions(**options), warnings.warn)
    return [(record.key, record.value, record.headers, record.timestamp_ms) for record in records]


def as_csv(rows):
    csv.writer(text := io.StringIO()).writerows(rows)
    return text.getvalue()


@pytest.mark.parametrize("layout", LAYOUTS)
def test_an_own_dump_is_detected_in_any_layout(layout):
    for extra in ({"topic": "t", "served_by": 1}, {"topic": "t"}, {"topic": None}, {}):
        text = LAYOUTS[layout]([fields | extra for fields in OWN])
        for name in ("-", "a.json", "a.jsonl", "a.csv"):
            assert read(text, name) == read("\ufeff" + text.replace("\n", "\r\n"), name) == [*TEXT, BINARY]
        assert read(text, format="records") == read(text, keep_partitions=True) == [*TEXT, BINARY]
        assert [key for key, *_ in read(text, format="json")] == [None] * 3


@pytest.mark.parametrize("result", [OWN, OWN[0]])
def test_a_response_of_the_control_api_is_detected(result):
    assert read(json.dumps({"result": result}, indent=2)) == [*TEXT, BINARY][: len(OWN) if result is OWN else 1]


def test_the_output_of_the_command_and_of_the_web_ui_is_read_back(tmp_path):
    with chronik.Cluster(1, http=True, config={"log.retention.ms": -1}) as cluster:
        run(cluster, "produce t", input=LAYOUTS["indented"](OWN).encode())
        (tmp_path / "dump").write_text(LAYOUTS["indented-array"](run(cluster, "consume t --json").objects))
        assert cluster.load("copy", tmp_path / "dump") == 3
        with urllib.request.urlopen(
            f"{cluster.http_url}/api/records?topic=copy&partition=0&offset=0", timeout=60
        ) as response:
            page = json.load(response)
        with pytest.warns(match="consume --verbose.*consume --json"):
            read([run(cluster, "consume t --verbose").output])
    assert read(json.dumps(page)) == [*TEXT, BINARY]
    page["records"][0]["truncated"] = True
    with pytest.raises(LineError, match="has truncated a record"):
        read(json.dumps(page))


@pytest.mark.parametrize("layout", sorted(LAYOUTS.keys() - {"array"}))
def test_a_dump_may_be_larger_than_the_limit_of_a_json_value(monkeypatch, layout):
    monkeypatch.setattr(limits, "RECORD_BYTES_MAX", 500)
    assert len(read(line.encode() for line in LAYOUTS[layout](OWN * 20).splitlines(keepends=True))) == 60


def test_a_value_that_never_ends_is_rejected(monkeypatch):
    monkeypatch.setattr(limits, "RECORD_BYTES_MAX", 500)
    with pytest.raises(LineError, match="line 1: the JSON value that begins here exceeds"):
        read('{\n"a": [\n' + "1,\n" * 500)


def test_the_advice_for_a_truncated_dump_names_no_format_for_plain_values():
    with pytest.raises(LineError, match=r"this is not JSON .*; correct it, or dump the records again$"):
        read(LAYOUTS["indented-array"](OWN)[:-9])


def described(payload, size, encoding="text", **others):
    return {"payload": payload, "encoding": encoding, "isPayloadNull": encoding == "null", "size": size} | others


def redpanda(offset, key, value, headers=()):
    position = {"partitionID": 0, "offset": offset, "timestamp": AT + offset, "isTransactional": False}
    return position | {"key": key, "value": value, "headers": list(headers)}


def confluent(offset, key, value, headers=()):
    position = {"timestamp": AT + offset, "timestampType": "CREATE_TIME", "partition": 0, "offset": offset}
    return position | {"key": key, "value": value, "headers": list(headers), "exceededFields": None}


def akhq(offset, value, headers=()):
    position = {"partition": 0, "offset": offset, "timestamp": AT // 1000 + (offset and offset / 1000)}
    return position | {"keySchemaId": None, "valueSchemaId": None, "key": "alice", "value": value, "headers": headers}


def raw(data):
    return described("\ufffd", len(data), "binary", rawPayload=base64.b64encode(data).decode())


ALICE, TRACE = described("alice", 5), {"key": "trace", "value": "a"}
REDPANDA = [
    redpanda(0, ALICE, described(json.loads(ORDER), 20, "json"), [{"key": "trace", "value": described('"a"', 1)}]),
    redpanda(1, ALICE, described("", 0, "null")),
    redpanda(2, raw(BINARY[0]), raw(BINARY[1])),
]
CONFLUENT = [
    confluent(0, "alice", json.loads(ORDER), [TRACE]),
    confluent(1, "alice", None),
    confluent(2, {"__raw__": "/g=="}, {"__raw__": "AP8="}),
]
CONTROL_CENTER = [
    confluent(0, "alice", json.loads(ORDER), [{"key": "trace", "stringValue": "a"}]) | {"__confluent_index": 0},
    confluent(1, "alice", None) | {"__confluent_index": 1},
]
AKHQ = [akhq(0, ORDER, [TRACE]), akhq(1, None)]
REDPANDA_HEADER = "timestamp,partitionID,offset,key,value,keySize,valueSize,compression,isTransactional\n"


@pytest.mark.parametrize("export", [REDPANDA, CONFLUENT, CONTROL_CENTER, AKHQ])
def test_a_json_export_is_detected_and_sorted(export):
    for layout in LAYOUTS.values():
        assert read(layout(export[::-1])) == [*TEXT, BINARY][: len(export)]


def test_the_size_shows_what_redpanda_console_has_parsed():
    values = [described("a", 3), described(258, 4, "uint"), described(None, 4), described("", 0)]
    export = json.dumps([redpanda(offset, ALICE, value) for offset, value in enumerate(values)])
    assert [value for _, value, *_ in read(export)] == [b'"a"', b"\0\0\1\2", b"null", b""]


def test_the_csv_of_redpanda_console_gets_its_commas_back():
    rows = [f"{AT},0,2,,two\nlines,1,9", f"{AT},0,1,alice,,5,", f"{AT},0,0,alice,{ORDER.replace(',', ';')},5,20"]
    text = REDPANDA_HEADER + "\n".join(f"{row},uncompressed,false" for row in rows)
    assert [record[:2] for record in read(text)] == [TEXT[0][:2], TEXT[1][:2], (b"0", b"two\nlines")]
    with pytest.warns(match="line 2 contains a semicolon.*as JSON"):
        read(f'{REDPANDA_HEADER}{AT},0,0,,{{"a":"x;y"}},,11,uncompressed,false')


def test_the_csv_of_confluent_cloud_is_detected():
    def cell(value):
        return value if isinstance(value, str | int | None) else json.dumps(value, separators=(",", ":"))

    text = as_csv([CONFLUENT[0], *(map(cell, fields.values()) for fields in CONFLUENT[::-1])])
    assert read(text) == read(f"sep=,\n{text}", "a.csv", delimiter=",") == [*TEXT, BINARY]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        (redpanda(0, ALICE, described("", 2_000_000)), "omits the value"),
        (confluent(0, "a", None) | {"exceededFields": {"key": False, "value": True}}, "too large for the export"),
        (AKHQ[0] | {"truncated": True}, "has truncated"),
    ],
)
def test_an_incomplete_record_does_not_become_a_tombstone(fields, message):
    with pytest.raises(LineError, match=message):
        read(json.dumps([fields]))


def test_an_export_that_is_too_large_to_sort_must_be_in_order(monkeypatch):
    monkeypatch.setattr(limits, "SORTED_BYTES_MAX", 1)
    assert read(json.dumps(AKHQ)) == TEXT
    with pytest.raises(LineError, match=r"offset 0 follows offset 1.*oldest records first"):
        read(json.dumps(AKHQ[::-1]))


@pytest.mark.parametrize(
    ("name", "text", "format"),
    [
        ("-", '{"Partition_Id": 0, "messageOffset": 1, "payload": "v"}', "jsonl"),
        ("-", '[\n{"partition": 0, "offset": 1, "value": "v"}]', "json"),
        ("a.csv", "topic,partition,offset,timestamp,value\nt,0,1,2,v", "csv"),
        ("a.jsonl", '{"partition": 0,\n"offset": 1, "value": "v"}', "json"),
        ("a.csv", "topic;partition;offset;timestamp;Value\nt;0;1;2;v", "csv"),
    ],
)
def test_the_dump_of_an_unknown_tool_warns_unless_a_format_is_named(name, text, format):
    with pytest.warns(match=f"looks like a dump.*--format records, or use --format {format} to load plain values"):
        values = read(text, name, timestamp=AT)
    assert read(text, name, timestamp=AT, format=format) == values


def test_the_records_format_reads_csv():
    rows = [("Key", "Value", "Timestamp"), ("alice", "", AT + 1)]
    assert read(as_csv(rows), format="records") == TEXT[1:]
    with pytest.raises(LineError, match='expected JSON, or CSV with a column "value"'):
        read("hello", format="records")
    with pytest.raises(LineError, match="use --format kafbat"):
        read(f"Value,Offset,Partition,Timestamp\nv,0,0,{AT}", keep_partitions=True)


def test_an_option_for_plain_values_is_named_in_the_warning():
    with pytest.warns(match="a dump of chronik.*use --format records without --key-field"):
        read(json.dumps(OWN), key_field="offset")


def follow_the_warning(text, name="-"):
    with pytest.warns(match="looks like a dump") as caught:
        read(text, name)
    return read(text, name, format=re.search(r"tombstones; use --format ([\w-]+),", str(caught[0].message))[1])


def without(fields, *names):
    return {name: value for name, value in fields.items() if name not in names}


def foreign(offset, **fields):
    return {"Partition_Id": 0, "messageOffset": offset, "ts": AT + offset, "size": 1} | fields


SELECTED = ("key", "key_base64", "value", "value_base64", "headers", "timestamp")
FOREIGN = [
    foreign(0, messageKey="alice", payload=json.loads(ORDER), Headers=[{"key": "trace", "stringValue": "a"}]),
    foreign(1, messageKey="alice", payload=None, Headers=None),
    foreign(2, keyBase64="/g==", payload=None, payloadBase64="AP8="),
]


@pytest.mark.parametrize(
    "dump",
    [
        FOREIGN,
        [{"messages": FOREIGN, "count": 3}],
        [{"records": OWN}],
        [{"data": REDPANDA[::-1]}],
        [without(fields, "exceededFields") for fields in CONFLUENT[::-1]],
        [without(fields, "offset", "partition") for fields in OWN],
        [{name: fields.get(name) for name in SELECTED} for fields in OWN],
    ],
)
def test_the_remedy_of_the_warning_loads_every_record(dump):
    for layout in LAYOUTS.values():
        assert follow_the_warning(layout(dump)) == [*TEXT, BINARY]


def test_the_remedy_of_the_warning_loads_a_table():
    rows = [("Partition", "Offset", "Time", "Key", "Content", "Headers", "Size")]
    rows += [(0, 0, AT, "alice", ORDER, json.dumps([TRACE]), 20), (0, 1, AT + 1, "alice", "", "", 0)]
    assert follow_the_warning(as_csv(rows), "a.csv") == TEXT


def test_a_null_timestamp_is_missing():
    assert read('{"value": "v", "timestamp": null}', format="records", now_ms=AT) == [(None, b"v", [], AT)]


def test_a_header_value_under_an_unknown_name_is_not_dropped():
    with pytest.raises(LineError, match='"headers" is invalid'):
        read('{"value": "v", "headers": [{"key": "a", "data": "b"}]}', format="records")


def test_an_own_dump_is_detected_without_positions():
    dump = [without(fields, "offset", "partition") | {"topic": "t", "served_by": 1} for fields in OWN]
    assert read(LAYOUTS["lines"](dump)) == [*TEXT, BINARY]


@pytest.mark.parametrize(
    "value", [{"key": "k", "value": 1}, {"value": 1, "headers": [], "url": "/"}, {"records": [{"value": 1}]}]
)
def test_the_values_of_an_application_cause_no_warning(value):
    assert read(json.dumps(value), timestamp=AT) == [(None, json.dumps(value).encode(), [], AT)]


@pytest.mark.parametrize("extra", [{}, {"served_by": 1}])
def test_the_remedy_for_a_removed_null_value_does_not_assume_a_format(extra):
    text = LAYOUTS["lines"]([OWN[0] | extra, without(OWN[1], "value") | extra])
    with pytest.raises(LineError, match=r"line 2: .*null for a tombstone, or use --format json"):
        read(text)
    assert len(read(text, format="json")) == 2


def test_load_warns_of_a_header_row_in_a_text_file(chronik_cluster, tmp_path):
    path = tmp_path / "unicode.txt"
    path.write_text("id\tcity\n7\tKöln\n", encoding="utf-16")
    with pytest.warns(chronik.ChronikWarning, match='looks like a header row .* use format="csv"'):
        chronik_cluster.load("cities", path)
    assert chronik_cluster.load("cities", path, format="csv") == 1
