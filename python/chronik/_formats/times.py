"""Parses and formats human-readable times and log positions."""

import contextlib
import re
import time
from datetime import date, datetime, timedelta

from .._common.timestamps import epoch_seconds
from .._kafka.client.offsets import BEGINNING, END, Position

_UNITS = {"seconds": 1, "secs": 1, "minutes": 60, "mins": 60, "hours": 3600, "days": 86_400, "weeks": 604_800}
_DAYS_AGO = {"today": 0, "yesterday": 1}
_ISO = re.compile(r"(\d{4}-\d\d-\d\d)(?:[t ](\d\d?:\d\d)(:\d\d)?(?:[.,](\d+))? ?(z|utc|[+-]\d\d(?::?\d\d)?)?)?")
_EXAMPLES = "2026-03-01, 2026-03-01T14:30:00Z, yesterday, 2h or @MILLISECONDS"
POSITION_WORDS = ("beginning", "end", "today", "yesterday")


def parse_position(text: str) -> Position:
    """Parses the value of ``--from``, ``--until`` or ``--to``: a named position, an offset, ``-N`` or a time."""
    named = {"beginning": BEGINNING, "earliest": BEGINNING, "end": END, "latest": END}
    if text in named:
        return named[text]
    if re.fullmatch(r"-?\d+", text):
        return Position("before_end" if text.startswith("-") else "offset", abs(int(text)))
    try:
        return Position("time", parse_timestamp(text))
    except ValueError:
        raise ValueError(
            f"cannot parse {text!r} as a position; use beginning, end, an offset, -10, {_EXAMPLES}"
        ) from None


def parse_timestamp(text: str) -> int:
    """Parses a time and returns it in milliseconds since the Unix epoch. A time without a zone is local time."""
    with contextlib.suppress(ValueError, OverflowError):
        seconds = _parse_epoch_seconds(text.strip())
        if seconds is not None and seconds >= 0:
            return round(seconds * 1000)
    raise ValueError(f"cannot parse {text[:40]!r} as a time after 1970; use {_EXAMPLES}")


def _parse_epoch_seconds(text: str) -> float | None:
    # Other tools use `M` for months, which have no fixed length.
    if re.fullmatch(r"[\d.]+ ?M( ago)?", text):
        return None
    text = re.sub(r"^(\d{4})/(\d\d)/(\d\d)", r"\1-\2-\3", text.lower())
    text = re.sub(r"^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)", r"\1-\2-\3t\4:\5:\6", text)
    if text == "now":
        return time.time()
    # Epoch times are distinguished by their length: 10 digits are seconds, and 13 digits are milliseconds.
    if re.fullmatch(r"@?\d{10}(\.\d+)?", text):
        return float(text.lstrip("@"))
    if re.fullmatch(r"@\d{1,14}|\d{13}(\.0*)?", text):
        return float(text.lstrip("@")) / 1000
    if ago := re.fullmatch(r"(\d+(?:\.\d+)?) ?([a-z]+)(?: ago)?", text):
        unit = next((seconds for name, seconds in _UNITS.items() if name.startswith(ago[2])), None)
        return None if unit is None else time.time() - float(ago[1]) * unit
    text = re.sub(r"^(?=\d\d?:)", "today ", text)
    text = re.sub("^(today|yesterday)", lambda day: str(date.today() - timedelta(_DAYS_AGO[day[0]])), text)
    if not (parts := _ISO.fullmatch(text)):
        return None
    # `fromisoformat` needs an hour of two digits, seconds before a fraction, and `Z` for UTC.
    day, clock, second, fraction, zone = parts.groups("")
    zone = "Z" if zone in ("z", "utc") else zone
    moment = datetime.fromisoformat(f"{day}T{clock or '0:00':0>5}{second or ':00'}.{fraction[:3] or 0}{zone}")
    return epoch_seconds(moment)


def format_local_time(timestamp_ms: int) -> str:
    """Formats a record timestamp as local time.

    Producers may set any number, so a timestamp that is negative or out of range is shown as ``@MILLISECONDS``.
    """
    with contextlib.suppress(ValueError, OverflowError, OSError):
        if timestamp_ms >= 0:
            return f"{datetime.fromtimestamp(timestamp_ms // 1000)}.{timestamp_ms % 1000:03}"
    return f"@{timestamp_ms}"
