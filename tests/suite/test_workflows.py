"""`.ci/run` does not run the GitHub workflows, so these tests check that their jobs run the tests that they claim."""

import re
from typing import Any

import pytest
import yaml

from tests.support.paths import ROOT

Step = dict[str, Any]


def read_jobs(workflow: str) -> dict[str, list[Step]]:
    jobs = yaml.safe_load((ROOT / ".github" / "workflows" / f"{workflow}.yml").read_text())["jobs"]
    return {name: job.get("steps", []) for name, job in jobs.items()}


def commands(steps: list[Step]) -> list[str]:
    return [step["run"] for step in steps if "run" in step]


def split_at(steps: list[Step], command: str) -> tuple[list[Step], Step]:
    """Returns the steps before the one that runs `command`, and that step."""
    [index] = [index for index, step in enumerate(steps) if command in step.get("run", "")]
    return steps[:index], steps[index]


@pytest.mark.parametrize("workflow", ["checks", "release"])
def test_every_path_that_a_workflow_names_exists(workflow: str):
    text = yaml.safe_dump(read_jobs(workflow), width=1_000)
    paths = re.findall(r"(?<![\w.-])(?:tests|examples|\.ci|\.github)\b[\w./-]*", text)
    assert paths
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_every_pytest_run_fails_on_an_unexpected_skip():
    runs = [command for steps in read_jobs("checks").values() for command in commands(steps) if "-m pytest" in command]
    assert runs
    assert [command for command in runs if "--strict-skips" not in command] == []
    assert "\nexport STRICT_SKIPS=1\n" in (ROOT / ".ci" / "run").read_text()


def test_the_linux_job_has_user_namespaces():
    preparation, _ = split_at(read_jobs("checks")["test"], ".ci/run")
    assert "sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0" in commands(preparation)


def test_the_linux_job_installs_the_programs_that_ci_run_installs_only_as_root():
    [programs] = re.findall(r"for program in (.*?);", (ROOT / ".ci" / "run").read_text())
    preparation, _ = split_at(read_jobs("checks")["test"], ".ci/run")
    _, install = split_at(preparation, "apt-get install")
    assert set(programs.split()) <= set(install["run"].split())


def test_the_file_that_the_linux_job_ignores_runs_with_the_static_server():
    jobs = read_jobs("checks")
    _, main_run = split_at(jobs["test"], ".ci/run")
    ignored = main_run["env"]["PYTEST_ARGS"].removeprefix("--ignore=")
    preparation, run = split_at(jobs["deployment"], "-m pytest")
    assert run["run"].endswith(f" -m pytest --strict-skips {ignored}")
    _, build = split_at(preparation, "make ")
    assert "server" in build["run"].split()


def test_no_rust_test_is_ignored_on_one_platform_only():
    """The macOS job passes `--include-ignored`, so a test that cannot work there needs `cfg` instead."""
    assert any("--include-ignored" in command for command in commands(read_jobs("checks")["macos"]))
    sources = (ROOT / "rust").glob("chronik-*/**/*.rs")
    assert [path for path in sources if re.search(r"#\[cfg_attr\([^\]]*\bignore\b", path.read_text())] == []
