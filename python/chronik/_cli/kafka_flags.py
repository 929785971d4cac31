"""Explains unknown options. For an option of Apache Kafka's scripts, the explanation names the equivalent."""

from collections.abc import Collection, Iterable

from .._common.suggestions import did_you_mean

_USE_BOOTSTRAP_SERVER = "use --bootstrap-server"
_USE_COMMAND_CONFIG = "use --command-config"
_USE_PROPERTY = "use -X NAME=VALUE"
_USE_RESOURCE_OPTION = "use --topic, --group, --broker or --cluster"

_COMMON_REMEDIES = {
    "--bootstrap-servers": _USE_BOOTSTRAP_SERVER,
    "--broker-list": _USE_BOOTSTRAP_SERVER,
    "--zookeeper": _USE_BOOTSTRAP_SERVER,
    "--consumer.config": _USE_COMMAND_CONFIG,
    "--producer.config": _USE_COMMAND_CONFIG,
    "--command-property": _USE_PROPERTY,
    "--consumer-property": _USE_PROPERTY,
    "--producer-property": _USE_PROPERTY,
}
_REMEDIES_BY_COMMAND = {
    "consume": {
        "--topic": "give the topic as an argument, as in `chronik consume orders`",
        "--from-beginning": "reading starts at the beginning by default; with --group, use --from beginning",
        "--offset": "use --from with an offset, beginning or end",
        "--max-messages": "use --count",
        "--isolation-level": "use --isolation",
        "--timeout-ms": "the command exits at the end of the topic unless --follow is given",
        "--formatter": "use --json or --verbose",
        "--formatter-property": "use --key-separator, --json or --verbose",
    },
    "produce": {
        "--topic": "give the topic as an argument, as in `chronik produce orders`",
        "--compression-codec": "use --compression",
        "--reader-property": "use --key-separator, --key-field or --format",
        "--request-required-acks": "the command always uses acks=all",
    },
    "topics": {
        "--topic": "give the topic as an argument, as in `chronik topics describe orders`",
        "--list": "use `chronik topics list`",
        "--describe": "use `chronik topics describe TOPIC`",
        "--create": "use `chronik topics create NAME`",
        "--alter": "use `chronik topics alter TOPIC --partitions N`",
        "--delete": "use `chronik topics delete TOPIC`",
    },
    "groups": {
        "--group": "give the group as an argument, as in `chronik groups describe billing`",
        "--list": "use `chronik groups list`",
        "--describe": "use `chronik groups describe GROUP`",
        "--delete": "use `chronik groups delete GROUP`",
        "--reset-offsets": "use `chronik groups reset GROUP --to POSITION`",
        "--to-earliest": "use --to beginning",
        "--to-latest": "use --to end",
        "--to-offset": "use --to with the offset",
        "--to-datetime": "use --to with the time",
        "--all-topics": "all topics of the group are reset unless --topic is given",
        "--execute": "offsets are changed unless --dry-run is given",
    },
    "configs": {
        "--describe": "use `chronik configs list`",
        "--alter": "use `chronik configs set` or `chronik configs unset`",
        "--add-config": "use `chronik configs set NAME=VALUE`",
        "--delete-config": "use `chronik configs unset NAME`",
        "--entity-type": _USE_RESOURCE_OPTION,
        "--entity-name": _USE_RESOURCE_OPTION,
        "--entity-default": "use --cluster",
    },
}


def explain_unknown_option(command: str, words: Iterable[str], known: Collection[str]) -> str | None:
    """Returns an error message for the first long option in ``words`` that is neither known nor an abbreviation."""
    remedies = _COMMON_REMEDIES | _REMEDIES_BY_COMMAND[command] if command in _REMEDIES_BY_COMMAND else {}
    for word in words:
        if word == "--":
            break
        flag = word.partition("=")[0]
        # argparse treats a word with a space as a value.
        if flag.startswith("--") and " " not in word and not any(option.startswith(flag) for option in known):
            remedy = f"; {remedies[flag]}" if flag in remedies else did_you_mean(flag, known)
            return f"unknown option {flag}{remedy}"
    return None
