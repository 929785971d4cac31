"""Declares every command of ``chronik`` with its options. Help and shell completion are generated from these."""

import os
from argparse import REMAINDER, Namespace
from collections.abc import Callable
from functools import partial

from .. import _chronik
from .._cluster.launch import ADDRESS_VARIABLE, REGISTRY_VARIABLE
from .._cluster.options import NODES_MAX
from .._common.suggestions import did_you_mean
from .._compare.inventory import PARTS
from .._explore.limits import BUDGET_SECONDS_MAX, JOBS_MAX, RUNS_DEFAULT, RUNS_MAX
from .._formats import times
from .._formats.records import FORMATS
from .._kafka.client.brokers import Brokers
from .._schemas.registry import LEVELS, Registry
from ..schema import FORMATS as SCHEMA_FORMATS
from . import acls, cluster, configs, groups, limits, parsing, schema_transfer, schemas, topics
from .compare import compare
from .completion import SCRIPTS
from .consume import ISOLATION_LEVELS, consume
from .control import CONTROL_VARIABLE
from .kafka_flags import explain_unknown_option
from .parsing import Parser, int_in_range, parse_name_value, show_value_errors
from .produce import produce
from .properties import FILE_VARIABLE, SERVER_VARIABLE
from .registry_connection import DEFAULT_URL
from .run_setup import DEFAULT_PORT, DEFAULT_REGISTRY_PORT

_POSITION_HELP = """A POSITION is beginning, end, an offset, -N (N offsets before the end), or a time:
yesterday, today, 14:30, 2h, '3 days ago', 2026-03-01T14:30:00Z, @MILLISECONDS"""


def build_parser() -> Parser:
    """Returns the parser of the ``chronik`` command."""
    top = Parser("chronik", "Run a Kafka-compatible cluster, or work with any Kafka cluster.")
    top.usage = "chronik COMMAND [options]"
    top.add_argument("--version", action="version", version=f"chronik {_chronik.__version__}")
    top.set_defaults(command=None)
    _add_topics_actions(top.add_child("topics", "list, describe, create and delete topics"))
    _add_produce_options(_add_client_command(top, "produce", produce, "write records from files or standard input"))
    _add_consume_options(
        _add_client_command(top, "consume", consume, "read records and show which replica served them")
    )
    _add_groups_actions(top.add_child("groups", "show the members and lag of consumer groups, or reset their offsets"))
    _add_configs_actions(top.add_child("configs", "show and change the settings of topics, groups and brokers"))
    _add_acls_actions(top.add_child("acls", "list ACLs, or copy them to another cluster"))
    _add_schemas_actions(top.add_child("schemas", "list, register, check, delete, export and import schemas"))
    _add_cluster_options(top.add_child("cluster", "run a cluster until Ctrl-C; with -b, describe a running one"))
    _add_run_options(top.add_child("run", "run a command, such as a test suite, against a temporary cluster"))
    top.add_child("server", "run chronik-server, a standalone broker process")
    top.add_child("demo", "produce to a leader, read from a follower, and verify the result")
    top.add_child("completion", "print the completion script for a shell").add_argument("shell", choices=SCRIPTS)
    for name, command in top.children.items():
        command.set_defaults(command=name)
    return top


def parse(top: Parser, words: list[str]) -> Namespace:
    """Parses the arguments. The result has ``run`` for a command that connects to a cluster, else ``command``."""
    command, rest = top.find_command(words)
    if command is top.children["run"]:
        # Only the words that argparse leaves unparsed are checked, because the options after COMMAND belong to COMMAND.
        options, unknown = command.parse_known_args(rest)
        if unknown:
            message = explain_unknown_option("run", unknown, command.options())
            command.error(message or f"unrecognized arguments: {' '.join(unknown)}")
        options.words = options.words[1:] if options.words[:1] == ["--"] else options.words
        return options
    if not {"-h", "--help"} & set(rest):
        _reject_unknown_words(top, command, rest)
        command = command.resolve_action(rest)
    return command.parse_args(rest) if "--" in rest else command.parse_intermixed_args(rest)


