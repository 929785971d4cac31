"""Formats counts for messages."""


def format_count(count: int, noun: str, plural: str | None = None) -> str:
    """Returns, for example, ``1 record`` or ``2 records``."""
    return f"{count:,} {noun if count == 1 else plural or noun + 's'}"
