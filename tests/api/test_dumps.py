"""``load`` and ``chronik produce`` read the dumps of other Kafka tools, and ``load`` encodes a file with a schema."""

import itertools
import json
import warnings
from datetime import UTC, datetime
from decimal import Decimal

import pytest

import chronik
from chronik._formats.records import InputOptions, RecordReader
from tests.support.cli import run

pytestmark = [
    pytest.mark.chronik(nodes=1, schema_registry=True, config={"log.retention.ms": -1}),
    pytest.mark.filterwarnings("error::chronik.ChronikWarning"),
]

AT = 1_772_366_400_123
ORDER = '{"id": 1, "name": "Zoë"}'
# The key, the value, the headers and the timestamp of the records in each dump.
RECORDS = [
    (b"alice", ORDER.encode(), (("trace", b"a"), ("tags", b"x,y")), AT),
    (b"alice", None, (), AT + 1),
    (None, b"-5", (), AT + 2),
]
KCAT_POSITION = {"topic": "orders", "partition": 1, "tstype": "create", "broker": 1}
KCAT = [
    KCAT_POSITION | {"offset": 0, "ts": AT, "headers": ["trace", "a", "tags", "x,y"], "key": "alice", "payload": ORDER},
    KCAT_POSITION | {"offset": 1, "ts": AT + 1, "key": "alice", "payload": None},
    KCAT_POSITION | {"offset": 2, "ts": AT + 2, "key": None, "payload": "-5"},
]
RPK_HEADERS = [{"key": "trace", "value": "a"}, {"key": "tags", "value": "x,y"}]
RPK = [
    {
        "topic": "orders",
        "key": "alice",
        "value": ORDER,
        "headers": RPK_HEADERS,
        "timestamp": AT,
        "partition": 1,
        "offset": 0,
    },
    {"topic": "orders", "key": "alice", "timestamp": AT + 1, "partition": 1, "offset": 1},
    {"topic": "orders", "value": "-5", "timestamp": AT + 2, "partition": 1, "offset": 2},
]
KAFBAT_HEADERS = {"trace": "a", "tags": "x,y"}
KAFBAT = [
    {
        "Value": ORDER,
        "Offset": 0,
        "Key": "alice",
        "Partition": 1,
        "Headers": KAFBAT_HEADERS,
        "Timestamp": "2026-03-01T12:00:00.123Z",
    },
    {
        "Value": None,
        "Offset": 1,
        "Key": "alice",
        "Partition": 1,
        "Headers": {},
        "Timestamp": "2026-03-01T12:00:00.124Z",
    },
    {"Value": "-5", "Offset": 2, "Partition": 1, "Headers": {}, "Timestamp": "2026-03-01T12:00:00.125Z"},
]
KAFBAT_CSV = '''Value,Offset,Key,Partition,Headers,Timestamp
"'-5","2","","1","{}","2026-03-01T12:00:00.125Z"
"","1","alice","1","{}","2026-03-01T12:00:00.124Z"
"{""id"": 1, ""name"": ""Zoë""}","0","alice","1","{""trace"":""a"",""tags"":""x,y""}","2026-03-01T12:00:00.123Z"'''
CONSOLE = f"""CreateTime:{AT}\tPartition:1\tOffset:0\ttrace:a,tags:x,y\talice\t{ORDER}
CreateTime:{AT + 1}\tPartition:1\tOffset:1\tNO_HEADERS\talice\tnull
CreateTime:{AT + 2}\tPartition:1\tOffset:2\tNO_HEADERS\tnull\t-5
Processed a total of 3 messages
"""


def concatenated(objects: list[dict], separator: str = "\n", **options: object) -> str:
    return separator.join(json.dumps(fields, **options) for fields in objects)


DUMPS = {
    "kcat.json": ("kcat", concatenated(KCAT)),
    "kcat-array.json": ("kcat", json.dumps(KCAT, indent=2)),
    "rpk.txt": ("rpk", concatenated(RPK, indent=2)),
    "rpk-compact": ("rpk", concatenated(RPK)),
    "kafbat-saved": ("kafbat", concatenated(KAFBAT, "", indent="\t")),
    "kafbat-newest-first.json": ("kafbat", json.dumps(KAFBAT[::-1], indent="\t")),
    "kafbat.csv": ("kafbat", KAFBAT_CSV),
    "console.txt": ("console-consumer", CONSOLE),
}


