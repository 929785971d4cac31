"""`make compat`: runs every client's scenarios, three data systems and three clients' test suites against chronik.

`scenarios` runs the scenarios in `tests/clients`. `systems` runs Kafka Connect with Debezium, Flink and Spark with
killed leaders. `suites` runs the clients' own (upstream) test suites against a `chronik-server` process, which `server`
starts, or `secured` for SASL and TLS tests. `exceptions` lists the excluded tests with the reasons, and `report`
renders the result table. Upstream sources are unpacked under `target/compat` and are not stored in the repository.
"""
