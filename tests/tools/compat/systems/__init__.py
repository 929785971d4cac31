"""Runs data systems against three `chronik-server` processes, and kills partition leaders while records flow.

`failover` is the scenario. `debezium`, `flink` and `spark` each install and start one system, as a `pipeline`. Their
programs and pinned versions are in `tests/clients`.
"""
