"""Requests to one broker at a time, without retries. This layer may import ``protocol``, but not ``client``.

- ``basic``: ``SocketConnection``, which sends requests of given versions;
- ``credential_registry``: the credentials that it uses for the clusters of this process;
- ``limited_nodes``: the addresses at which ``chronik.testing.Connection`` must use older request versions;
- ``negotiated``: ``NegotiatedConnection``, which adds version negotiation, and TLS and SASL according to ``Settings``;
- ``sasl``: the authentication of both kinds of connection;
- ``in_process``: ``InProcessConnection``, which reaches a node of this process without a socket;
- ``settings``: ``Settings``, the validated client properties;
- ``groups``: requests that describe groups and their committed offsets, over any kind of connection.
"""