@pytest.fixture
def load(chronik_cluster, tmp_path):
    """Returns a function that loads a file into a new topic, and returns the records."""
    topics = (f"t{number}" for number in itertools.count())

    def load_content(content, name="file", **options):
        (tmp_path / name).write_bytes(content.encode() if isinstance(content, str) else content)
        chronik_cluster.create_topic(topic := next(topics), 2 if options.get("keep_partitions") else 1)
        chronik_cluster.load(topic, tmp_path / name, **options)
        return chronik_cluster.records(topic)

    return load_content


def contents(records):
    return [(record.key, record.value, record.headers, record.timestamp_ms) for record in records]


@pytest.mark.parametrize("name", DUMPS)
def test_a_dump_keeps_keys_headers_tombstones_and_timestamps(load, name):
    format, text = DUMPS[name]
    assert contents(load(text, name, format=format)) == RECORDS
    # PowerShell redirects output like this.
    kept = load(text.replace("\n", "\r\n").encode("utf-16"), name, format=format, keep_partitions=True)
    assert (contents(kept), {record.partition for record in kept}) == (RECORDS, {1})


@pytest.mark.parametrize("name", DUMPS)
def test_a_dump_without_its_format_is_loaded_as_values_with_a_warning(load, name):
    format, text = DUMPS[name]
    with pytest.warns(chronik.ChronikWarning, match=f'looks like a dump of .*use format="{format}"') as warned:
        assert {record.key for record in load(text, name)} == {None}
    assert [warning.filename for warning in warned] == [__file__]
    assert load(text, name, format="lines")


def test_the_command_reads_dumps_and_warns_once(chronik_cluster, tmp_path):
    run(chronik_cluster, "produce kept --format rpk", input=DUMPS["rpk.txt"][1].encode())
    assert contents(chronik_cluster.records("kept")) == RECORDS
    assert run(chronik_cluster, "produce plain", input=CONSOLE.encode()).errors.count("--format console-consumer") == 1


def test_similar_json_causes_no_warning(load):
    assert load('{"topic": "news", "key": "a", "value": 1, "timestamp": 2}')


def test_kcat_keeps_binary_data_and_null_headers(load):
    # The output of kcat 1.7.1, which escapes control characters and prints all other bytes as they are.
    dump = (
        b'{"topic":"t","partition":0,"offset":2,"tstype":"create","ts":1772366400125,"broker":1,'
        b'"headers":["trace","a","trace",null],"key":"\xfe\\\\","payload":"\\u0000\xff\x80\\n\xc3\xa9\\"\x85\\r"}\n'
        b"% Reached end of topic t [0] at offset 4: exiting\n"
    )
    value, headers = b'\x00\xff\x80\n\xc3\xa9"\x85\r', (("trace", b"a"), ("trace", None))
    assert contents(load(dump, format="kcat")) == [(b"\xfe\\", value, headers, AT + 2)]


def test_replaced_bytes_cause_a_warning(load):
    with pytest.warns(chronik.ChronikWarning, match="line 1 contains U\\+FFFD, which rpk writes"):
        load(json.dumps(RPK[0] | {"value": "\0\ufffd"}), format="rpk")


def test_an_indented_record_is_read_before_the_input_ends():
    def chunks():
        yield json.dumps(RPK[0], indent=2).encode() + b"\n"
        pytest.fail("the reader waited for more input")

    assert next(iter(RecordReader(chunks(), "-", InputOptions(format="rpk"), warnings.warn))).key == b"alice"


