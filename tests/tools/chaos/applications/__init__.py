"""Judges a cluster by what applications on real client libraries see, with default settings and under faults.

A run alternates between rounds of overlapping faults and checks that every client makes progress again. At its end,
it compares the events of the clients with the logs. The modules are:

- `plan`: the clients and faults of a run, drawn from its seed;
- `targets`: the cluster, in this process or as servers;
- `journal`: the events of a run, and the client programs that report them (`tests/clients/ACTORS.md`);
- `workload`: the roles of the clients, and what progress means for each;
- `injection`: the faults;
- `checks`: the comparison of the events with the logs;
- `known`: the findings that are expected until their faults are fixed;
- `run`: one run;
- `search`: concurrent runs, and their report.
"""
