"""Selects the encoding of a text file."""

import json


def encoding_of(head: bytes, declared: str | None = None) -> str:
    """Returns the encoding that the byte-order mark in ``head`` names, or else the declared one, or else UTF-8."""
    found = json.detect_encoding(head)
    # The other results are guesses from NUL bytes.
    return found if found in ("utf-8-sig", "utf-16", "utf-32") else declared or "utf-8"