@pytest.mark.parametrize(
    ("line", "options", "expected"),
    [
        ("v", {}, (None, b"v", ())),
        ("k\tv\tw", {}, (b"k", b"v\tw", ())),
        ("Offset:4\tDelivery:NOT_PRESENT\tEpoch:0\tNO_HEADERS\tv", {}, (None, b"v", ())),
        ("NO_TIMESTAMP|a:null,b:1:2|k|v", {"key_separator": "|"}, (b"k", b"v", (("a", None), ("b", b"1:2")))),
        ("user:1\tv", {"columns": ["key", "value"]}, (b"user:1", b"v", ())),
        ("user:1\tv", {"columns": ["headers", "value"]}, (None, b"v", (("user", b"1"),))),
        (b"\0\0\0\0\x01\xff", {}, (None, b"\0\0\0\0\x01\xff", ())),
    ],
)
def test_layouts_of_the_console_consumer(load, line, options, expected):
    assert contents(load(line, format="console-consumer", **options))[0][:3] == expected


def test_notices_of_the_console_consumer_are_skipped(load):
    notices = (
        "Option --property is deprecated and will be removed in a future version. Use --formatter-property instead.\n"
        "The consumer rebalance protocol (KIP-848) is production-ready! Set group.protocol=consumer to try it out.\n"
    )
    assert contents(load(notices + CONSOLE, format="console-consumer")) == RECORDS
    with pytest.warns(chronik.ChronikWarning, match="looks like a dump of Kafka's console consumer"):
        load(notices + CONSOLE)


@pytest.mark.parametrize(
    "log",
    [
        "[2026-03-01 12:00:00,123] WARN [Consumer clientId=c] Lost node 1 (org.apache.kafka.clients.NetworkClient)",
        "[2026-03-01 12:00:00,123] ERROR Terminating:  (org.apache.kafka.tools.consumer.ConsoleConsumer)\n"
        "org.apache.kafka.common.errors.TimeoutException\n\tat kafka.tools.ConsoleConsumer.run(ConsoleConsumer.scala)",
        "2026-03-01T12:00:00.338291100Z main ERROR Reconfiguration failed: No configuration found",
        "SLF4J: Class path contains multiple SLF4J bindings.",
        "Picked up JAVA_TOOL_OPTIONS: -Xmx1g",
    ],
)
def test_log_lines_of_the_console_consumer_are_skipped_with_one_warning(load, log):
    with pytest.warns(chronik.ChronikWarning, match='log lines are skipped.* line 1: .*format="lines"') as warned:
        assert contents(load(f"{log}\n{CONSOLE}{log}", format="console-consumer")) == RECORDS
    assert len(warned) == 1


def test_the_logs_of_an_application_are_records(load):
    text = "[2026-03-01 12:00:00,123] ERROR Unpaid (shop.Billing)\njava.io.IOException: closed"
    assert len(load(text, format="console-consumer")) == 2


@pytest.mark.parametrize("record", ["alice\tpaid", "Offset:0\tpaid"])
def test_a_first_line_with_fewer_columns_causes_one_warning(load, record):
    with pytest.warns(chronik.ChronikWarning, match="line 3 has more columns than line 1.*columns=") as warned:
        load(f"an unknown\nnotice\n{record}\n{record}", format="console-consumer")
    assert len(warned) == 1
    assert load("a\nb\tc", format="console-consumer", columns=["value"])[1].value == b"b\tc"


def test_log_lines_of_kcat_are_skipped(load):
    dump = next(text for format, text in DUMPS.values() if format == "kcat")
    assert contents(load(f"%3|1772366400.123|FAIL|rdkafka#consumer-1| Disconnected\n{dump}", format="kcat")) == RECORDS


def test_an_ambiguous_console_column_causes_a_warning(load):
    with pytest.warns(chronik.ChronikWarning, match=r"could be a header; use columns=\['key', 'value'\]"):
        assert load("user:1\tv", format="console-consumer")[0].key == b"user:1"


