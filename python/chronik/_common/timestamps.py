"""Converts dates to Unix time."""

from datetime import datetime


def epoch_seconds(moment: datetime) -> float:
    """Works like ``moment.timestamp()``, but also for the local times that Windows rejects, such as 1970-01-01."""
    try:
        return moment.timestamp()
    except OSError:
        # Assume the UTC offset of a date that every system can convert.
        reference = datetime(1970, 1, 8)
        return reference.timestamp() + (moment - reference).total_seconds()
