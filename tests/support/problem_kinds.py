"""Extracts from the Rust sources the kinds of problems that `describe`, `repair`, `restore` and a start report."""

import re
from functools import cache

from tests.support.paths import ROOT

RUST = ROOT / "rust"
ENUM_CRATES = {
    "Cure": "chronik-broker",
    "RepairAction": "chronik-wire",
    "RecoveryError": "chronik-recovery",
    "ServeError": "chronik-server",
    "LogError": "chronik-log",
}
STRING = r'"((?:[^"\\]|\\.)*)"'


def _code(crate: str, pattern: str) -> str:
    """Returns the matching source files of a crate, without their comment lines and unit tests."""
    files = sorted((RUST / crate / "src").glob(pattern))
    code = "".join(file.read_text(encoding="utf-8").partition("#[cfg(test)]\nmod tests {")[0] for file in files)
    return re.sub(r"(?m)^ *//.*\n", "", code)


def variants(code: str, enum: str) -> dict[str, str | None]:
    """Returns the variants of an enum that rustfmt has formatted, each with the format string of its error."""
    (body,) = re.findall(rf"(?ms)^(?:pub\S* )?enum {enum} \{{\n(.*?)^\}}", code)
    found = {}
    for attributes, name in re.findall(r"(?ms)(.*?)^    ([A-Z]\w*)", body):
        message = re.search(rf"(?s)#\[error\(\s*{STRING}", attributes)
        found[f"{enum}::{name}"] = re.sub(r"\\\n\s*", "", message[1]) if message else None
    return found


@cache
def problem_kinds() -> dict[str, str | None]:
    """Returns every kind, such as `node_down` or `ServeError::PortInUse`, with the format string of its message."""
    problems = _code("chronik-admin", "problems.rs") + _code("chronik-admin", "problems/**/*.rs")
    # A kind is the first argument of `Problem::new`, or the first string of a tuple that is passed to it.
    names = re.findall(r'(?:Problem::new|=> )\(\s*"([a-z_]+)"', problems) + re.findall(r'"([a-z]+_[a-z_]+)"', problems)
    for constants in re.findall(r"(?ms)^impl Finding \{.*?^\}", _code("chronik-wire", "**/*.rs")):
        names += re.findall(r'const \w+: &(?:\'static )?str = "(\w+)"', constants)
    kinds: dict[str, str | None] = {name: f'"kind": "{name}"' for name in names}
    for enum, crate in ENUM_CRATES.items():
        kinds |= variants(_code(crate, "**/*.rs"), enum)
    return kinds


def is_reported(kind: str, output: str) -> bool:
    """Whether the output has a clause of the kind's message. A kind without a message of its own always passes."""
    message = problem_kinds()[kind]
    clauses = [clause for clause in re.split(r"\{.*?\}|; |\\n", message or "") if len(clause) >= 15]
    return not clauses or any(clause in output for clause in clauses)