def test_invalid_dumps_are_rejected_with_the_line_and_a_remedy(load):
    cases = [
        (concatenated(KCAT), "rpk", 'line 1: this looks like a dump of kcat; use format="kcat"'),
        (concatenated(RPK), "records", 'line 1: this looks like a dump of rpk; use format="rpk"'),
        ('{"id": 1}', "kcat", 'expected an object with a "payload"'),
        ('{"key": "a"}', "rpk", "expected the fields that `rpk topic consume` prints"),
        ('{"Key": "a"}', "kafbat", "expected the fields that Kafbat UI saves"),
        ("[1]", "kafbat", "expected a JSON object for each record"),
        ("id\n1", "kafbat", "line 2: expected the fields"),
        (concatenated([KCAT[0], KCAT[1] | {"payload_error": "bad magic"}]), "kcat", "line 2: .*bad magic"),
        (json.dumps(KCAT[0] | {"headers": ["odd"]}), "kcat", '"headers" is invalid'),
        (json.dumps(RPK[1] | {"value_size": 3}), "rpk", "without --meta-only"),
        (concatenated(RPK, indent=2)[:-9], "rpk", "line 3.: this is not JSON"),
        ("Offset:0\t{\n}", "console-consumer", "line 2: the line lacks columns.*line breaks"),
        ("k\tv\nNO_HEADERS\tv", "console-consumer", "line 2: found NO_HEADERS in place of a key"),
    ]
    for text, format, message in cases:
        with pytest.raises(chronik.InvalidValueError, match=message):
            load(text, format=format)


FIELDS = {"id": "long", "zip": "string", "paid": "boolean", "note": ["null", "string"]}
AVRO = {"type": "record", "name": "Order", "fields": [{"name": name, "type": type} for name, type in FIELDS.items()]}
JSON_SCHEMA = {
    "type": "object",
    "properties": {"id": {"type": "integer"}, "paid": {"type": "boolean"}, "note": {"type": ["null", "string"]}},
}
PROTOBUF = 'syntax = "proto3"; message Order { int64 id = 1; string zip = 2; bool paid = 3; string note = 4; }'
TYPED = {"id": 7, "zip": "10115", "paid": True}


@pytest.mark.parametrize("schema", [AVRO, JSON_SCHEMA, PROTOBUF], ids=["avro", "json", "protobuf"])
@pytest.mark.parametrize("text", [json.dumps(TYPED), "id,zip,paid,note\n7,10115,TRUE,"], ids=["json", "csv"])
def test_a_file_is_encoded_with_a_schema(load, schema, text):
    (record,) = load(text, key_field="id", schema=schema, key_schema='"string"')
    assert record.decode(key=True) == "7"
    assert {name: value for name, value in record.decode().items() if value} == TYPED


def avro_record(**fields):
    return AVRO | {"fields": [{"name": name, "type": type} for name, type in fields.items()]}


@pytest.mark.parametrize("schema", [AVRO, JSON_SCHEMA, PROTOBUF], ids=["avro", "json", "protobuf"])
def test_a_header_may_differ_in_case_from_the_schema(load, schema):
    (record,) = load("ID,zip,Paid,NOTE\n7,10115,TRUE,x", "a.csv", schema=schema)
    assert record.decode() == TYPED | {"note": "x"}


def test_a_column_that_matches_two_fields_is_rejected(load):
    schema = avro_record(id="long", ID="long")
    assert load("ID,id\n1,2", "a.csv", schema=schema)[0].decode() == {"ID": 1, "id": 2}
    with pytest.raises(chronik.InvalidValueError, match="column 'Id', which could be the field 'id' or 'ID'"):
        load("Id\n1", "a.csv", schema=schema)


def test_the_index_column_of_pandas_is_named_as_the_cause(load):
    with pytest.raises(chronik.InvalidValueError, match=r"a column without a name; .* index=False"):
        load(",id\n0,7", "a.csv", schema=avro_record(id="long"))


MILLIS = {"type": "long", "logicalType": "timestamp-millis"}
DECIMAL = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
PROTOBUF_TIME = 'import "google/protobuf/timestamp.proto"; message M { google.protobuf.Timestamp x = 1; }'
NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("schema", "cells", "values"),
    [
        (avro_record(x="double"), ["1,234", "-12,5", "1,5E+03"], [1.234, -12.5, 1500.0]),
        (avro_record(x="double"), ["1.234"], [1.234]),
        (avro_record(x=DECIMAL), ["12345678901234567890,50"], [Decimal("12345678901234567890.50")]),
        (avro_record(x=["string", "double"]), ["12,5"], ["12,5"]),
        (avro_record(x=["null", "long"]), ["7.0", "8,0"], [7, 8]),
        ({"type": "object", "properties": {"x": {"type": "number"}}}, ["12,5"], [12.5]),
        ('syntax = "proto3"; message M { double x = 1; }', ["12,5"], [12.5]),
        ('syntax = "proto3"; message M { string x = 1; } message N { double x = 1; }', ["12,5"], ["12,5"]),
        (avro_record(x=MILLIS), ["2026-03-01T13:00:00+0100", "2026-03-01 13:00:00+01"], [NOON, NOON]),
        (f'syntax = "proto3"; {PROTOBUF_TIME}', ["2026-03-01T13:00:00+0100"], [NOON]),
    ],
)
def test_numbers_and_times_load_as_spreadsheets_and_pandas_write_them(load, schema, cells, values):
    records = load("\n".join(["x", *cells]), "a.tsv", schema=schema)
    assert [record.decode()["x"] for record in records] == values


