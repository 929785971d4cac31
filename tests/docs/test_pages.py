"""Checks the code, commands and references in the README, the changelog, the manual, rust/*.md and the examples.

- Each `python` block runs as a file of its own: under pytest if it defines a test, otherwise as a script.
  If "It prints:" and a `text` block follow, that must be its output.
  `test_frameworks.py` runs the framework examples, and `test_generated.py` checks the fragments in the API reference.
- `test_other_languages.py` runs the `curl` commands and the `java`, `go` and `js` blocks.
- The examples run in place, with `examples/pytest.ini` instead of this suite's configuration.
- Each `toml` block must pass `chronik-server --check` without a warning. If the block configures pytest instead,
  pytest runs with it on free ports.
- Each command, in a `sh` block or inline, must exist and accept its flags. `chronik-server` commands run with
  `--check`. Others are compared with their `--help` output, the Makefile, the package extras, the pinned requirements
  or the crate names. For `docker` and `sudo`, only the named files and the flags passed to the server are checked.
- The single servers of the README and the guides are started on free ports. `test_runbooks.py` runs the procedures
  that work on a cluster, and `make migration-test` runs the migration guide.
- Guarantees must name existing tests, quoted log lines must occur in the sources, and
  docs/reference/chronik-server.md must list every flag and environment variable.
"""

import contextlib
import io
import itertools
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Generator, Iterable
from functools import cache
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient

from chronik._cli import arguments
from chronik.testing import wait_for
from tests.support.cli import shared_parser
from tests.support.environments import FROZEN_IMPORTS, NESTED_PYTEST, PLUGIN_PATH, QUICK_START
from tests.support.markdown import (
    Block,
    code_blocks,
    framework_blocks,
    migration_blocks,
    page_name,
    procedure_blocks,
    prose,
)
from tests.support.paths import DOCS, ROOT, rust_crates
from tests.support.ports import free_ports, is_listening
from tests.support.tiers import slow

BIN = Path(sys.executable).parent
README = ROOT / "README.md"
PAGES = [README, ROOT / "CHANGELOG.md", *sorted(DOCS.rglob("*.md")), *sorted(ROOT.glob("rust/*.md"))]
EXAMPLES = sorted((ROOT / "examples").glob("*.py"))
NEEDS_OPENSSL = pytest.mark.extended(reason="needs openssl")
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("CHRONIK_", "PYTEST_"))} | {
    "PATH": f"{BIN}{os.pathsep}{os.environ['PATH']}",
    "PYTHONPATH": PLUGIN_PATH,
    "PYTHONUNBUFFERED": "1",
}


BLOCKS = [block for page in PAGES for block in code_blocks(page)]
CHECKED_ELSEWHERE = {
    *framework_blocks(),
    *procedure_blocks(),
    *migration_blocks(),
    *(block for block in BLOCKS if block.page.parent.name == "python"),
    *(block for block in BLOCKS if block.page.name == "other-languages.md" and block.language in ("java", "go", "js")),
    # tests/server/test_kafka_configuration.py starts a cluster with this file.
    *(block for block in BLOCKS if block.page.name == "kafka-configuration.md" and block.language == "properties"),
}


def inline_code(text: str) -> list[str]:
    return re.findall(r"`([^`\n]+)`", text)


def page_marks(page: Path) -> list[pytest.MarkDecorator]:
    return [NEEDS_OPENSSL] if re.search(r"(^|`)openssl ", page.read_text(), re.MULTILINE) else []


def blocks_in(language: str) -> list[Block]:
    return [block for block in BLOCKS if block.language == language and block not in CHECKED_ELSEWHERE]


def parametrize_blocks(chosen: Iterable[Block]) -> pytest.MarkDecorator:
    return pytest.mark.parametrize(
        "block", [pytest.param(block, marks=page_marks(block.page)) for block in chosen], ids=str
    )


def run(command: Iterable[str | Path], folder: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        list(command), capture_output=True, text=True, timeout=60, check=False, cwd=folder, env=ENVIRONMENT
    )


def run_python(script: Path, folder: Path, *, is_test: bool, needs_anyio: bool = False) -> str:
    start = FROZEN_IMPORTS if needs_anyio else QUICK_START
    pytest_arguments = [*NESTED_PYTEST, *start, "-q", "-p", "no:cacheprovider"] if is_test else []
    result = run([sys.executable, *pytest_arguments, script], folder)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


