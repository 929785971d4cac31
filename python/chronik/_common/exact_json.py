"""Passes JSON through without rounding its numbers, so that a value such as ``1.10`` reaches a record as written."""

import json


class ExactFloat(float):
    """The ``parse_float`` of ``json.loads`` that remembers the text of a number."""

    def __init__(self, text: str) -> None:
        """``float`` has already parsed the text."""
        self.text = text


def dumps(value: object) -> str:
    """Returns parsed JSON as compact text, with each ``ExactFloat`` as it was written."""
    if isinstance(value, ExactFloat):
        return value.text
    if isinstance(value, dict):
        return "{" + ",".join(f"{dumps(name)}:{dumps(member)}" for name, member in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(dumps, value)) + "]"
    return json.dumps(value, ensure_ascii=False)
