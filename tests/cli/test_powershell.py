"""Tab completion in PowerShell, which can be queried without a terminal."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cli import ENVIRONMENT, run

COMPLETIONS = {
    "chronik prod": "produce",
    "echo a | chronik produce ": "orders",
    "chronik consume orders --verb": "--verbose",
    "chronik groups describe app": "'app''s; group'",
    "chronik produce orders inp": f".{os.sep}input.txt",
}


@pytest.mark.chronik(nodes=1)
@pytest.mark.extended(reason="needs PowerShell")
@pytest.mark.skipif(not shutil.which("pwsh"), reason="no pwsh")
def test_tab_completes_commands_options_names_and_files(chronik_cluster, tmp_path):
    (tmp_path / "input.txt").touch()
    chronik_cluster.create_topic("orders")
    run(chronik_cluster, "groups reset --topic orders --to end", "app's; group")
    script = ["Invoke-Expression ((chronik completion powershell) -join [char]10)"]
    script += [f"(TabExpansion2 '{line}' {len(line)}).CompletionMatches.CompletionText" for line in COMPLETIONS]
    environment = ENVIRONMENT | {
        "CHRONIK_BOOTSTRAP_SERVER": chronik_cluster.bootstrap_servers,
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "POWERSHELL_TELEMETRY_OPTOUT": "1",
        "POWERSHELL_UPDATECHECK": "Off",
    }
    command = ["pwsh", "-NoProfile", "-Command", "; ".join(script)]
    output = subprocess.check_output(command, env=environment, cwd=tmp_path, text=True, timeout=120)
    assert output.splitlines() == list(COMPLETIONS.values())
