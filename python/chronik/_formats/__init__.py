"""The input formats of ``chronik produce`` and ``Cluster.load``.

- ``records``: detects the format of a file and reads its records;
- ``lines``: decodes text in any encoding, with any line ending;
- ``documents``: JSON arrays and indented JSON;
- ``tables``: CSV with a header row;
- ``record_json``: a complete record as JSON, as ``chronik consume --json`` prints it;
- ``dumps``: recognizes and reads the dumps of other tools;
- ``consoles``: the exports of web consoles;
- ``console_consumer``: the output of Kafka's console consumer;
- ``env_file``: a file of environment variables;
- ``times``: parses human-readable timestamps and log positions.

This package may import ``_common``, ``_kafka`` and ``chronik.errors``. It opens no files and does not print.
"""