def _reject_unknown_words(top: Parser, command: Parser, words: list[str]) -> None:
    """Exits with a more helpful message than argparse's if an option, a command or an action is unknown."""
    if command is not top:
        known = {flag for parser in (command, *command.children.values()) for flag in parser.options()}
        if message := explain_unknown_option(command.prog.split()[1], words, known):
            command.error(message)
    # In `cluster`, only the first word is checked. A later word may be the value of an abbreviated option, which only
    # argparse can recognize.
    candidates = words[:1] if command is top.children["cluster"] else words
    if command.children and (indexes := command.positional_indexes(candidates)):
        word, kind = words[indexes[0]], "command" if command is top else "action"
        remedy = did_you_mean(word, command.children) or f"; expected one of {', '.join(command.children)}"
        command.error(f"unknown {kind} {word!r}{remedy}")


def _add_client_command(
    parent: Parser, name: str, run: Callable[[Brokers, Namespace], None], description: str
) -> Parser:
    """Adds a command that connects to a cluster, with the options that all such commands share."""
    command = parent.add_child(name, description)
    command.set_defaults(run=run)
    add = command.add_argument_group("common options").add_argument
    servers = f"brokers to connect to (default: ${SERVER_VARIABLE} or localhost:9092)"
    add("-b", "--bootstrap-server", metavar="HOST:PORT", help=servers)
    _add_connection_options(add)
    return command


def _add_registry_action(
    parent: Parser, name: str, run: Callable[[Registry, Namespace], None], description: str
) -> Parser:
    """Adds an action that connects to a Schema Registry."""
    command = parent.add_child(name, description)
    command.set_defaults(run_on_registry=run, bootstrap_server=None)
    add = command.add_argument_group("common options").add_argument
    add("--schema-registry", metavar="URL", help=f"registry to use (default: ${REGISTRY_VARIABLE} or {DEFAULT_URL})")
    _add_connection_options(add)
    return command


def _add_connection_options(add: Callable[..., object]) -> None:
    add("-F", "--command-config", metavar="FILE", help=f"file of TLS and SASL properties (default: ${FILE_VARIABLE})")
    add(
        "-X",
        "--property",
        dest="properties",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="client property that overrides the file; repeatable",
    )
    add(
        "--timeout",
        type=parsing.parse_seconds,
        default=limits.TIMEOUT_SECONDS,
        metavar="SECONDS",
        help=f"give up after this long without progress (default: {limits.TIMEOUT_SECONDS:g})",
    )
    add("--json", action="store_true", help="print JSON")


def _add_list_action(parent: Parser, run: Callable[[Brokers, Namespace], None], description: str) -> Parser:
    parent.default_action = command = _add_client_command(parent, "list", run, description)
    command.add_argument("search", nargs="?", default="", metavar="TEXT", help="list only names that contain this text")
    return command


def _add_partition_option(command: Parser) -> None:
    command.add_argument(
        "-p",
        "--partition",
        dest="partitions",
        type=parsing.parse_int_list,
        action="extend",
        default=[],
        metavar="N,...",
        help="use only these partitions",
    )


