"""Collects client properties from the options, the environment and a properties file.

Error messages never include a property value or a line of the file, because either may contain a password.
"""

import argparse
import difflib
import os

from .. import _chronik
from .._kafka.connection.settings import PROPERTIES, Settings, read_file
from ..errors import InvalidValueError
from .failures import HINTS, UsageError

SERVER_VARIABLE = "CHRONIK_BOOTSTRAP_SERVER"
FILE_VARIABLE = "CHRONIK_COMMAND_CONFIG"
# These properties exist only in librdkafka, whose files have no backslash escapes, so they are not unescaped.
_VERBATIM = ["sasl.username", "sasl.password"]
_CONSOLE_PROPERTIES = ("key.separator", "parse.key", "print.key", "print.headers", "print.offset", "print.timestamp")


def load_settings(options: argparse.Namespace) -> Settings:
    """Returns the client settings for a command. Options override the environment, which overrides the file."""
    path = options.command_config or os.environ.get(FILE_VARIABLE)
    properties = _read_properties(path) if path else []
    if servers := os.environ.get(SERVER_VARIABLE):
        properties.append(("bootstrap.servers", servers))
    properties += map(_parse_property, options.properties)
    if options.bootstrap_server is not None:
        properties.append(("bootstrap.servers", options.bootstrap_server))
    return Settings(properties, options.timeout, HINTS)


def load_target_settings(options: argparse.Namespace) -> Settings:
    """Returns the client settings for a second cluster, which never receives the credentials of the first."""
    properties = _read_properties(options.target_config) if options.target_config else []
    properties += (_parse_property(text, "--target-property") for text in options.target_properties)
    if options.target is not None:
        properties.append(("bootstrap.servers", options.target))
    if not any(name in ("bootstrap.servers", "metadata.broker.list") for name, _ in properties):
        raise UsageError("the target has no address; pass --target, or a --target-config file with bootstrap.servers")
    return Settings(properties, options.timeout, HINTS._replace(servers_option="--target"))


def _parse_property(text: str, option: str = "-X") -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if name in _CONSOLE_PROPERTIES:
        raise UsageError(f"{name} is a property of Kafka's console scripts; use --key-separator, --json or --verbose")
    if not equals or name not in PROPERTIES:
        (nearest,) = difflib.get_close_matches(name, PROPERTIES, 1, 0)
        raise UsageError(f"{option} expects a known property and a value; did you mean {nearest}=VALUE?")
    return name, value


def _read_properties(path: str) -> list[tuple[str, str]]:
    """Returns the supported properties of a file. Others are ignored, so that an application's file can be used."""
    try:
        properties = _chronik.parse_properties(read_file(path), _VERBATIM)
    except InvalidValueError as error:
        raise UsageError(f"{path}, {error}") from None
    # Spaces at the end of a line are a common accident, but they can be part of a password.
    return [(name, value if "password" in name else value.strip()) for name, value in properties if name in PROPERTIES]
