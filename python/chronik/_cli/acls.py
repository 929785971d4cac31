"""``chronik acls``: lists the ACLs of a cluster, and adds such a list to another cluster."""

import contextlib
import json
import sys
from argparse import Namespace

from .._chronik import format_size
from .._common.counts import format_count
from .._kafka.client.acls import NAMES, AclEntry, create_acls, read_acls
from .._kafka.client.brokers import Brokers
from ..errors import ChronikError, KafkaError
from . import limits
from .failures import format_error
from .terminal import format_table, print_result

_EXPECTED = "expected the output of `chronik acls --json`"


def list_all(brokers: Brokers, options: Namespace) -> None:
    """Prints the ACLs whose principal or resource name contains the search text."""
    rows = [
        entry._asdict()
        for entry in read_acls(brokers)
        if options.search in entry.principal or options.search in entry.resource_name
    ]
    columns = ("principal", "permission", "operation", "resource_type", "resource_name", "pattern_type", "host")
    print_result(options.json, rows, format_table(rows, *columns))


def import_(brokers: Brokers, options: Namespace) -> None:
    """Creates the ACLs of a file that the cluster lacks. The whole file is validated first."""
    entries = _read_file(options.file)
    missing = sorted(entries.difference(read_acls(brokers)))
    try:
        # Denials come first, in requests of their own, so that a failed import never allows more than the file does.
        create_acls(brokers, [entry for entry in missing if entry.permission == "DENY"])
        create_acls(brokers, [entry for entry in missing if entry.permission != "DENY"])
    except KafkaError as error:
        raise ChronikError(f"{format_error(error)}; the import is incomplete, so fix that and repeat it") from None
    counts = {"created": len(missing), "existing": len(entries) - len(missing)}
    print_result(options.json, counts, [f"created {format_count(len(missing), 'ACL')}; {counts['existing']:,} existed"])


def _read_file(path: str) -> set[AclEntry]:
    name = "the input" if path == "-" else path
    try:
        with contextlib.nullcontext(sys.stdin.buffer) if path == "-" else open(path, "rb") as file:
            data = file.read(limits.ACL_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise ChronikError(f"cannot read {name}: {error.strerror}; check the path") from None
    if len(data) > limits.ACL_FILE_BYTES_MAX:
        raise ChronikError(f"{name} is larger than {format_size(limits.ACL_FILE_BYTES_MAX)}; split it")
    try:
        rows = json.loads(data)
    except (ValueError, RecursionError) as error:
        raise ChronikError(f"{name} is not valid JSON: {error}; {_EXPECTED}") from None
    if not isinstance(rows, list):
        raise ChronikError(f"{name} is not a JSON array; {_EXPECTED}")
    return {_parse_entry(row, f"{name}, entry {number}") for number, row in enumerate(rows, start=1)}


def _parse_entry(row: object, origin: str) -> AclEntry:
    if not isinstance(row, dict):
        raise ChronikError(f"{origin} is not a JSON object; {_EXPECTED}")
    for field in AclEntry._fields:
        if not isinstance(value := row.get(field), str):
            raise ChronikError(f"{origin} has no text for {field}; {_EXPECTED}")
        if field in NAMES and value not in NAMES[field].values():
            raise ChronikError(
                f"{origin} has the {field} {value!r}; expected one of {', '.join(NAMES[field].values())}"
            )
    if not row["resource_name"]:
        raise ChronikError(f"{origin} has an empty resource_name; expected a name, or * for all")
    if ":" not in row["principal"]:
        raise ChronikError(f"{origin} has the principal {row['principal']!r}; expected a form such as User:alice")
    return AclEntry(*(row[field] for field in AclEntry._fields))