def _add_topics_actions(command: Parser) -> None:
    add = _add_list_action(command, topics.list_all, "list topics").add_argument
    add("--internal", action="store_true", help="include internal topics")

    add = _add_client_command(
        command, "describe", topics.describe, "show the leader, ISR and offsets of partitions"
    ).add_argument
    add("topic", metavar="TOPIC")

    add = _add_client_command(command, "create", topics.create, "create topics").add_argument
    add("names", nargs="+", metavar="NAME")
    add(
        "-p",
        "--partitions",
        type=int_in_range(1),
        default=-1,
        metavar="N",
        help="number of partitions (default: the broker's)",
    )
    add(
        "-r",
        "--replication-factor",
        type=int_in_range(1, 2**15 - 1),
        default=-1,
        metavar="N",
        help="replicas per partition",
    )
    add(
        "-c", "--config", type=parse_name_value, action="append", default=[], metavar="NAME=VALUE", help="topic setting"
    )
    add("--if-not-exists", action="store_true", help="do not fail if the topic already exists")

    add = _add_client_command(
        command, "alter", topics.alter, "add partitions, which changes where keys go"
    ).add_argument
    add("topic", metavar="TOPIC")
    add("-p", "--partitions", type=int_in_range(1), required=True, metavar="N", help="new total number of partitions")

    add = _add_client_command(command, "delete", topics.delete, "delete topics and their records").add_argument
    add("topics", nargs="+", metavar="TOPIC")
    add("--if-exists", action="store_true", help="do not fail if the topic does not exist")
    add("-y", "--yes", action="store_true", help="do not ask for confirmation")


def _add_produce_options(command: Parser) -> None:
    command.epilog = """formats:
  lines    each line is a value
  jsonl    each line is a value and must be valid JSON
  json     each element of a JSON array, or each indented JSON value, is a value
  csv      each row becomes a JSON object whose keys are the column names
  records  the output of `chronik consume --json`: key, value, headers, timestamp
  raw      each file is one value, byte for byte

dumps of other tools, with keys, headers, timestamps and tombstones:
  kcat              the output of `kcat -C -J`
  rpk               the output of `rpk topic consume`
  kafbat            messages saved or exported in Kafbat UI
  console-consumer  the output of kafka-console-consumer.sh"""
    add = command.add_argument
    add("topic", metavar="TOPIC")
    add("files", nargs="*", default=[], metavar="FILE", help="input files; - or no file means standard input")
    add(
        "--format",
        choices=FORMATS,
        metavar="FORMAT",
        help="input format (default: detected from the file name and first line)",
    )
    key = command.add_mutually_exclusive_group().add_argument
    key("-k", "--key", type=os.fsencode, help="key for all records")
    key(
        "-K", "--key-separator", type=parsing.parse_separator, metavar="TEXT", help="split each line into key and value"
    )
    key("--key-field", metavar="NAME", help="column or JSON field that holds the key, such as customer.id")
    time = command.add_mutually_exclusive_group().add_argument
    time(
        "--timestamp",
        type=show_value_errors(times.parse_timestamp),
        metavar="TIME",
        help="timestamp for all records (default: now)",
    )
    time("--timestamp-field", metavar="NAME", help="column or JSON field that holds the timestamp")
    add(
        "-H",
        "--header",
        dest="headers",
        type=parsing.parse_header,
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="header for all records; repeatable",
    )
    partition_option = command.add_mutually_exclusive_group().add_argument
    partition_option(
        "-p", "--partition", type=int_in_range(0), metavar="N", help="target partition (default: by key, as in Java)"
    )
    partition_option(
        "--keep-partitions", action="store_true", help="write each record to the partition that it was read from"
    )
    add(
        "-z",
        "--compression",
        choices=("none", "gzip", "snappy", "lz4", "zstd"),
        default="none",
        help="batch compression",
    )
    add("--encoding", type=parsing.parse_encoding, help="encoding of input without a byte-order mark (default: UTF-8)")
    add("--skip-lines", type=int_in_range(0), default=0, metavar="N", help="skip the first N lines of each file")
    add("--keep-empty", action="store_true", help="write empty lines as records")
    add("--delimiter", type=parsing.parse_delimiter, help="CSV delimiter (default: detected from the header row)")
    add(
        "--columns",
        type=parsing.parse_columns,
        metavar="NAME,...",
        help="column names for CSV without a header row, or for console-consumer",
    )
    add("-q", "--quiet", action="store_true", help="do not print progress, notices or the summary")


