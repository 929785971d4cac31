"""The implementation of the pytest plugin: the pool of clusters, external clusters, failure reports and timelines.

This package may import pytest, the public modules, ``_cluster``, ``_common``, ``_kafka`` and ``_waiting``. Only
``chronik.pytest_plugin`` imports it, and not while pytest loads the plugin, which happens in every project.
"""
