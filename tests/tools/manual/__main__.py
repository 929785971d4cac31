"""Rewrites the generated files under docs/: the Python reference, the control API and the defaults of test clusters."""

import argparse

from . import api_reference, cluster_defaults, control_reference

argparse.ArgumentParser(description=__doc__).parse_args()
for path, text in api_reference.render_pages().items():
    path.write_text(text)
cluster_defaults.PATH.write_text(cluster_defaults.render())
control_reference.PATH.write_text(control_reference.render())
