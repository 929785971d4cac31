"""Cluster-aware clients, which follow leaders and coordinators. This layer may import ``protocol`` and ``connection``.

- ``retry``: which errors are retriable, and exponential backoff;
- ``brokers``: ``Brokers``, the cluster's metadata and a connection to each broker, which the modules below use;
- ``in_process``: ``Brokers`` for a cluster in this process, without sockets;
- ``offsets``: offset lookup by position or timestamp;
- ``coordinator``: the state and the committed offsets of groups;
- ``progress``: the lag of a group;
- ``producer``: an idempotent producer;
- ``writer``: a producer for tests, which returns the records that it wrote;
- ``fetcher``: the fetch loop of the next two modules;
- ``consumer``: a consumer that fetches from leaders or from chosen replicas;
- ``reader``: reads a whole topic into memory.
"""