# Python code.

TEST_BLOCKS = [block for block in blocks_in("python") if "def test_" in block.text]
SLOW_EXAMPLES = {"test_chaos.py": slow("waits for ten failovers; the manual has a short version")}


def documented_output(block: Block) -> str | None:
    match = re.search(
        re.escape(block.text) + r"```\n\nIt prints:\n\n```text\n(.*?)```", block.page.read_text(), re.DOTALL
    )
    return match[1] if match else None


@parametrize_blocks(block for block in blocks_in("python") if block not in TEST_BLOCKS)
def test_a_script_runs_and_prints_what_the_page_shows(block: Block, tmp_path: Path):
    script = tmp_path / "block.py"
    script.write_text(block.text)
    output = run_python(script, tmp_path, is_test=False)
    if expected := documented_output(block):
        assert output == expected


@pytest.mark.parametrize("page", sorted({block.page for block in TEST_BLOCKS}), ids=page_name)
def test_the_tests_on_a_page_pass(page: Path, tmp_path: Path):
    # They share one process, because starting pytest and importing a client takes longer than most of them.
    for block in TEST_BLOCKS:
        if block.page == page:
            (tmp_path / f"test_line_{block.line}.py").write_text(block.text)
    run_python(tmp_path, tmp_path, is_test=True, needs_anyio="mark.anyio" in page.read_text())


@pytest.mark.parametrize(
    "example", [pytest.param(path, id=path.name, marks=SLOW_EXAMPLES.get(path.name, ())) for path in EXAMPLES]
)
def test_an_example_runs(example: Path, tmp_path: Path):
    run_python(example, tmp_path, is_test=example.name.startswith("test_"))


@pytest.mark.parametrize("path", ["examples/test_read_your_writes.py", "test_billing.py::test_total"])
def test_the_examples_need_no_pytest_plugin_but_chroniks(path: str):
    folder = ROOT if path.startswith("examples/") else ROOT / "examples"
    plugins = ["--disable-plugin-autoload", "-p", "chronik.pytest_plugin", "-p", "no:cacheprovider"]
    result = run([sys.executable, "-m", "pytest", *plugins, "--collect-only", path], folder)
    assert result.returncode == 0, result.stdout + result.stderr


def can_hang(code: str) -> bool:
    """Whether the code reads from a consumer without a timeout."""
    iterates = "KafkaConsumer(" in code and re.search(
        r"\bnext\(|\bfor \w+ in (\w*consumer|KafkaConsumer\()[:\]\"]", code
    )
    return bool((iterates and "consumer_timeout_ms" not in code) or re.search(r"await \w+\.getone\(|\.poll\(\)", code))


def test_no_example_can_hang():
    assert can_hang("consumer = KafkaConsumer('orders'); next(consumer)")
    programs = {str(block): block.text for block in BLOCKS if block.language == "python"}
    programs |= {path.name: path.read_text() for path in EXAMPLES}
    assert [name for name, code in programs.items() if can_hang(code)] == []


def test_examples_and_code_blocks_are_discovered():
    assert len(EXAMPLES) >= 5
    assert any(documented_output(block) for block in BLOCKS)
    # A `text` block shows output or a signature.
    assert {block.language for block in set(BLOCKS) - CHECKED_ELSEWHERE} - {"text"} == {"python", "sh", "toml"}, (
        "a code block has a language that no test checks"
    )
    assert [block.language for block in BLOCKS if block.page == README].count("python") == 2


# Commands.


@cache
def help_text(*command: str) -> str:
    if command[0] == "chronik":
        with contextlib.redirect_stdout(io.StringIO()) as output, pytest.raises(SystemExit, match=r"^0$"):
            arguments.parse(shared_parser(), [*command[1:], "--help"])
        return output.getvalue()
    result = run([*command, "--help"], ROOT)
    assert result.returncode == 0, result.stderr
    return result.stdout


def assert_flags_in_help(words: list[str], *command: str) -> None:
    known = set(re.findall(r"(?<![\w-])--?[a-zA-Z][\w-]*", help_text(*command)))
    assert {word.partition("=")[0] for word in words if word.startswith("-")} <= known


