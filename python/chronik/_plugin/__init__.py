"""The implementation of the pytest plugin: the pool of clusters, external clusters, warnings and reports.

This package may import pytest, the public modules, ``_cluster``, ``_common``, ``_explore``, ``_kafka``, ``_platform``
and ``_waiting``. Only ``chronik.pytest_plugin`` imports it. It does so lazily, because pytest loads the plugin in every
project of the environment.
"""