def _add_consume_options(command: Parser) -> None:
    command.epilog = _POSITION_HELP
    add, position = command.add_argument, show_value_errors(times.parse_position)
    add("topic", metavar="TOPIC")
    add("--from", dest="start", type=position, metavar="POSITION", help="start position (default: beginning)")
    end = command.add_mutually_exclusive_group().add_argument
    end("--until", type=position, metavar="POSITION", help="stop before this position (default: the current end)")
    end("-f", "--follow", action="store_true", help="wait for new records; implied by --from end")
    add("-n", "--count", type=int_in_range(1), metavar="N", help="stop after N records")
    _add_partition_option(command)
    add("--at", metavar="RACK", help="read from the replicas in this rack, or on the node with this id")
    add("-g", "--group", metavar="GROUP", help="resume from and commit this group's offsets, without joining it")
    add("--isolation", choices=ISOLATION_LEVELS, default="read_committed", help="default: read_committed")
    add(
        "-K",
        "--key-separator",
        type=parsing.parse_separator,
        metavar="TEXT",
        help="print the key and TEXT before a value",
    )
    decoding = command.add_mutually_exclusive_group().add_argument
    decoding("--schema-registry", metavar="URL", help=f"decode records with it (default: ${REGISTRY_VARIABLE})")
    decoding("--raw", action="store_true", help=f"do not decode records, even if ${REGISTRY_VARIABLE} is set")
    add("-v", "--verbose", action="store_true", help="print offset, timestamp, replica, key and headers even to a pipe")
    add("-q", "--quiet", action="store_true", help="print only values, without progress or the summary")


def _add_groups_actions(command: Parser) -> None:
    _add_list_action(command, groups.list_all, "list groups with their lag")

    add = _add_client_command(
        command, "describe", groups.describe, "show members and the lag of each partition"
    ).add_argument
    add("group", metavar="GROUP")

    reset = _add_client_command(command, "reset", groups.reset, "reset the offsets of a group that has no members")
    reset.epilog = _POSITION_HELP
    add = reset.add_argument
    add("group", metavar="GROUP")
    add(
        "--to",
        type=show_value_errors(times.parse_position),
        required=True,
        metavar="POSITION",
        help="new position of the group",
    )
    add("--topic", dest="topics", action="append", default=[], metavar="TOPIC", help="default: all committed topics")
    _add_partition_option(reset)
    add("--dry-run", action="store_true", help="show the new offsets without committing them")

    add = _add_client_command(command, "delete", groups.delete, "delete groups and their offsets").add_argument
    add("groups", nargs="+", metavar="GROUP")
    add("-y", "--yes", action="store_true", help="do not ask for confirmation")


def _add_configs_actions(command: Parser) -> None:
    add = _add_list_action(command, partial(configs.run, "list"), "show settings and their sources").add_argument
    add("--all", action="store_true", help="include settings that have their default value")
    add = _add_client_command(command, "set", partial(configs.run, "set"), "change settings").add_argument
    add("settings", type=parse_name_value, nargs="+", metavar="NAME=VALUE")
    add = _add_client_command(
        command, "unset", partial(configs.run, "unset"), "reset settings to their defaults"
    ).add_argument
    add("names", nargs="+", metavar="NAME")
    for action in command.children.values():
        add = action.add_argument
        add("--topic", metavar="TOPIC", help="settings of this topic")
        add("--group", metavar="GROUP", help="settings of this group")
        add("--broker", type=int_in_range(0), metavar="NODE", help="settings of the broker with this id")
        add("--cluster", action="store_true", help="default settings of all brokers")


def _add_acls_actions(command: Parser) -> None:
    _add_list_action(command, acls.list_all, "list ACLs")
    add = _add_client_command(command, "import", acls.import_, "add the ACLs of a file").add_argument
    add("file", metavar="FILE", help="the output of `chronik acls --json`; - means standard input")