def check_server(words: list[str], folder: Path = ROOT) -> None:
    # With --check, `cluster describe` would connect to a cluster.
    result = run([*words, "--help" if "describe" in words else "--check"], folder)
    assert (result.returncode, result.stderr) == (0, "")


def check_make(words: list[str]) -> None:
    makefile = (ROOT / "Makefile").read_text()
    for word in words[1:]:
        variable, is_variable, _ = word.partition("=")
        assert f"$({variable})" in makefile if is_variable else re.search(rf"^{word}:", makefile, re.MULTILINE), word


def check_pip(words: list[str]) -> None:
    if words[1:] == ["uninstall", "chronik"]:
        return
    assert words[1] == "install"
    project, requirements = (ROOT / "pyproject.toml").read_text(), (ROOT / "tests" / "requirements.txt").read_text()
    # tests/packaging/test_install.py runs the commands that have options.
    for word in words[2:]:
        if word.startswith("--") or word == "git+URL":
            continue
        extra = re.fullmatch(r"\.(?:\[(\w+)\])?", word)
        if word.endswith(".whl"):
            assert f'\nname = "{word.partition("-")[0]}"' in project, word
        elif extra is None:
            assert re.search(rf"^{word}==", requirements, re.MULTILINE), word
        elif extra[1] is not None:
            assert re.search(rf"^{extra[1]} = \[", project, re.MULTILINE), word


def check_uv(words: list[str]) -> None:
    if words[1] == "pip":
        check_pip(words[1:])
    else:
        assert words[1] == "add"


def check_cargo(words: list[str]) -> None:
    package = f'name = "{words[words.index("-p") + 1]}"'
    assert any(f"[package]\n{package}\n" in (crate / "Cargo.toml").read_text() for crate in rust_crates()), package


def check_docker(words: list[str]) -> None:
    for flag, value in itertools.pairwise(words):
        assert flag != "--file" or (ROOT / value).is_file(), value
    if words[1] == "run":
        check_server(["chronik-server", *words[words.index("chronik") + 1 :]])


def check_kubectl(words: list[str]) -> None:
    if words[1] == "exec":
        check_server(list(itertools.takewhile(lambda word: word not in ("<", ">"), words[words.index("--") + 1 :])))


def check_script(words: list[str]) -> None:
    assert os.access(ROOT / words[0], os.X_OK), words[0]


def check_source(words: list[str]) -> None:
    assert f"DEMO := {words[1].removesuffix('/bin/activate')}\n" in (ROOT / "Makefile").read_text(), words[1]


def check_sudo(words: list[str]) -> None:
    for word in words[2:]:
        assert not word.startswith("packaging/") or (ROOT / word).is_file(), word


def check_openssl(words: list[str]) -> None:
    result = run([*words[:2], "-help"], ROOT)
    assert {word for word in words if word.startswith("-")} <= set(re.findall(r"-[\w]+", result.stdout + result.stderr))


CHECKS = {
    "cat": lambda words: None,
    "cargo": check_cargo,
    "chronik": lambda words: assert_flags_in_help(
        list(itertools.takewhile(lambda word: word != "--", words[2:])), "chronik", words[1]
    ),
    "chronik-server": check_server,
    "curl": lambda words: None,  # test_other_languages.py runs these commands
    "docker": check_docker,
    "echo": lambda words: None,
    "helm": lambda words: None,  # tests/packaging/test_helm.py renders the chart with these arguments
    "keytool": lambda words: None,  # tests/server/test_key_stores.py runs these commands
    "kubectl": check_kubectl,
    "make": check_make,
    "openssl": check_openssl,
    "packaging/build-server": check_script,
    "pip": check_pip,
    "pytest": lambda words: assert_flags_in_help(words[1:], "pytest"),
    "python": lambda words: assert_flags_in_help(words[3:], *words[:3]),
    "source": check_source,
    "sudo": check_sudo,
    "uv": check_uv,
}


def check_command(command: str) -> None:
    """Checks a command line, or each command of a pipeline."""
    for part in command.removesuffix("&").split(" | "):
        words = shlex.split(part, comments=True)
        assert words[0] in CHECKS, f"CHECKS has no entry for the command {words[0]}"
        CHECKS[words[0]](words)