@pytest.mark.parametrize("cells", ["1,234\n2", "1,234\n2.5", "1.234\n2,5"])
def test_a_separator_that_could_be_one_of_thousands_is_rejected(load, cells):
    with pytest.raises(chronik.InvalidValueError, match=r"line 2: .*ambiguous number '1.234' in the column 'x'"):
        load(f"x\n{cells}", "a.tsv", schema=avro_record(x="double"))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_schema_file_may_have_a_byte_order_mark(load, tmp_path, encoding):
    (tmp_path / "order.proto").write_text(PROTOBUF, encoding=encoding)
    assert load('{"id": 7}', schema=tmp_path / "order.proto")[0].decode()["id"] == 7


def test_a_dump_is_encoded_again_with_the_ids_of_this_cluster(load):
    schema = {"type": "long", "logicalType": "timestamp-millis"}
    position = {"topic": "t", "partition": 0, "offset": 0, "timestamp": AT, "served_by": 1}
    stale = [{"name": "__value_schema_id", "value": "stale"}]
    dump = [
        position | {"key": "7", "value_base64": "AAAAAGMC", "value_decoded": "2026-03-01T00:00:00Z", "headers": stale},
        position | {"key": "7", "value": None, "headers": []},
    ]
    records = load(concatenated(dump), schema=schema, key_schema='"int"')
    assert [(record.decode(key=True), record.decode()) for record in records] == [
        (7, datetime(2026, 3, 1, tzinfo=UTC)),
        (7, None),
    ]


def test_a_file_that_does_not_match_its_schema_registers_and_writes_nothing(chronik_cluster, load):
    with pytest.raises(chronik.InvalidValueError, match=r"\{a\}: line 2: the value does not match its schema: .*id"):
        load(concatenated([TYPED, TYPED | {"id": "x"}]), "{a}", key_field="zip", schema=AVRO, key_schema='"string"')
    with pytest.raises(chronik.InvalidValueError, match="line 1: the value is binary"):
        load(b"\0\0\0\0\x01\x02", format="raw", schema='"string"')
    assert chronik_cluster.records("t0") == []
    with pytest.raises(chronik.NotFoundError):
        chronik_cluster.produce("t0", "a", schema="t0-key")


@pytest.mark.parametrize(("format", "field"), [("kcat", "payload"), ("rpk", "value"), ("records", "value")])
def test_the_numbers_of_a_decoded_value_are_not_rounded(chronik_cluster, tmp_path, format, field):
    value = '{"price":1.10,"rates":[0.123456789012345678,1e400]}'
    (tmp_path / "dump").write_text(f'{{"{field}": {value}}}\n')
    chronik_cluster.load("orders", tmp_path / "dump", format=format)
    assert chronik_cluster.records("orders")[0].text == value


def test_the_console_consumers_empty_values_can_be_kept(chronik_cluster, tmp_path):
    (tmp_path / "dump").write_text("a\n\nb\n")
    chronik_cluster.load("orders", tmp_path / "dump", format="console-consumer", keep_empty=True)
    assert [record.value for record in chronik_cluster.records("orders")] == [b"a", b"", b"b"]


def test_another_separator_of_the_console_consumer_warns(chronik_cluster, tmp_path):
    (tmp_path / "dump").write_text(f"CreateTime:{AT}|alice|order\n")
    with pytest.warns(chronik.ChronikWarning, match="is read as data.*separator"):
        chronik_cluster.load("orders", tmp_path / "dump", format="console-consumer")