def _add_schemas_actions(command: Parser) -> None:
    number = int_in_range(1)
    command.default_action = action = _add_registry_action(command, "list", schemas.list_all, "list subjects")
    action.add_argument("search", nargs="?", default="", metavar="TEXT", help="list only names that contain this text")

    add = _add_registry_action(command, "show", schemas.show, "print a schema").add_argument
    add("subject", nargs="?", metavar="SUBJECT")
    add("--version", type=number, metavar="N", help="version of the subject (default: the latest)")
    add("--id", type=int_in_range(0), metavar="N", help="print the schema with this id instead")

    register = _add_registry_action(command, "register", schemas.register, "register a schema under a subject")
    check = _add_registry_action(command, "check", schemas.check, "fail if a schema is not compatible with a subject")
    for add in (register.add_argument, check.add_argument):
        add("subject", metavar="SUBJECT")
        add("file", metavar="FILE", help="the schema; - means standard input")
        add("--format", choices=SCHEMA_FORMATS, help="default: detected from the file name and the text")
        add(
            "--reference",
            dest="references",
            type=show_value_errors(schemas.parse_reference),
            action="append",
            default=[],
            metavar="NAME=SUBJECT[:VERSION]",
            help="registered schema that the file imports as NAME; repeatable",
        )
        add("--normalize", action="store_true", help="normalize the schema first")
    check.add_argument("--version", type=number, metavar="N", help="compare with this version only")

    add = _add_registry_action(command, "delete", schemas.delete, "delete a subject or a version").add_argument
    add("subject", metavar="SUBJECT")
    add("--version", type=number, metavar="N", help="delete only this version")
    add("--permanent", action="store_true", help="also delete the ids, so that their records cannot be decoded")
    add("-y", "--yes", action="store_true", help="do not ask for confirmation")

    add = _add_registry_action(command, "level", schemas.level, "show or set the compatibility level").add_argument
    add("subject", nargs="?", metavar="SUBJECT", help="default: the level of subjects that have none of their own")
    add("--set", dest="level", type=str.upper, choices=LEVELS, metavar="LEVEL", help=", ".join(LEVELS))

    export = _add_registry_action(
        command, "export", schema_transfer.export, "save subjects, ids and settings to a file"
    )
    add = export.add_argument
    add("file", metavar="FILE", help="the file to write; - means standard output")
    add(
        "--subject",
        dest="subjects",
        action="append",
        default=[],
        metavar="SUBJECT",
        help="only this subject or pattern, such as 'orders-*', with its references; repeatable",
    )
    add("--no-settings", action="store_true", help="leave out compatibility levels, aliases, modes and other settings")

    import_ = _add_registry_action(command, "import", schema_transfer.import_, "add an export, keeping its ids")
    add = import_.add_argument
    add("file", metavar="FILE", help="a file of `chronik schemas export`; - means standard input")
    add("--dry-run", action="store_true", help="report conflicts and change nothing")
    add("--context", metavar="NAME", help="import into this context, which has ids of its own")
    add(
        "--settings",
        choices=("check", "replace", "keep"),
        default="check",
        help="check reports settings that differ as conflicts (default), replace overwrites them, keep copies none",
    )
    add("--skip-conflicts", action="store_true", help="import everything that has no conflict")
    add("--no-validate", action="store_true", help="also send schemas that chronik would reject, for other registries")
    for add in (export.add_argument, import_.add_argument):
        add(
            "--concurrency",
            type=int_in_range(1, limits.TRANSFER_REQUESTS_MAX),
            default=limits.TRANSFER_REQUESTS,
            metavar="N",
            help=f"number of requests in flight (default: {limits.TRANSFER_REQUESTS})",
        )