@parametrize_blocks(blocks_in("sh"))
def test_the_commands_of_a_block_exist_with_their_flags(block: Block):
    assert block.commands()
    for command in block.commands():
        check_command(command)


@pytest.mark.parametrize("page", [pytest.param(page, marks=page_marks(page), id=page_name(page)) for page in PAGES])
def test_commands_in_the_text_exist_with_their_flags(page: Path):
    for code in inline_code(prose(page)):
        if code.partition(" ")[0] in CHECKS and " " in code:
            check_command(code)


def test_the_commands_of_the_migration_guide_parse():
    scripts = "".join(block.text for block in migration_blocks() if block.language == "sh").replace("\\\n", "")
    lines = re.findall(r"^ *(?:until )?(?:chronik |(?=compare ))([^;>\n]+)", scripts, re.MULTILINE)
    assert len(lines) > 10
    for line in lines:
        words = shlex.split(line.replace('"$@"', ""))
        arguments.parse(shared_parser(), ["cluster", *words] if words[0] == "compare" else words)


def check_pytest_configuration(text: str, folder: Path) -> None:
    terminal = Terminal(folder, (9092, 9093, 9094))
    local = terminal.replace_ports(text).replace("0.0.0.0", "127.0.0.1").replace("29092", str(free_ports(1)[0]))
    (folder / "pyproject.toml").write_text(local)
    (folder / "test_it.py").write_text("def test_it(chronik_session_cluster): pass")
    result = run([sys.executable, *NESTED_PYTEST, *QUICK_START, "--strict-config", "-W", "error::UserWarning"], folder)
    assert result.returncode == 0, result.stdout + result.stderr


@parametrize_blocks(blocks_in("toml"))
def test_toml_block_is_accepted_without_a_warning(block: Block, tmp_path: Path):
    if block.text.startswith("[tool.pytest"):
        check_pytest_configuration(block.text, tmp_path)
        return
    (tmp_path / "node.toml").write_text(block.text)
    for command in commands_under(block.page, "Certificates"):
        subprocess.run(command, shell=True, cwd=tmp_path, check=True, capture_output=True)
    check_server(["chronik-server", "--config", "node.toml"], tmp_path)


# Servers.


class Terminal:
    """Runs commands from the documentation in a folder, with the documented ports replaced by free ones."""

    def __init__(self, folder: Path, ports: Iterable[int]) -> None:
        originals = list(ports)
        self.ports = dict(zip(originals, free_ports(len(originals)), strict=True))
        self._folder = folder
        self._started: list[subprocess.Popen[bytes]] = []

    def replace_ports(self, text: str) -> str:
        return re.sub(r"\b\d{4}\b", lambda port: str(self.ports.get(int(port[0]), port[0])), text)

    def start(self, command: str, **environment: str) -> subprocess.Popen[bytes]:
        """Starts a long-running command in the background and redirects its output to a file."""
        words = shlex.split(self.replace_ports(command.removesuffix("&")))
        with self.output(len(self._started)).open("wb") as output:
            process = subprocess.Popen(
                words, cwd=self._folder, env=ENVIRONMENT | environment, stdout=output, stderr=output
            )
        self._started.append(process)
        return process

    def run(self, command: str) -> None:
        result = run(["bash", "-c", self.replace_ports(command)], self._folder)
        assert result.returncode == 0, result.stdout + result.stderr

    def output(self, number: int) -> Path:
        return self._folder / f"output-{number}"

    def close(self) -> None:
        for process in self._started:
            process.kill()
            process.wait(10)


@pytest.fixture
def terminal(tmp_path: Path) -> Generator[Terminal]:
    new_terminal = Terminal(tmp_path, (9092, 9093))
    yield new_terminal
    new_terminal.close()


def commands_under(page: Path, heading: str) -> list[str]:
    return [
        command
        for block in BLOCKS
        if (block.page, block.heading, block.language) == (page, heading, "sh")
        for command in block.commands()
    ]


