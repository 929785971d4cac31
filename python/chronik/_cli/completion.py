"""Shell completion for bash, zsh, fish and PowerShell.

Each script passes the command line to ``chronik __complete``, so an installed script never becomes outdated.
"""

import argparse
import contextlib
import itertools
import os
import shlex
import sys

from .._formats.times import POSITION_WORDS
from .._kafka.client.brokers import Brokers
from .._kafka.connection.settings import Settings
from ..errors import ChronikError
from . import limits
from .groups import list_group_names
from .parsing import Parser
from .properties import load_settings
from .registry_connection import DEFAULT_URL, configured_url, open_registry

# The hidden command that the scripts call, and the exit status with which it makes the shell complete file names.
COMMAND = "__complete"
_EXIT_FILES = 3

SCRIPTS = {
    "bash": r"""_chronik() {
    local found word
    COMPREPLY=()
    found=$(chronik __complete "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
    if [[ $? == 3 ]]; then
        compopt -o default 2>/dev/null
        return 0
    fi
    # bash replaces only what follows the last = or : of a word.
    local typed=${COMP_LINE:0:COMP_POINT}
    typed=${typed##* }
    local kept=${typed%"$2"}
    while IFS=$'\t' read -r word _; do
        [[ -n $word ]] || continue
        printf -v word %q "${word#"$kept"}"
        COMPREPLY+=("$word")
    done <<<"$found"
}
complete -F _chronik chronik
""",
    "zsh": r"""#compdef chronik
_chronik() {
    local found
    local -a described
    found=$(chronik __complete "${words[1,CURRENT-1]} $PREFIX" 2>/dev/null)
    if (( $? == 3 )); then
        compset -P '--*='
        _files
        return
    fi
    found=${${found//\\/\\\\}//:/\\:}
    described=(${(f)${found//$'\t'/:}})
    _describe chronik described
}
if [[ $funcstack[1] == _chronik ]]; then _chronik; else compdef _chronik chronik; fi
""",
    "fish": r"""function __chronik_complete
    chronik __complete (commandline --current-process --cut-at-cursor | string collect) 2>/dev/null
    if test $status = 3
        __fish_complete_path (commandline --current-token)
    end
end
complete --command chronik --no-files --arguments '(__chronik_complete)'
""",
    "powershell": r"""Register-ArgumentCompleter -Native -CommandName chronik -ScriptBlock {
    param($prefix, $command, $cursor)
    $length = $cursor - $command.Extent.StartOffset
    # Backslashes are not escapes here, and Windows PowerShell does not pass double quotes on.
    $line = $command.Extent.Text.PadRight($length).Substring(0, $length).Replace('\', '/').Replace('"', "'")
    # Without any result, PowerShell completes file names.
    chronik __complete $line 2>$null | ForEach-Object {
        $word = $_.Split("`t")[0]
        $escaped = [Management.Automation.Language.CodeGeneration]::EscapeSingleQuotedStringContent($word)
        $text = if ($word -match '^[\w.:=-]+$') { $word } else { "'$escaped'" }
        [Management.Automation.CompletionResult]::new($text, $word, 'ParameterValue', $_.Split("`t")[-1])
    }
}
""",
}


def complete(top: Parser, line: str) -> int:
    """Prints the completions of the line's last word, one per line, and returns the exit status.

    A completion that has a description is followed by a tab and the description.
    """
    *before, prefix = _split_words(line)
    command, words = top.find_command(before[1:])
    action = command.resolve_action(words)
    flag, equals, _ = prefix.partition("=") if prefix.startswith("--") else ("", "", "")
    argument = action.options().get(flag if equals else "".join(words[-1:]))
    candidates: dict[str, str | None] = {}
    if argument is None or argument.nargs == 0:
        argument = None
        if prefix.startswith("-"):
            candidates = {name: option.help for name, option in action.options().items() if name.startswith("--")}
        elif command.children:
            candidates = {name: child.description for name, child in command.children.items()}
        elif positionals := action.positionals():
            index = len(action.positional_indexes(words))
            if index < len(positionals) or positionals[-1].nargs in ("*", "+"):
                argument = positionals[min(index, len(positionals) - 1)]
    if argument is not None:
        if argument.metavar in ("FILE", "DIRECTORY"):
            return _EXIT_FILES
        candidates = {
            f"{flag}={value}" if equals else value: None for value in _candidate_values(argument, action, words)
        }
    for word, description in candidates.items():
        if word.startswith(prefix) and word.isprintable():
            sys.stdout.write(f"{word}\t{description}\n" if description else f"{word}\n")
    return 0


def _split_words(line: str) -> list[str]:
    """Splits a command line into words. The last word may be empty or end inside an unclosed quote."""
    for closing in ("", "'", '"'):
        with contextlib.suppress(ValueError):
            *before, last = shlex.split(f"{line}.{closing}")
            return [*map(os.path.expandvars, before), last[:-1]]
    return [""]


def _candidate_values(argument: argparse.Action, action: Parser, words: list[str]) -> list[str]:
    kind = argument.metavar
    if kind == "POSITION":
        return list(POSITION_WORDS)
    if kind == "SUBJECT":
        options = _options_from_words(action, words)
        url = configured_url(options.schema_registry) or DEFAULT_URL
        with contextlib.suppress(ChronikError), open_registry(url, load_settings(options)) as registry:
            return sorted(registry.request("GET", "subjects"))
    if kind not in ("TOPIC", "GROUP", "RACK", "NODE"):
        return list(argument.choices or ())
    with contextlib.suppress(ChronikError), contextlib.closing(Brokers(_settings_from_words(action, words))) as brokers:
        if kind == "TOPIC":
            return sorted(topic["name"] for topic in brokers.metadata()["topics"] if not topic["is_internal"])
        if kind == "GROUP":
            return list_group_names(brokers)
        nodes = brokers.metadata([])["brokers"]
        return sorted({(kind == "RACK" and node["rack"]) or str(node["node_id"]) for node in nodes})
    return []


def _settings_from_words(action: Parser, words: list[str]) -> Settings:
    return load_settings(_options_from_words(action, words))


def _options_from_words(action: Parser, words: list[str]) -> argparse.Namespace:
    """Returns the connection options of an incomplete command line, which argparse would reject."""
    options = argparse.Namespace(
        bootstrap_server=None,
        schema_registry=None,
        command_config=None,
        properties=[],
        timeout=limits.COMPLETION_SECONDS,
    )
    parts = [part for word in words for part in (word.split("=", 1) if word.startswith("--") else [word])]
    names = {flag: option.dest for flag, option in action.options().items()}
    for flag, value in itertools.pairwise(parts):
        if names.get(flag) == "properties":
            options.properties.append(value)
        elif names.get(flag) in ("bootstrap_server", "schema_registry", "command_config"):
            setattr(options, names[flag], value)
    return options