def _add_start_options(command: Parser, *, port: str, nodes: str, registry_port: str) -> None:
    """Adds the options that ``cluster start`` and ``run`` share. The other arguments describe their defaults."""
    add = command.add_argument
    add(
        "--port",
        "--ports",
        metavar="[HOST:]PORT",
        help=f"port of the first node, one port per node separated by commas, or auto for free ports (default: {port})",
    )
    add("--nodes", type=int_in_range(1, NODES_MAX), metavar="N", help=f"number of nodes (default: {nodes})")
    add("--host", help="address to listen on (default: 127.0.0.1)")
    add(
        "--set",
        "--config",
        dest="settings",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="broker setting, such as num.partitions=3 or KAFKA_NUM_PARTITIONS=3; repeatable",
    )
    add(
        "--topic",
        dest="topics",
        action="append",
        default=[],
        metavar="NAME[:PARTITIONS]",
        help="create this topic at the start; repeatable",
    )
    add("--data-dir", metavar="DIRECTORY", help="store the data in this directory (default: in memory)")
    add("--durability", choices=("fsync", "os"), help="os acknowledges writes without fsync (default: fsync)")
    add("--open", metavar="FILE", help="start from a snapshot file, which is not modified")
    for flag, text in (
        ("--http", "serve the web UI and metrics"),
        ("--schema-registry", f"serve the Schema Registry (default port: {registry_port})"),
    ):
        add(flag, nargs="?", const=True, type=int_in_range(1, 65_535), metavar="PORT", help=text)
    add("--schemas", metavar="FILE", help="start the Schema Registry with this file of `chronik schemas export`")
    add("--control", action="store_true", help="serve the control API on loopback")


def _add_cluster_options(command: Parser) -> None:
    start = command.add_child("start", "run a cluster until Ctrl-C, as without an action")
    start.set_defaults(command="cluster")
    for parser in (command, start):
        _add_start_options(
            parser, port="auto", nodes="3, or one per port if --port is given", registry_port="a free one"
        )
        child = "print the addresses as one line of JSON, and stop when standard input ends; implies --control"
        parser.add_argument("--child", action="store_true", help=child)

    description = "move leaders to the preferred replicas, or rebuild partitions"
    add = _add_client_command(command, "elect", cluster.elect, description).add_argument
    add("--unclean", action="store_true", help="rebuild partitions that have lost their majority; may lose records")
    add("--allow-empty", action="store_true", help="with --unclean: restart a partition empty if no replica is left")
    add("--topic", metavar="TOPIC", help="only this topic (default: all, including internal topics)")
    add("-p", "--partition", type=int_in_range(0), action="append", metavar="N", help="only this partition; repeatable")
    add("-y", "--yes", action="store_true", help="do not ask for confirmation")

    description = "show nodes, unhealthy partitions and background tasks"
    command.implied_action = _add_client_command(command, "describe", cluster.describe, description)
    add = command.implied_action.add_argument
    add("-w", "--watch", action="store_true", help="refresh the output until Ctrl-C")
    add("--http", dest="url", metavar="URL", help="show only background tasks, over HTTP; works during startup")

    description = "spread replicas and leaders evenly, or change a replication factor"
    add = _add_client_command(command, "rebalance", cluster.rebalance, description).add_argument
    add("--dry-run", action="store_true", help="print the plan and change nothing")
    add("--exclude", type=parsing.parse_int_list, default=[], metavar="NODES", help="leave no replicas on these nodes")
    add("--topic", action="append", default=[], metavar="TOPIC", help="change only this topic's factor; repeatable")
    add("--replication-factor", type=int_in_range(1), metavar="N", help="new replication factor of those topics")
    add("-y", "--yes", action="store_true", help="do not ask for confirmation")

    description = "list what differs from another cluster, and exit with 1 if anything does"
    _add_compare_options(_add_client_command(command, "compare", compare, description))


def _add_compare_options(command: Parser) -> None:
    command.epilog = """The common options select the source. Either cluster may be chronik or Apache Kafka.
In a PATTERN, * stands for any text. Options with a PATTERN or a PART are repeatable."""
    add = command.add_argument
    add("--target", metavar="HOST:PORT", help="brokers of the other cluster")
    add("--target-config", metavar="FILE", help="file of the target's TLS and SASL properties")
    add(
        "--target-property",
        dest="target_properties",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="client property that overrides that file; repeatable",
    )
    add("--only", action="append", choices=PARTS, metavar="PART", help=f"compare only this part: {', '.join(PARTS)}")
    add(
        "--records",
        action="store_true",
        help="also compare the last record of each partition, and count lag in records",
    )
    for flag, dest, text in (
        ("--topic", "topics", "compare only these topics"),
        ("--exclude-topic", "excluded_topics", "leave out these topics"),
        ("--group", "groups", "compare only these groups"),
        ("--exclude-group", "excluded_groups", "leave out these groups"),
        ("--exclude-setting", "excluded_settings", "leave out these topic and broker settings"),
    ):
        add(flag, dest=dest, action="append", default=[], metavar="PATTERN", help=text)


