"""Reads a file of environment variables with python-dotenv, which testcontainers uses."""

import io

lazy import dotenv
lazy from dotenv.parser import parse_stream

from .lines import read_lines


def parse(data: bytes, *, interpolate: bool) -> tuple[dict[str, str], list[int]]:
    """Returns the variables, and the numbers of the lines that are neither an assignment nor a comment.

    Raises LineError for binary data.
    """
    text = "".join(line for _, line in read_lines([data]))
    assignments, invalid_lines = [], []
    # `dotenv_values` alone would only log an invalid line.
    for key, value, (statement, line_number), is_invalid in parse_stream(io.StringIO(text, newline=None)):
        if value is not None:
            assignments.append(statement)
        elif is_invalid or key is not None:
            # A statement includes the empty lines before it.
            invalid_lines.append(line_number + statement.removesuffix(statement.lstrip()).count("\n"))
    variables = dotenv.dotenv_values(stream=io.StringIO("".join(assignments)), interpolate=interpolate)
    return {name: value or "" for name, value in variables.items()}, invalid_lines
