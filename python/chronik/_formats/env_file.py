"""Reads a file of environment variables in the syntax of python-dotenv, which testcontainers uses."""

import re
from collections.abc import Mapping

from .lines import read_lines

_SPACE = r"[^\S\n]*"
_END = rf"{_SPACE}(?:#.*)?(?:\n|\Z)"
_BLANK_OR_COMMENT = re.compile(_END)
_ASSIGNMENT = re.compile(
    rf"{_SPACE}(?:export[^\S\n]+)?(?:'(?P<quoted_name>[^'\n]+)'|(?P<name>[^=#\s]+)){_SPACE}="
    rf"""(?:{_SPACE}(?P<quoted>'(?:\\[\s\S]|[^'\\])*'|"(?:\\[\s\S]|[^"\\])*"){_END}"""
    rf"""|(?!{_SPACE}['"])(?P<plain>.*)\n?)"""
)
_ESCAPES = {
    "'": {"\\": "\\", "'": "'"},
    '"': dict(zip("\\'\"abfnrtv", "\\'\"\a\b\f\n\r\t\v", strict=True)),
}
# A name has no colon, so the references of Kafka's config providers, such as `${env:NAME}`, stay as they are.
_REFERENCE = re.compile(r"\$\{([^}:]*)(?::-([^}]*))?\}")


def parse(data: bytes, environment: Mapping[str, str] | None) -> tuple[dict[str, str], list[int]]:
    """Returns the variables, and the numbers of the lines that are neither an assignment nor a comment.

    A reference is resolved with the earlier variables, or else with ``environment``. Without an environment, it stays
    as it is. Raises LineError for binary data.
    """
    text = "".join(line.rstrip("\r\n") + "\n" for _, line in read_lines([data]))
    variables: dict[str, str] = {}
    invalid_lines: list[int] = []

    def resolve(reference: re.Match[str]) -> str:
        if environment is None:
            return reference[0]
        return variables.get(reference[1], environment.get(reference[1], reference[2] or ""))

    start, line_number = 0, 1
    while start < len(text):
        if found := _ASSIGNMENT.match(text, start):
            variables[found["name"] or found["quoted_name"]] = _REFERENCE.sub(resolve, _value(found))
        elif not (found := _BLANK_OR_COMMENT.match(text, start)):
            invalid_lines.append(line_number)
        end = found.end() if found else text.index("\n", start) + 1
        start, line_number = end, line_number + text.count("\n", start, end)
    return variables, invalid_lines


def _value(assignment: re.Match[str]) -> str:
    if (quoted := assignment["quoted"]) is None:
        return re.split(r"\s#", assignment["plain"], maxsplit=1)[0].strip()
    escapes = _ESCAPES[quoted[0]]
    return re.sub(r"\\(.)", lambda escape: escapes.get(escape[1], escape[0]), quoted[1:-1])
