"""The names of the variables from which Kafka's container images read broker settings."""

from __future__ import annotations

import re
from typing import Final

VARIABLE: Final = re.compile(r"[A-Z][A-Z0-9_-]*")
# Bitnami's image uses KAFKA_CFG_; the images of Apache and Confluent use KAFKA_.
PREFIX: Final = re.compile(r"KAFKA_(?:CFG_)?")
_SEPARATORS: Final = {"___": "-", "__": "_", "_": "."}


def setting_name(name: str) -> str:
    """Returns the dotted name of a ``KAFKA_*`` variable. Any other name is returned unchanged."""
    prefix = PREFIX.match(name)
    if prefix is None or not VARIABLE.fullmatch(name):
        return name
    return re.sub(r"_{1,3}", lambda match: _SEPARATORS[match[0]], name[prefix.end() :]).lower()
