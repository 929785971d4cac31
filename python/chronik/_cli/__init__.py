"""The commands of ``chronik``: argument parsing and terminal output.

``arguments`` declares the commands, and each command is implemented in a module of its own. The commands reach the
brokers through the Kafka client in ``_kafka``, which ``properties`` configures, and print through ``terminal``.

This package may import ``_common``, ``_cluster.base``, ``_cluster.launch``, the limits in ``_cluster.options``,
``_compare``, ``_kafka``, ``_formats`` and the public modules. Only ``chronik.cli`` imports it.
"""