def test_readme_server_commands_produce_and_consume_a_record(terminal: Terminal):
    server, produce, consume = commands_under(README, "A server")
    port = terminal.ports[9092]
    terminal.start(server, CHRONIK_KAFKA_PORT=str(port))
    wait_for(lambda: is_listening(port), 30)
    terminal.run(produce)
    terminal.start(consume)
    wait_for(lambda: "hello" in terminal.output(1).read_text(), 30)


def test_the_first_server_prints_what_the_page_shows_and_keeps_its_record(terminal: Terminal, tmp_path: Path):
    start, commands, _ = code_blocks(DOCS / "start/first-server.md")
    port = terminal.ports[9092]
    steps = [(commands.text, documented_output(commands)), ("chronik consume greetings", "hello\n")]
    for number, (script, expected) in enumerate(steps):
        server = terminal.start(start.text, CHRONIK_KAFKA_PORT=str(port))
        log = terminal.output(number)
        wait_for(lambda log=log: "node 1 is ready" in log.read_text(), 30)
        result = run(["env", f"CHRONIK_BOOTSTRAP_SERVER=localhost:{port}", "bash", "-ec", script], tmp_path)
        assert result.stdout == expected, result.stderr
        server.kill()
        server.wait(10)


@NEEDS_OPENSSL
def test_client_connects_to_a_server_set_up_as_on_the_security_page(terminal: Terminal, tmp_path: Path):
    page = DOCS / "operating/security.md"
    for command in commands_under(page, "Certificates"):
        terminal.run(command)
    (settings,) = [block for block in BLOCKS if (block.page, block.language) == (page, "toml")]
    (tmp_path / "node.toml").write_text(terminal.replace_ports(settings.text))
    terminal.start("chronik-server --config node.toml --data-dir data")
    wait_for(lambda: is_listening(terminal.ports[9093]), 30)
    client = {
        "bootstrap.servers": f"localhost:{terminal.ports[9093]}",
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "PLAIN",
        "sasl.username": "admin",
        "sasl.password": "change-me",
        "ssl.ca.location": str(tmp_path / "ca.pem"),
    }
    assert AdminClient(client).list_topics(timeout=20).brokers


# References to the sources.


def test_every_guarantee_and_input_of_a_deletion_names_tests_that_exist():
    python = "\n".join(path.read_text() for path in (ROOT / "tests").rglob("test_*.py"))
    rust = {crate.name: "\n".join(path.read_text() for path in crate.rglob("*.rs")) for crate in rust_crates()}
    guarantees = re.findall(r"^- \*\*(P\d+)\.", (DOCS / "concepts/guarantees.md").read_text(), re.MULTILINE)
    rows = dict(re.findall(r"^\| (P\d+) \|(.*)", (ROOT / "rust/TESTING.md").read_text(), re.MULTILINE))
    assert guarantees == list(rows) == [f"P{number}" for number in range(1, len(rows) + 1)]
    inputs = re.findall(r"^\| (?!Input )(.*) \| (.*) \|$", (ROOT / "rust/DELETIONS.md").read_text(), re.MULTILINE)
    for guarantee, row in [*rows.items(), *inputs]:
        assert inline_code(row), guarantee
        for test in inline_code(row):
            crate, _, name = test.rpartition("::")
            exists = re.search(rf"#\[test]\s+fn {name}\(", rust[crate]) if crate else f"def {name}(" in python
            assert exists, test


def test_the_server_page_has_every_flag_and_variable():
    help_output = help_text("chronik-server")
    documented = set(inline_code((DOCS / "reference/chronik-server.md").read_text()))
    assert set(re.findall(r"--[a-z][\w-]*|\bCHRONIK_\w+|RUST_LOG", help_output)) - {"--help", "--version"} <= documented


@pytest.mark.parametrize(("page", "column"), [("monitoring.md", "Message"), ("recovery.md", "Symptom")])
def test_quoted_log_lines_are_in_the_sources(page: str, column: str):
    sources = "\n".join(path.read_text() for crate in rust_crates() for path in crate.glob("src/**/*.rs"))
    table = (DOCS / "operating" / page).read_text().partition(f"| {column} |")[2].partition("\n\n")[0]
    lines = [line for row in table.splitlines()[1:] for line in inline_code(row.split("|")[1])]
    assert lines
    assert [line for line in lines if line not in sources] == []
