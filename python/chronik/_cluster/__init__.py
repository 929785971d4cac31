"""The implementation of ``chronik.Cluster`` and ``chronik.Node``.

- ``options`` and ``kafka_version``: validation of arguments;
- ``runtime``: the state of a cluster, and the interface that the rest of the package uses;
- ``base``: ``runtime_of``, which returns the runtime of a cluster or a node;
- ``mixin``: what the base classes of ``Cluster`` may use;
- ``links`` and ``security``: the base classes for network faults between nodes, and for authentication and ACLs;
- ``control``: the base class for rebalances, evictions, compaction, quotas and time;
- ``initial_topics`` and ``initial_schemas``: the options ``topics=`` and ``schemas=``;
- ``settings``: ``KAFKA_*`` variables, and settings such as ``node.id`` that correspond to an option;
- ``listeners``: the listeners of a container;
- ``launch``: the options that the pytest plugin and ``chronik run`` share;
- ``topic_admin``: the base class for topics and leadership;
- ``option_types`` and ``unknown_names``: the types of options, and errors for misspelled options;
- ``auth``: users, certificates, and the settings with which clients authenticate;
- ``client_files``: temporary files for client settings that must be paths;
- ``client_faults`` and ``kafka_names``: faults between clients and brokers;
- ``holding``: a thread that receives the requests that the brokers hold;
- ``applications``, ``supervisor`` and ``process_members``: processes, their restarts, and their group members;
- ``internal_client``: the Kafka client that the methods of ``Cluster`` use to reach the brokers;
- ``records`` and ``async_records``: the base classes for writing and reading records and offsets;
- ``faults`` and ``fault_table``: how each kind of fault begins and ends, and the faults that are in effect;
- ``scope``: the views of ``Cluster.scope``;
- ``serialization`` and ``loading``: records from Python values and from files;
- ``record_waits``: waiting for records;
- ``summaries``: records, topics and groups in error messages and reports;
- ``group_offsets`` and ``group_waits``: the lag of a consumer group, and waiting for its members or its commits;
- ``members`` and ``positions``: the consumers of a cluster, and whether they know where to read;
- ``misleading_results``: warnings about results that would let a test pass for the wrong reason;
- ``steps`` and ``timeline``: the marks and faults of a test, and the HTML page that shows them;
- ``event_log``: the events of a history;
- ``logs``: forwarding of node logs to ``logging``;
- ``lifetime``: the handling of interpreter exit and ``fork``.

``Node``, ``Fault``, ``Interception`` and ``Application`` build on ``runtime`` and ``faults``, and the base classes of
``Cluster`` build on all of these. No module here imports ``Cluster`` or ``chronik.aio``.

Imports take most of the time of the first start in a process, so schemas, applications, groups, sockets, ``ssl``,
``tempfile`` and ``hashlib`` are imported only where they are used. Writing and reading records is not deferred: an
import fails when no descriptor is free, and hangs in a child that was forked during it. Regular expressions
are compiled at their first use.
"""
