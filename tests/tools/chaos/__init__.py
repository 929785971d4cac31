"""Chaos test on real processes: injects faults into three servers while clients record a history.

The servers store their data on disk, and every connection passes through a proxy. `make chaos` runs the tool
(`python -m tests.tools.chaos`), and `test_chaos.py` runs a short version. The modules are:

- `proxy`: a separate process that forwards all traffic and can hold, delay, limit or reset it;
- `network`: the links between nodes and clients, and the network faults on them;
- `servers`: the server processes, and the process and disk faults;
- `faults`: the seeded schedule of faults;
- `clients`: kafka-python clients that run in addition to the raw clients of `chronik.testing`;
- `coordinated`: clients that commit offsets and write transactions;
- `preload`: optional data that is written before the first fault and verified after the last;
- `timeline`: the timeline page of a run;
- `run`: one run, from starting the servers to checking the history;
- `__main__`: several runs, and the limits that they must meet;
- `apache_kafka`: the process faults against Apache Kafka, for comparison.

A reassignment run has four servers, no proxy and no history. Its modules are:

- `reassignments`: the run, with its faults and its evidence;
- `producer`: the confluent-kafka producer and its delivery reports;
- `acknowledgements`: the comparison of the replicas with those reports.

The package `applications` has the runs in which five client libraries judge the cluster.
"""
