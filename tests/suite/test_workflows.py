"""`.ci/run` does not run the GitHub workflows, so a syntax error in them would go unnoticed."""

import pytest
import yaml

from tests.support.paths import ROOT


@pytest.mark.parametrize("name", ["checks", "release"])
def test_workflow_is_valid_yaml(name):
    assert yaml.safe_load((ROOT / ".github" / "workflows" / f"{name}.yml").read_text())["jobs"]
