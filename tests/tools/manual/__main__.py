"""Rewrites the generated files under docs/: the Python reference, the defaults of test clusters and the chart."""

import argparse

from . import api_reference, chart, cluster_defaults

argparse.ArgumentParser(description=__doc__).parse_args()
for path, text in api_reference.render_pages().items():
    path.write_text(text)
for generator in (cluster_defaults, chart):
    generator.PATH.write_text(generator.render())
