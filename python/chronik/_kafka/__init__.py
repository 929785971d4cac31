"""The Kafka client behind the command line, the test helpers and the pytest plugin. It works with any Kafka cluster.

It has three layers, and each imports only the layers listed before it:

- ``protocol``: record batches and constants, without I/O;
- ``connection``: requests to one broker, with TLS, SASL and version negotiation;
- ``client``: cluster-aware clients that follow leaders and coordinators, and retry.

All layers may use ``exceptions`` and ``limits``. From the rest of chronik, this package imports only ``errors``,
``record``, ``_common``, ``_platform`` and the extension module, which encodes requests and decodes responses. It does
not print, and does not parse arguments.

Import each name from the module that defines it. Nothing is re-exported, so that using one layer does not load the
others, or ``ssl``.
"""
