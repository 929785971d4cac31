"""Translates broker settings that were written for a container or for a single broker into cluster options.

Kafka's container images read ``num.partitions`` from the variable ``KAFKA_NUM_PARTITIONS``. Like those images, chronik
does not reject a variable that it does not know. Unlike them, it warns about each variable that has no effect.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from .. import _chronik
from ..errors import InvalidValueError
from .listeners import apply_listeners, has_listener_variables
from .options import NODE_ID_MAX, Options
from .variables import VARIABLE, setting_name

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

_DEFAULT_FIRST_NODE_ID: Final = 1

# What replaces well-known variables of the container images in a test. The keys are patterns for variable names.
_REMEDIES: Final = {
    r"^KAFKA_OPTS$": "chronik does not run on a JVM, and takes users from KAFKA_LISTENER_NAME_*_SASL_JAAS_CONFIG",
    r"^KAFKA_SSL_\w+_FILENAME$": "give the path on the host in the variable that ends in _LOCATION",
    r"^KAFKA_SSL_\w+_CREDENTIALS$": "give the password in the variable that ends in _PASSWORD",
    r"^KAFKA_CLIENT_(USERS|PASSWORDS)$": "define users in KAFKA_LISTENER_NAME_*_PLAIN_SASL_JAAS_CONFIG",
    r"SCHEMA_REGISTRY": "enable the registry with schema_registry=, chronik_schema_registry or --schema-registry",
    r"^KAFKA_CREATE_TOPICS$": "create topics with topics=, chronik_topics or --topic",
    r"^KAFKA_(CFG_)?(ADVERTISED_)?(HOST_NAME|PORT)$": "set the address with host= and ports=, chronik_listen or --port",
}


def translate(options: Options, *, has_snapshot: bool) -> tuple[Options, list[str]]:
    """Returns options whose ``config`` has dotted names only, and a warning for each setting without an effect."""
    warnings: list[str] = []
    config, spellings = _translate_variables(options.config, warnings)
    if has_listener_variables(spellings):
        options = apply_listeners(options, config, spellings, warnings)
    for name in ("log.dir", "log.dirs"):
        if config.pop(name, None) is not None:
            warnings.append(f"{spellings[name]} has no effect in a test cluster; pass data_dir= to store data in files")
    if has_snapshot:
        for name in ("node.id", "broker.id", "broker.rack"):
            if config.pop(name, None) is not None:
                warnings.append(f"{spellings[name]} has no effect because the snapshot defines the nodes; remove it")
    options = _apply_node_id(options, config, spellings, warnings)
    if rack := config.pop("broker.rack", "").strip():
        if options.racks is None:
            options = options._replace(racks=[rack] * options.nodes)
        elif set(options.racks) != {rack}:
            warnings.append(f"{spellings['broker.rack']} has no effect because racks= is set; remove one of the two")
    return options._replace(config=config), warnings


def _translate_variables(given: Mapping[str, str], warnings: list[str]) -> tuple[dict[str, str], dict[str, str]]:
    """Returns the settings by dotted name, and how the user spelled each name. The last value of a setting is used."""
    config, spellings = {}, {}
    for spelling, value in given.items():
        name = setting_name(spelling)
        if VARIABLE.fullmatch(spelling) and (reason := _chronik.why_without_effect(spelling)):
            remedies = (remedy for pattern, remedy in _REMEDIES.items() if re.search(pattern, spelling))
            warnings.append(f"{spelling} has no effect in chronik; {next(remedies, reason)}")
        else:
            config[name], spellings[name] = value, spelling
    return config, spellings


def _apply_node_id(
    options: Options, config: dict[str, str], spellings: Mapping[str, str], warnings: list[str]
) -> Options:
    """Uses ``node.id``, or its older name ``broker.id``, as the id of the first node."""
    decided_by = None if options.first_node_id == _DEFAULT_FIRST_NODE_ID else "first_node_id="
    for name in ("node.id", "broker.id"):
        value = config.pop(name, "-1").strip()
        if value == "-1":  # Kafka's value for "not set"
            continue
        if not (value.isdecimal() and int(value) <= NODE_ID_MAX):
            raise InvalidValueError(f"{spellings[name]}={value!r} is not a node id; expected 0 to {NODE_ID_MAX}")
        if decided_by is None:
            options, decided_by = options._replace(first_node_id=int(value)), spellings[name]
        elif int(value) != options.first_node_id:
            warnings.append(f"{spellings[name]} has no effect because {decided_by} is set; remove one of the two")
    return options
