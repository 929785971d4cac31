"""Compares two Kafka-compatible clusters, for ``chronik cluster compare``.

``reading`` fills an ``inventory`` for each cluster with what the ``selection`` covers, and ``differences`` compares the
two. Only ``reading`` and ``edges`` do I/O. This package imports ``_kafka``, ``errors`` and ``record``, and does not
print.
"""
