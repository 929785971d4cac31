"""Argument parsing: commands with actions, and the converters of option values."""

import argparse
import contextlib
import os
import re
import textwrap
from collections.abc import Callable, Sequence
from typing import NoReturn

from . import limits
from .terminal import escape_unprintable


class Parser(argparse.ArgumentParser):
    """A command or one of its actions. Unlike with argparse subparsers, options may also precede the action."""

    def __init__(self, prog: str, description: str) -> None:
        """Creates a parser without options."""
        super().__init__(prog, description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
        self.children: dict[str, Parser] = {}
        # The action that runs if none is given.
        self.default_action: Parser | None = None
        # The action that runs if none is given, but one of its options is.
        self.implied_action: Parser | None = None

    def add_child(self, name: str, description: str) -> Parser:
        """Adds a command or an action, and returns its parser."""
        self.children[name] = Parser(f"{self.prog} {name}", description)
        return self.children[name]

    def options(self) -> dict[str, argparse.Action]:
        """Returns the options, keyed by each of their flags."""
        return {flag: action for action in self._actions for flag in action.option_strings}

    def positionals(self) -> list[argparse.Action]:
        """Returns the positional arguments."""
        return [action for action in self._actions if not action.option_strings]

    def flags_with_value(self) -> set[str]:
        """Returns the flags that take a value, including those of all commands and actions below this one."""
        own = {flag for flag, action in self.options().items() if action.nargs != 0}
        return own.union(*(child.flags_with_value() for child in self.children.values()))

    def positional_indexes(self, words: Sequence[str]) -> list[int]:
        """Returns the indexes of the words that are neither a flag nor a flag's value."""
        flags = self.flags_with_value()
        return [
            index
            for index, word in enumerate(words)
            if not word.startswith("-") and not (index and words[index - 1] in flags)
        ]

    def find_command(self, words: list[str]) -> tuple[Parser, list[str]]:
        """Returns the parser of the command or action that the words name, and the remaining words."""
        for index in self.positional_indexes(words)[:1]:
            if words[index] in self.children:
                return self.children[words[index]].find_command(words[:index] + words[index + 1 :])
        return self, words

    def resolve_action(self, words: list[str]) -> Parser:
        """Returns the parser to use when the words name no action.

        If the words contain an option that the implied action accepts and this command does not, the result is that
        action. Otherwise it is the default action, or this parser if there is none.
        """
        if self.implied_action is not None:
            flags = {word.partition("=")[0] if word.startswith("--") else word[:2] for word in words}
            if flags & (self.implied_action.options().keys() - self.options().keys()):
                return self.implied_action
        return self.default_action or self

    def format_help(self, formatter: argparse.HelpFormatter | None = None) -> str:
        """Returns the help, followed by the commands or by the actions and their arguments."""
        text = self.default_action.format_help() if self.default_action else super().format_help(formatter)
        if self.children:
            is_top = " " not in self.prog
            text += "\ncommands, each with its own --help:\n" if is_top else "\nactions, each with its own --help:\n"
            for name, child in self.children.items():
                text += f"  {name:<12}{child.description}{' (the default)' if child is self.default_action else ''}\n"
                if not is_top:
                    text += (
                        textwrap.indent(textwrap.fill(child.synopsis(), 64, break_on_hyphens=False), " " * 14) + "\n"
                    )
        return text

    def synopsis(self) -> str:
        """Returns the arguments and flags on one line."""
        actions = self._optionals._group_actions  # noqa: SLF001 (argparse has no public equivalent)
        # An option's first long flag is its name. A later one is an older spelling.
        flags = [
            next(flag for flag in action.option_strings if flag.startswith("--"))
            for action in actions
            if action.dest != "help"
        ]
        return " ".join([*(str(action.metavar) for action in self.positionals()), *flags])

    def error(self, message: str) -> NoReturn:
        """Exits with a one-line error. argparse quotes unknown arguments, so possible passwords are redacted."""
        message = re.sub(
            r"(?is)((?:password|secret|token|jaas\.config|user\.info|\.key(?:\.pem)?)[= ]).*", r"\1...", message
        )
        help_hint = "" if message.endswith("?") else f"; see `{self.prog} --help`"
        self.exit(2, f"{self.prog}: {escape_unprintable(message)}{help_hint}\n")


def show_value_errors[T](convert: Callable[[str], T]) -> Callable[[str], T]:
    """Wraps a converter so that its ValueError is shown instead of argparse's generic message."""

    def converted(text: str) -> T:
        try:
            return convert(text)
        except ValueError as error:
            raise argparse.ArgumentTypeError(str(error)) from None

    return converted


def int_in_range(minimum: int, maximum: int = 2**31 - 1) -> Callable[[str], int]:
    """Returns a converter for integers in a range."""

    def converted(text: str) -> int:
        if not (text.isdecimal() and minimum <= int(text) <= maximum):
            raise ValueError(f"{text!r} is not an integer from {minimum} to {maximum:,}")
        return int(text)

    return show_value_errors(converted)


def parse_int_list(text: str) -> list[int]:
    """Parses a comma-separated list of non-negative integers, such as ``0,3,4``."""
    return [int_in_range(0)(part.strip()) for part in text.split(",")]


def parse_seconds(text: str) -> float:
    """Parses a timeout in seconds, which must be positive and at most ``TIMEOUT_SECONDS_MAX``."""
    with contextlib.suppress(ValueError):
        if 0 < float(text) <= limits.TIMEOUT_SECONDS_MAX:
            return float(text)
    raise argparse.ArgumentTypeError(
        f"{text!r} is not a number of seconds between 0 and {limits.TIMEOUT_SECONDS_MAX:g}"
    )


def parse_name_value(text: str) -> tuple[str, str]:
    """Parses ``NAME=VALUE``. The value may be empty."""
    name, equals, value = text.partition("=")
    if not (name and equals and name.isprintable()):
        raise argparse.ArgumentTypeError("the name or the value is missing; expected NAME=VALUE")
    return name, value


def parse_header(text: str) -> tuple[str, bytes]:
    """Parses a record header given as ``NAME=VALUE``. The value keeps the exact bytes that the shell passed."""
    name, value = parse_name_value(text)
    return name, os.fsencode(value)


def parse_separator(text: str) -> str:
    """Parses a field separator, in which a tab may be written as a backslash followed by ``t``."""
    if not text:
        raise argparse.ArgumentTypeError("the separator is empty; use a character, or \\t for a tab")
    return text.replace("\\t", "\t")


def parse_delimiter(text: str) -> str:
    """Parses a CSV delimiter: a single character other than a double quote or a line ending."""
    if len(character := parse_separator(text)) != 1 or character in '"\r\n':
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid delimiter; use one character, or \\t for a tab")
    return character


def parse_columns(text: str) -> list[str]:
    """Parses a comma-separated list of unique column names, such as ``id,name``."""
    names = [name.strip() for name in text.split(",")]
    if len(set(names) - {""}) < len(names):
        raise argparse.ArgumentTypeError("a column name is empty or repeated; names must be unique")
    return names


def parse_encoding(name: str) -> str:
    """Checks that Python knows the text encoding, and returns its name."""
    try:
        "a".encode(name)
    except LookupError, ValueError:
        raise argparse.ArgumentTypeError(f"{name!r} is not a known encoding; use a name such as windows-1252") from None
    return name
