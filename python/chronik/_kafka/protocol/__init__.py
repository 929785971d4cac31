"""Data of the Kafka protocol, without I/O. This layer imports neither ``connection`` nor ``client``.

- ``codec``: a reader for the primitive types;
- ``batch``: record batches;
- ``messages``: the type of requests and responses;
- ``versions``: the request versions that the client can use;
- ``security``: the names of security protocols and SASL mechanisms.
"""