def _add_run_options(command: Parser) -> None:
    command.usage = "chronik run [options] -- COMMAND [ARGUMENT ...]"
    command.epilog = f"""--schema-registry sets {REGISTRY_VARIABLE}, and --control sets {CONTROL_VARIABLE}.

A TEMPLATE may contain {{bootstrap_servers}} (all nodes, the default), {{address}},
{{host}} and {{port}} (the first node), and {{schema_registry_url}}, which starts the Schema
Registry. Signals are forwarded to COMMAND, and the exit status is that of COMMAND.

examples:
  chronik run -- python -m unittest
  chronik run --env KAFKA_BROKERS -- go test ./...
  chronik run --nodes 3 --control -- mvn verify
  chronik run --explore --nodes 3 -- go test -count=1 -run TestBilling
  chronik run --env 'BROKER_URL=kafka://{{address}}' --set num.partitions=3 -- npm test"""
    add = command.add_argument
    add("words", nargs=REMAINDER, metavar="COMMAND", help="the command to run, with its arguments")
    _add_start_options(
        command,
        port=f"{DEFAULT_PORT}, or auto if --env is given",
        nodes="one per port",
        registry_port=f"{DEFAULT_REGISTRY_PORT}, or a free one if the Kafka port is auto",
    )
    add(
        "--env",
        action="append",
        default=[],
        metavar="NAME[=TEMPLATE]",
        help=f"set this variable to the cluster's address; repeatable (default: {ADDRESS_VARIABLE})",
    )
    add(
        "--application",
        dest="applications",
        action="append",
        default=[],
        metavar="COMMAND",
        help="also run this process, with the same variables, and restart it after an error or a kill; repeatable",
    )
    add("-q", "--quiet", action="store_true", help="do not print the cluster's address or the progress")
    _add_explore_options(command.add_argument_group("exploring faults").add_argument)


def _add_explore_options(add: Callable[..., object]) -> None:
    add(
        "--explore",
        nargs="?",
        const=1,
        type=int_in_range(1, 2),
        metavar="2",
        help="rerun COMMAND, which should be one test, with a fault at each point of its progress; 2 also tries pairs",
    )
    runs = f"the most schedules to try (default: those that show a client something new, at most {RUNS_DEFAULT})"
    add("--explore-runs", type=int_in_range(1, RUNS_MAX), metavar="N", help=runs)
    jobs = "the number of concurrent runs, if they share no port, file or database (default: 1)"
    add("--explore-jobs", type=int_in_range(1, JOBS_MAX), metavar="N", help=jobs)
    seconds = "end the search, with its confirmations, after this time"
    add("--explore-time", type=int_in_range(1, BUDGET_SECONDS_MAX), metavar="SECONDS", help=seconds)
    for name, metavar, text in (
        ("without", "FAULT", "leave out this kind of fault"),
        ("also", "FAULT", "add the kind marker, or report every failure under this kind"),
        ("accept", "NAME", "accept the finding with this name"),
        ("client", "ID", "inject faults only for this client ID, which may contain *"),
    ):
        add(f"--explore-{name}", action="append", default=[], metavar=metavar, help=f"{text}; repeatable")
    add("--explore-duplicates", action="store_true", help="accept a failure if the topics differ only by repeats")
    add("--baseline", metavar="PATH", help="a file of known findings, which do not fail the exploration")
    add("--baseline-update", action="store_true", help="write the findings of this exploration to the baseline")
    add("--replay", metavar="TOKEN", help="run COMMAND once, with the faults of a token that --explore has reported")
